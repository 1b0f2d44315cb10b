internal import ApusTime

extension TimePattern {
    /// A pattern of a statement.
    init(written text: String, _ dialect: Dialect = .formatter) throws(Failure) {
        do { self = try TimePattern(text, dialect) } catch { throw Failure("\(error)") }
    }
}
