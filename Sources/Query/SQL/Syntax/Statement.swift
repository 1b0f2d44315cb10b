/// An expression as it was written. Each node keeps its children in `operands`.
struct Expression {
    enum Kind: Hashable {
        case literal(SQLValue)
        /// The qualifier names a source, or else a column of which `name` is a member.
        case column(qualifier: Name?, name: Name)
        case negate, not, and, or, isNull, isDistinct, concatenate
        case arithmetic(Arithmetic)
        case comparison(Comparison)
        /// The value, and the two bounds.
        case between
        /// The value, and the list.
        case isIn
        /// The value, the pattern, and maybe the escape character.
        case like
        /// The subject if there is one, each condition with its result, and last the result for ELSE.
        case choice(hasSubject: Bool)
        case cast(SQLType)
        case member(Name)
        /// The array or map, and the index.
        case element
        /// Its name is in upper case.
        case call(String)
        case array
        /// Each key with its value.
        case map
    }

    enum Arithmetic: String {
        case add = "+"
        case subtract = "-"
        case multiply = "*"
        case divide = "/"
        case remainder = "%"
    }
    enum Comparison: String {
        case equal = "="
        case unequal = "<>"
        case less = "<"
        case atMost = "<="
        case greater = ">"
        case atLeast = ">="
    }

    /// Walking, compiling and evaluating an expression all recurse.
    static let mostLevels = 100

    let kind: Kind
    let operands: [Expression]
    let place: TextPlace
    private let levels: Int
    private(set) var isParameter = false

    init(literal: SQLValue, at place: TextPlace, isParameter: Bool = false) {
        self.isParameter = isParameter
        (kind, operands, self.place, levels) = (.literal(literal), [], place, 1)
    }

    init(_ kind: Kind, _ operands: [Expression] = [], at place: TextPlace) throws(SQLError) {
        (self.kind, self.operands, self.place) = (kind, operands, place)
        levels = 1 + operands.reduce(0) { max($0, $1.levels) }
        guard levels <= Self.mostLevels else {
            throw SQLError("an expression may have at most \(Self.mostLevels) levels", at: place)
        }
    }

    var literal: SQLValue? { if case .literal(let value) = kind { value } else { nil } }

    /// The name of a column without a qualifier.
    var bareName: Name? { if case .column(nil, let name) = kind { name } else { nil } }

    /// The conditions that must all hold.
    var conjuncts: [Expression] { kind == .and ? operands.flatMap(\.conjuncts) : [self] }

    func first(where matches: (Expression) -> Bool) -> Expression? {
        if matches(self) { return self }
        for operand in operands {
            if let found = operand.first(where: matches) { return found }
        }
        return nil
    }
}

enum SQLType: Hashable {
    case boolean, int, bigint, double, string, date, time, timestamp
    case decimal(precision: Int, scale: Int)
}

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
