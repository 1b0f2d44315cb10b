/// Runs subqueries. Each reads its sources at most once, and all draw on the memory of their statement.
extension SQLSession {
    /// Runs those whose results are kept. Returns their warnings.
    ///
    /// - Parameter correlated: gets the correlated ones, which must be kept until the statement ends.
    nonisolated(nonsending) func storeSubqueries(
        of plans: StatementPlan, for main: Evaluation, _ correlated: inout [CorrelatedQuery]
    )
        async throws -> [String]
    {
        var warnings: [String] = []
        for part in plans.parts {
            guard let result = part.result else { continue }
            if part.query.isCorrelated {
                var pipeline = try Pipeline(part.plan, memory, isStopped: isStopped)
                pipeline.evaluation.enclosing = main
                warnings += try await read(
                    part.plan.readingOrder.dropLast(), of: plans, into: &pipeline
                ) { _ in }
                correlated.append(
                    CorrelatedQuery(pipeline, answering: result, memoryLimit: memory.limit))
                continue
            }
            warnings += try await run(part, of: plans, within: main) { rows in
                for row in rows {
                    try main.hold(
                        result.add(row, at: part.plan.place), for: "the rows of a subquery")
                }
                return true
            }
        }
        return warnings
    }

    /// Gives the pipeline the rows of the subquery that is one of its sources. Returns the subquery's warnings.
    nonisolated(nonsending) func read(
        _ part: StatementPlan.Part, of plans: StatementPlan, as source: Int,
        into pipeline: inout Pipeline, _ receive: Receive
    ) async throws -> [String] {
        if let rows = part.result?.rows {
            try await feed(rows, &pipeline, receive) { try $0.add($1, ofSubquery: source) }
            return []
        }
        let evaluation = pipeline.evaluation
        var combined = CombinedRows(
            part, pipeline.plan.sources[source].written.branches, evaluation)
        var warnings: [String] = []
        for operand in combined.operands where !pipeline.results.isComplete {
            guard let part = plans.part(for: operand.query) else { continue }
            warnings += try await run(part, of: plans, within: evaluation) { rows in
                try await feed(rows, &pipeline, receive) { pipeline, row in
                    guard let kept = try combined.add(row, of: operand) else { return }
                    try pipeline.add(kept, ofSubquery: source)
                }
                return !pipeline.results.isComplete
            }
        }
        return warnings
    }

    /// - Parameter take: returns whether it wants more rows.
    private nonisolated(nonsending) func run(
        _ part: StatementPlan.Part, of plans: StatementPlan, within enclosing: Evaluation,
        _ take: nonisolated(nonsending) ([SQLRow]) async throws -> Bool
    ) async throws -> [String] {
        var pipeline = try Pipeline(part.plan, memory, isStopped: isStopped)
        let evaluation = pipeline.evaluation
        evaluation.enclosing = enclosing
        let warnings = try await run(&pipeline, of: plans) { output in
            guard case .rows(let rows) = output else { return }
            evaluation.isAbandoned = try await !take(rows)
        }
        try evaluation.releaseBorrowed()
        return warnings
    }
}
