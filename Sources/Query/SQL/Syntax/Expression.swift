/// An expression as it was written. Each node keeps its children in `operands`.
struct Expression: Sendable {
    enum Kind: Hashable {
        case literal(SQLValue)
        /// The qualifier names a source, or else a column of which `name` is a member.
        case column(qualifier: Name?, name: Name)
        /// A column of a declared source, which has been looked up.
        case declared(source: Int, index: Int, name: String)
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
        case coercion(Coercion)
        case member(Name)
        /// The array or map, and the index.
        case element
        /// Its name is in upper case.
        case call(String)
        case array
        /// Each key with its value.
        case map
        /// One operand for each name.
        case structure([Name])
        case statistic(Statistic)
        indirect case over(WindowCall)
        /// For IN, its operand is the value that is looked for.
        case subquery(Subquery, Subquery.Use)

        // Only typing makes the kinds below.

        /// A cast from a known type. It gives null if it or its operand fails.
        case convert(from: SQLType, to: SQLType)
        /// With the type of its result.
        case typedArithmetic(Arithmetic, SQLType)
        /// A call of a function's variant for declared columns, with the type of its result.
        case typedCall(String, SQLType)
        /// Its operand, or null if that fails.
        case orNull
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

    /// How a node was written, where its kind does not say so.
    enum Form {
        /// `(a, b)`.
        case row
        /// `TIMESTAMPTZ '…'`.
        case instant
    }

    /// Walking, compiling and evaluating an expression all recurse.
    static let mostLevels = 100

    let kind: Kind
    let operands: [Expression]
    let place: TextPlace
    private let levels: Int
    /// Its nodes. One that is shared counts each time.
    private(set) var size = 1
    private(set) var isParameter = false
    /// Only the parser reads it.
    var form: Form?

    init(literal: SQLValue, at place: TextPlace, isParameter: Bool = false) {
        self.isParameter = isParameter
        (kind, operands, self.place, levels) = (.literal(literal), [], place, 1)
    }

    init(_ kind: Kind, _ operands: [Expression] = [], at place: TextPlace) throws(SQLError) {
        (self.kind, self.operands, self.place) = (kind, operands, place)
        levels = 1 + operands.reduce(0) { max($0, $1.levels) }
        size = operands.reduce(1) { $0 + $1.size }
        guard levels <= Self.mostLevels else {
            throw SQLError("an expression may have at most \(Self.mostLevels) levels", at: place)
        }
    }

    var literal: SQLValue? { if case .literal(let value) = kind { value } else { nil } }

    /// The same, but never taken for the number of a column.
    var asValue: Expression {
        literal.map { Expression(literal: $0, at: place, isParameter: true) } ?? self
    }

    /// The name of a column without a qualifier.
    var bareName: Name? { if case .column(nil, let name) = kind { name } else { nil } }

    /// The conditions that must all hold.
    var conjuncts: [Expression] { kind == .and ? operands.flatMap(\.conjuncts) : [self] }

    /// The same, with what `change` returns in place of each node for which that is not nil.
    func replacing(_ change: (Expression) throws(SQLError) -> Expression?) throws(SQLError)
        -> Expression
    {
        if let changed = try change(self) { return changed }
        if operands.isEmpty { return self }
        return try Expression(
            kind, operands.map { operand throws(SQLError) in try operand.replacing(change) },
            at: place)
    }

    func first(where matches: (Expression) -> Bool) -> Expression? {
        if matches(self) { return self }
        for operand in operands {
            if let found = operand.first(where: matches) { return found }
        }
        return nil
    }
}
