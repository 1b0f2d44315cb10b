internal import ApusPrimitives

/// A compiled expression, and where it was written.
struct Clause {
    let evaluate: Evaluate
    let place: TextPlace
    /// What it draws on, together with the other clauses of its stage.
    var work = WorkBudget()
    var inColumns = ColumnExpression.undecided
    /// For EXPLAIN; nil if the planner has made it up.
    var written: Expression?
}

/// Passes on the failures of parts of expressions, which become null while the rest is computed.
final class PartFailures {
    /// Whoever runs the plan sets it.
    var note: (Failure, TextPlace) -> Void = { _, _ in }
}

/// A query that is ready to run. Records pass its stages in the order of these properties.
struct Plan {
    struct Source {
        let written: Select.Source
        let fields: [Field]
        var scan: SQLScan
        /// nil for a topic without a declaration.
        var coder: SourceCoder?
        var arguments: [Clause] = []
        /// It gives the rows of a lateral subquery.
        var result: SubqueryResult?
        /// In a join, the conditions that read only this source. A row that fails one is neither held nor joined.
        var filters: [Clause] = []
    }

    /// Its source is held in memory by its keys.
    struct Join {
        let source: Int
        var isLeft = false
        var isRight = false
        /// Whether its source is not held, because its rows depend on the sources before it.
        var isLateral = false
        /// Of the sources that have been joined before it, and of its own.
        var probes: [Clause] = []
        var keys: [Clause] = []
        /// What else two rows must satisfy to match.
        var conditions: [Clause] = []
        /// After a left join: what its rows must satisfy, also those without a partner.
        var filters: [Clause] = []
    }

    /// Turns rows into rows of the keys, the window's start and end, and the results of the calls.
    struct Grouping {
        struct Call {
            let written: Expression
            let aggregate: AggregateCall
            let argument: Clause
        }

        let keys: [Clause]
        /// With the slot of the record's time.
        let window: (shape: Select.Window, time: Int)?
        let calls: [Call]
        var having: Clause?
    }

    enum Output {
        case column(String, Clause)
        /// The members of the struct in a slot. Those that are repeated get the prefix; nil stands for all.
        case all(slot: Int, prefix: String, repeated: Set<ExactString>?)
    }

    /// The columns that a correlated subquery reads of the present outer row. Its groups can read them too.
    final class OuterRow {
        var values: [SQLValue] = []
    }

    let outerRow = OuterRow()
    let place: TextPlace
    let rules: Rules
    let partFailures = PartFailures()
    /// For the expressions up to the grouping, and for those of the result.
    let rowWork = WorkBudget(), resultWork = WorkBudget()
    var sources: [Source] = []
    var slotCount = 0
    var mentions: [Columns.Mention] = []
    var absences: [Columns.Absence] = []
    var innerMembers: [InnerMember] = []
    /// Whether the first source's records without a value are left out.
    var dropsTombstones = false
    /// What the filter says about the keys of the first source, if that is a declared table.
    var keyFilters: [Clause] = []
    /// The source that is not held. Its rows pass through the joins, in their order here.
    var streamedSource = 0
    var joins: [Join] = []
    var filter: Clause?
    /// Each slot gets the elements of its array in turn.
    var explosions: [(slot: Int, array: Clause)] = []
    var grouping: Grouping?
    /// It takes the place of `grouping`. A set has indexes into the keys, and a group's row has its set's number after them.
    var groupingSets: (grouping: Grouping, sets: [Set<Int>])?
    var windows = WindowPlan()
    var outputs: [Output] = []
    /// For each output of declared sources: whether it is null for a record without a value.
    var needsValue: [Bool] = []
    var aliases: [String] = []
    var isDistinct = false
    var orderings: [(written: Select.Ordering, key: Clause)] = []
    /// How many of the first orderings are the keys of DISTINCT ON.
    var distinctKeyCount = 0
    var limit = Int.max
    /// How many rows are skipped before the limit counts.
    var offset = 0
    /// Whether its values may be intervals, or times finer than milliseconds.
    var hasInnerValues = false
    /// Whether its rows are the statement's result, and may have such values, which `SQLValue.shown` converts.
    var showsInnerValues = false
    /// The sources whose timestamps a join compares.
    var needsTimes: Set<Int> = []
    var follows = false
    /// Whether the filter says from which time or offset on it wants records.
    var hasStart = false

    /// The sources in the order in which they are read: the held ones, and then the streamed one.
    var readingOrder: [Int] {
        joins.reversed().filter { !$0.isLateral }.map(\.source)
            + (sources.isEmpty ? [] : [streamedSource])
    }

    /// Walks the explosions' arrays side by side. A shorter one goes on with nulls.
    func explode<Thrown>(
        _ arrays: [[SQLValue]], in row: inout Row, _ body: (Row) throws(Thrown) -> Void
    ) throws(Thrown) {
        for index in 0..<(arrays.map(\.count).max() ?? 0) {
            for (explosion, elements) in zip(explosions, arrays) {
                row[explosion.slot] = index < elements.count ? elements[index] : .null
            }
            try body(row)
        }
    }

    /// Without those of `*`.
    var columnNames: [String] {
        outputs.compactMap { if case .column(let name, _) = $0 { name } else { nil } }
    }
}
