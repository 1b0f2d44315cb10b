/// A regular expression in PostgreSQL's syntax, without back references and look-around.
///
/// Of the matches that begin first it finds the longest, or the shortest if its first quantifier is lazy.
package struct PostgresPattern: Sendable {
    /// Where the match and each group begin and end, as pairs of byte positions. A group that took no part has -1.
    package typealias Marks = [Int]

    private static let lengthLimit = 10_000
    private static let sizeLimit = 30_000

    package let groupCount: Int
    private let choice: CaptureRun.Choice
    private let program: PatternProgram

    /// The reason of an error says what the pattern has, such as "a ( without a )".
    ///
    /// - Parameter flags: any of `i`, `c`, `n`, `m` and `s`.
    package init(_ pattern: String, flags: String) throws(TopicPatternError) {
        guard pattern.utf8.count <= Self.lengthLimit else {
            throw TopicPatternError("more than \(Self.lengthLimit) bytes")
        }
        var parser = try PostgresParser(pattern, flags: flags)
        let syntax = try parser.parse()
        groupCount = parser.groupCount
        choice = Self.prefersShortest(syntax) == true ? .shortest : .longest
        do {
            program = try PatternProgram(syntax, sizeLimit: Self.sizeLimit, takesWide: true)
        } catch {
            throw TopicPatternError("more than \(Self.sizeLimit) parts with its repeats")
        }
    }

    /// The first match at or after `start`.
    ///
    /// - Parameters:
    ///   - text: a string's bytes.
    ///   - needsMarks: if false, it stops at any match, and returns no marks.
    ///   - charge: gets the steps for each character, and throws to stop the search.
    package func match<Failure: Error>(
        in text: [UInt8], from start: Int, needsMarks: Bool, charge: (Int) throws(Failure) -> Void
    ) throws(Failure) -> Marks? {
        var run = CaptureRun(program, groups: groupCount, needsMarks ? choice : .any, in: text)
        return try run.match(from: start, charge: charge)
    }

    /// For asking many texts whether they have a match; nil if the pattern does not suit one.
    package func makeTable() -> PatternTable? { PatternTable(program) }

    /// The first quantifier decides, and alternatives want the longest. nil if it has neither.
    private static func prefersShortest(_ syntax: PatternSyntax) -> Bool? {
        switch syntax {
        case .empty, .character, .assertion: return nil
        case .alternatives: return false
        case .group(let inner, _): return prefersShortest(inner)
        case .repetition(let inner, let minimum, let maximum, let isLazy):
            return minimum == maximum ? prefersShortest(inner) : isLazy
        case .sequence(let parts):
            for part in parts { if let preference = prefersShortest(part) { return preference } }
            return nil
        }
    }
}
