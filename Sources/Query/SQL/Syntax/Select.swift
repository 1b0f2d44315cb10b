struct Select {
    enum Item {
        /// `*`, or `name.*`.
        case all(source: Name?, TextPlace)
        case expression(Expression, alias: Name?)
    }

    struct Source {
        let topic: Name
        let place: TextPlace
        /// Whether it is each key's newest record.
        var isTable = false
        /// Whether it means a topic even if a stream or a table has the name.
        var isTopic = false
        var alias: Name?
        /// What gives its rows, if it is not stored. `topic` is then only a name for it.
        var query: Subquery?
    }

    struct Join {
        var source: Source
        let isLeft: Bool
        /// How far apart the records' timestamps may be, in milliseconds.
        let within: Int64?
        let grace: Int64?
        var condition: Expression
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

    struct Ordering {
        var expression: Expression
        /// Whether it puts nulls last without saying so, where PostgreSQL puts them first.
        var movesNulls = false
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

    /// Those of its own FROM and JOIN. `storedSources` has all that it reads.
    var sources: [Source] { (source.map { [$0] } ?? []) + joins.map(\.source) }
}
