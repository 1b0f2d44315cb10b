package import ApusPrimitives

/// What the handlers of a query's stream job compute. Performs no I/O, and keeps no state.
///
/// A row is the rows of the sources that have been joined so far, one after another.
///
/// It is safe to send. Compiled expressions have caches, but a plan serves one job, and each expression is evaluated by
/// only one of its stages.
package final class StreamPlan: @unchecked Sendable {
    package struct Join: Sendable, Equatable {
        package let isLeft: Bool
        /// In milliseconds. nil for a table.
        package let within: Int64?
        package let grace: Int64
    }

    /// In milliseconds.
    package struct Window: Sendable, Equatable {
        package let size: Int64
        /// nil for sessions.
        package let advance: Int64?
        package let grace: Int64
        package let emitsFinal: Bool
    }

    /// What the values of one row may take in memory.
    private static let mostRowBytes = 64 << 20
    /// What the collections of one group may take together, so that its row fits a record.
    private static let mostCollectedBytes = 512 << 10

    package let sources: [SourceCoder]
    package let joins: [Join]
    package let window: Window?
    /// nil for a push query.
    package let sink: SourceCoder?
    package let limit: Int
    let plan: Plan
    let outputs: [Clause]
    let calls: [Plan.Grouping.Call]
    let bytesPerCollection: Int
    /// The expressions whose values are in its state.
    private let stored: [[Expression]]
    /// Whether each result has the key of its record.
    private let keepsKeys: Bool
    /// For each term of PARTITION BY: whether it reads the value, and so is null for a record without one.
    private let termNeedsValue: [Bool]
    /// For each column of a push query: whether a deletion has it.
    private let isKey: [Bool]
    /// How many columns each source had when older rows in its state were written.
    let formerColumnCounts: [[Int]]
    private let failures: ExpressionFailures

    init(
        _ binder: Binder, sink: DeclaredSource?, _ surroundings: Surroundings,
        _ failures: ExpressionFailures = ExpressionFailures(), formerColumnCounts: [[Int]] = []
    )
        throws(SQLError)
    {
        let select = binder.written
        self.formerColumnCounts = formerColumnCounts
        isKey = sink == nil ? binder.itemsAreKeys : []
        (plan, self.failures) = (try binder.plan(surroundings), failures)
        plan.partFailures.note = failures.add
        (sources, limit) = (plan.sources.compactMap(\.coder), plan.limit)
        self.sink = try sink.map { sink throws(SQLError) in try SourceCoder(sink, at: select.place)
        }
        joins = select.joins.map {
            Join(isLeft: $0.isLeft, within: $0.within, grace: $0.grace ?? millisecondsInDay)
        }
        window = select.window.map {
            Window(
                size: $0.size, advance: $0.advance,
                grace: $0.grace ?? (select.emitsFinal ? 0 : millisecondsInDay),
                emitsFinal: select.emitsFinal)
        }
        keepsKeys = joins.isEmpty && !select.isGrouped && select.partitioning.isEmpty
        termNeedsValue = binder.partitioning.map { term in
            let column = term.expression.first { node in
                if case .declared(_, let index, _) = node.kind {
                    index >= binder.sources[0].keyCount
                } else {
                    false
                }
            }
            return column != nil
        }
        outputs = plan.outputs.compactMap {
            if case .column(_, let clause) = $0 { clause } else { nil }
        }
        calls = plan.grouping?.calls ?? []
        let collections = calls.count { $0.aggregate.collects }
        bytesPerCollection = Self.mostCollectedBytes / max(collections, 1)
        stored = [
            binder.joinKeys.flatMap { [$0.probe.expression, $0.key.expression] },
            binder.groups.map(\.expression),
            plan.grouping?.calls.map(\.written) ?? [],
        ]
    }

    package convenience init(
        _ query: PersistentQuery, in world: World,
        counting failures: ExpressionFailures = ExpressionFailures()
    )
        throws(SQLError)
    {
        guard let rules = query.dialect.map({ Rules($0) }),
            let select = try SQLStatement.parse(query.text).first?.persistentSelect,
            select.sources.count == query.sources.count, !query.sources.isEmpty
        else {
            throw SQLError(
                "a later release has created \(query.id); upgrade this program", at: TextPlace(),
                .unsupported)
        }
        let binder = try Binder(select, sources: query.sources, rules, isStreaming: true)
        try binder.requireStreamable()
        try binder.convert(binder.arrangeColumns(), to: query.sink)
        try self.init(
            binder, sink: query.sink, Surroundings(rules, world), failures,
            formerColumnCounts: query.formerColumnCounts)
    }

    package var isGrouped: Bool { plan.grouping != nil }
    package var columnNames: [String] { plan.columnNames }

    /// What keeps it from going on with the other's state and positions; nil if nothing does.
    func difference(from old: StreamPlan) -> String? {
        func same(_ part: Int) -> Bool {
            stored[part].elementsEqual(old.stored[part]) { $0.matches($1) }
        }
        let differences: KeyValuePairs = [
            "its sources": !sources.elementsEqual(old.sources) { $0.source.extends($1.source) },
            "its joins": joins != old.joins || !same(0), "its window": window != old.window,
            "its GROUP BY": !same(1), "its aggregates": !same(2),
        ]
        return differences.first(where: \.value)?.key
    }

    // MARK: Rows

    /// Appends the clauses' values.
    func evaluate(_ clauses: some Sequence<Clause>, _ row: Row, into values: inout [SQLValue])
        throws(Failure)
    {
        var bytes = 0
        values.reserveCapacity(values.count + clauses.underestimatedCount)
        for clause in clauses {
            let value = try value(clause, row, beginsRow: bytes == 0)
            bytes += value.weight
            if bytes > Self.mostRowBytes {
                throw Failure("a row has more than \(Self.mostRowBytes >> 20) MiB")
            }
            values.append(value)
        }
    }

    /// An expression that fails is counted. In ksqlDB's dialect it is then null.
    func value(_ clause: Clause, _ row: Row, beginsRow: Bool = true) throws(Failure) -> SQLValue {
        if beginsRow { clause.work.beginRow() }
        do throws(Failure) { return try clause.evaluate(row) } catch {
            try reject(error, at: clause.place)
            return .null
        }
    }

    /// Counts a failure. In PostgreSQL's dialect it also throws, which makes the record a dead letter.
    func reject(_ failure: Failure, at place: TextPlace) throws(Failure) {
        note(failure, at: place)
        if plan.rules.isStrict { throw Failure("\(place): \(failure.reason)") }
    }

    func note(_ failure: Failure, at place: TextPlace) { failures.add(failure, at: place) }

    func holds(_ condition: Clause?, _ row: Row) throws(Failure) -> Bool {
        guard let condition else { return true }
        return try value(condition, row).boolean == true
    }

    /// Gives the results of a row in a query without groups.
    ///
    /// - Parameter setAside: gets the failure of a table's row. The key is deleted from the result then, because its
    ///   earlier row no longer holds.
    package func results(
        of row: [SQLValue], hasKey: Bool, hasValue: Bool, setAside: (any Error) throws -> Void,
        _ take: (StreamResult) throws -> Void
    ) throws {
        do { try results(of: row, hasKey: hasKey, hasValue: hasValue, take) } catch let failure
            as Failure where sources[0].source.isTable && hasValue && plan.rules.isStrict
        {
            try results(of: row, hasKey: hasKey, hasValue: false, take)
            try setAside(failure)
        }
    }

    private func results(
        of row: [SQLValue], hasKey: Bool, hasValue: Bool, _ take: (StreamResult) throws -> Void
    ) throws {
        func emit(_ result: consuming StreamResult) throws {
            result.hasKey = hasKey || !keepsKeys
            for (index, needsValue) in zip(result.columns.indices, termNeedsValue)
            where needsValue && !hasValue {
                result.columns[index] = .null
            }
            try take(result)
        }
        let isTable = sources[0].source.isTable
        guard hasValue, try holds(plan.filter, row) else {
            if isTable || plan.filter == nil && plan.explosions.isEmpty {
                try emit(result(of: row, isDeletion: true))
            }
            return
        }
        if plan.explosions.isEmpty { return try emit(result(of: row)) }
        var values: [SQLValue] = []
        try evaluate(plan.explosions.map(\.array), row, into: &values)
        var row = row + values
        try plan.explode(values.map { (try? $0.elements()) ?? [] }, in: &row) {
            try emit(result(of: $0))
        }
    }

    func result(of row: Row, isDeletion: Bool = false) throws(Failure) -> StreamResult {
        var result = StreamResult(isDeletion: isDeletion)
        if isDeletion, sink == nil {
            for (output, isKey) in zip(outputs, isKey) {
                result.columns.append(isKey ? try value(output, row) : .null)
            }
            return result
        }
        try evaluate(
            outputs.prefix(isDeletion ? sink?.keyCount ?? 0 : .max), row, into: &result.columns)
        return result
    }
}

/// A row of a streaming query's result.
package struct StreamResult {
    /// For a sink, the keys come first, and a deletion has only those. In a push query, its other columns are null.
    package var columns: [SQLValue] = []
    package let isDeletion: Bool
    /// If not, its key is null as a whole.
    package var hasKey = true
    /// From WINDOWSTART to WINDOWEND.
    package var window: ClosedRange<Int64>?
    /// nil for that of the record.
    package var time: Int64?
}

/// Counts the expressions that have failed in a query. Callable from any thread.
package final class ExpressionFailures: Sendable {
    private let state = Guarded<(count: Int, last: (TextPlace, Failure)?)>((0, nil))

    package init() {}

    package var summary: (count: Int, last: String?) {
        state.withLock { state in (state.count, state.last.map { "\($0): \($1)" }) }
    }

    fileprivate func add(_ failure: Failure, at place: TextPlace) {
        state.withLock { $0 = ($0.count + 1, (place, failure)) }
    }
}

extension Surroundings {
    init(_ rules: Rules, _ world: World) {
        self.init(rules: rules, storesResults: true, files: world.files) {
            world.clock.wall().rawValue
        }
    }
}
