struct Select {
    enum Item {
        /// `*`, or `name.*`.
        case all(source: Name?, TextPlace)
        case expression(Expression, alias: String?)
    }

    struct Source {
        let topic: Name
        let place: TextPlace
        /// Whether it is each key's newest record.
        var isTable = false
        var alias: Name?
    }

    struct Join {
        let source: Source
        let isLeft: Bool
        /// How far apart the records' timestamps may be, in milliseconds.
        let within: Int64?
        let condition: Expression
    }

    /// In milliseconds.
    struct Window {
        let size: Int64
        let advance: Int64
        let place: TextPlace
        /// Where it has a grace period or a retention.
        let lifetimePlace: TextPlace?
    }

    struct Ordering {
        let expression: Expression
        let isDescending: Bool
        let putsNullsFirst: Bool
    }

    let place: TextPlace
    var isDistinct = false
    var items: [Item] = []
    var source: Source?
    var joins: [Join] = []
    var window: Window?
    var filter: Expression?
    var groups: [Expression] = []
    var having: Expression?
    var orderings: [Ordering] = []
    /// Where it says EMIT CHANGES.
    var emitPlace: TextPlace?
    var limit: Int?
}

/// A statement that has been parsed.
package struct SQLStatement {
    enum Kind {
        case select(Select)
        case showTopics(TextPlace)
        case describe(Select.Source)
        /// Sets where EMIT CHANGES begins.
        case start(isEarliest: Bool)
    }

    let kind: Kind

    /// Parses statements that are separated by semicolons.
    ///
    /// - Parameter parameters: the values of the `?` in the text, in their order.
    package static func parse(_ text: String, parameters: [SQLValue] = []) throws(SQLError)
        -> [SQLStatement]
    {
        var parser = Parser(try Lexer.tokens(of: text), parameters: parameters)
        return try parser.statements().map(SQLStatement.init)
    }

    /// Whether a prompt should ask for another line, because a statement, a quote or a comment is unfinished.
    package static func isUnfinished(_ text: String) -> Bool {
        do throws(SQLError) {
            return try Lexer.tokens(of: text).dropLast().last.map { $0.keyword != ";" } ?? false
        } catch {
            return error.message.hasPrefix("this ")
        }
    }

    /// Whether it goes on until it is stopped.
    package var follows: Bool {
        if case .select(let select) = kind { select.emitPlace != nil } else { false }
    }
}
