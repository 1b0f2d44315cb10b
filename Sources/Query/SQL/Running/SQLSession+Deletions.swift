internal import ApusPrimitives

/// Push queries that tell when a row leaves their result.
extension SQLSession {
    private struct LimitReached: Error {}

    /// The columns that say which group a row of a push query is about; none unless it aggregates.
    package func groupColumns(of statement: SQLStatement) throws(SQLError) -> [String] {
        guard case .select(let select) = statement.kind, statement.follows, select.isGrouped,
            let binder = try bind(select)
        else { return [] }
        return zip(binder.items, binder.itemsAreKeys).filter { $1 }.map(\.0.name)
    }

    /// Runs a push query that needs no job, and gives a row with `isDeletion` for each row that leaves its result.
    ///
    /// Returns false at once for any other statement, and for a query whose rows cannot leave.
    package nonisolated(nonsending) func runMarkingDeletions(
        _ statement: SQLStatement, _ receive: Receive
    ) async throws -> Bool {
        guard case .select(let select) = statement.kind, statement.follows,
            let binder = try bind(select), binder.sources[0].isTable || select.having != nil
        else { return false }
        let plan = try await withTopics(plan(select).main)
        // The rows of one record share its key, so they are not rows of a table.
        guard plan.explosions.isEmpty else { return false }
        var rows = LeavingRows(plan, binder, memoryLimit: memory.limit / 4)
        var pipeline = try Pipeline(rows.plan, memory, isStopped: isStopped)
        pipeline.schemas = schemas
        try await receive(.columns(plan.columnNames))
        if rows.isComplete { return true }
        do {
            try await read(0, into: &pipeline) { output in
                guard case .rows(let judged) = output else { return try await receive(output) }
                let results = judged.compactMap { rows.result(of: $0) }
                if !results.isEmpty { try await receive(.rows(results)) }
                if rows.isComplete { throw LimitReached() }
            }
        } catch is LimitReached {}
        for warning in pipeline.takeWarnings(isAtEnd: true) { try await receive(.warning(warning)) }
        return true
    }
}
