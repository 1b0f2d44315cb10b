internal import ApusPrimitives

struct Select: Sendable {
    enum Item: Sendable {
        /// `*`, or `name.*`.
        case all(source: Name?, TextPlace)
        case expression(Expression, alias: Name?)
    }

    struct Source: Sendable {
        let topic: Name
        let place: TextPlace
        /// Whether it is each key's newest record.
        var isTable = false
        /// Whether it means a topic even if a stream or a table has the name.
        var isTopic = false
        var alias: Name?
        /// What gives its rows, if it is not stored. `topic` is then only a name for it.
        var query: Subquery?
        /// The queries whose rows are combined with those of `query`, from left to right.
        var branches: [Branch] = []
        var function: RowFunction?
        /// These are its function's arguments, or the outer columns that its correlated query reads.
        var arguments: [Expression] = []
        /// Whether it says LATERAL.
        var isLateral = false
        /// In a subquery, this is a source of the query around it, which a warning can suggest.
        var outerName: String?
        /// Its columns, or the members that its first records have; nil if nobody has looked.
        var knownNames: [String]?
        /// About how many rows it has; nil if that is not known.
        var size: Int64?

        var isStored: Bool { query == nil && function == nil }
        var isHidden: Bool { function?.isHidden == true }
        var name: String { (alias ?? topic).text.text }

        func isKnownToHave(_ name: Name) -> Bool {
            knownNames?.contains(where: name.resembles) == true
        }
    }

    struct Branch: Sendable {
        enum Operation: String {
            case union = "UNION"
            case except = "EXCEPT"
            case intersect = "INTERSECT"
        }

        let operation: Operation
        let keepsDuplicates: Bool
        var query: Subquery
    }

    struct Join: Sendable {
        var source: Source
        /// Each says whether that side's rows without a partner are kept. A FULL JOIN has both.
        var isLeft = false
        var isRight = false
        /// Whether it was written without a condition.
        var isCross = true
        /// These are the columns of USING.
        var sharedColumns: [Name] = []
        /// How far apart the records' timestamps may be, in milliseconds.
        var within: Int64?
        var grace: Int64?
        var condition: Expression

        init(crossing source: Source) {
            self.source = source
            condition = Expression(literal: true, at: source.place)
        }
    }

    /// In milliseconds.
    struct Window {
        /// Of sessions, their gap.
        let size: Int64
        /// nil for sessions.
        let advance: Int64?
        let place: TextPlace
        var grace: Int64?
        var retention: Int64?
    }

    struct Ordering: Sendable {
        var expression: Expression
        /// Whether it is descending without a word on nulls. Only PostgreSQL's dialect then puts them first.
        var leavesNullsOpen = false
        let isDescending: Bool
        var putsNullsFirst: Bool
        /// Whether it is a key of DISTINCT ON. Those come after the terms of ORDER BY.
        var isDistinctKey = false
    }

    let place: TextPlace
    var isDistinct = false
    var items: [Item] = []
    var source: Source?
    var joins: [Join] = []
    var window: Window?
    var filter: Expression?
    var groups: [Expression] = []
    /// Each has indexes into `groups`. It is nil for a plain GROUP BY.
    var groupingSets: [[Int]]?
    var partitioning: [Expression] = []
    var having: Expression?
    var orderings: [Ordering] = []
    /// Where it says EMIT.
    var emitPlace: TextPlace?
    var emitsFinal = false
    var limit: Int?
    var offset = 0
    /// Whether it stands for a PRINT.
    var isPrint = false
    /// The query around it gives these names to its first columns.
    var columnNames: [Name] = []
    /// Whether it asks for its plan instead of its rows.
    var isExplained = false
    /// Where an item ends with ISNULL or NOTNULL, which is an alias in ksqlDB and a test in PostgreSQL.
    var testAsAlias: TextPlace?
    /// Names that its subqueries take for their own, because no source was known to have them.
    var namesOfSubqueries: [Name] = []
    /// In a join, the columns of `*` that get their source's name before their own. nil for all of them, as in a result.
    var repeatedNames: Set<ExactString>?

    /// Those of its own FROM and JOIN. `storedSources` has all that it reads.
    var sources: [Source] { (source.map { [$0] } ?? []) + joins.map(\.source) }

    mutating func setSource(_ changed: Source, at index: Int) {
        if index == 0 { source = changed } else { joins[index - 1].source = changed }
    }
}

extension Select {
    init(everythingOf source: Source) {
        self.init(place: source.place, items: [.all(source: nil, source.place)], source: source)
    }
}
