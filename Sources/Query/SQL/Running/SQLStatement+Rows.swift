internal import ApusPrimitives

extension SQLStatement {
    /// Runs a query at once, with these records as each of its topics. For the fuzzer, which cannot wait.
    package func rows(of records: [SQLRecord], memoryLimit: Int, dialect: SQLDialect) throws
        -> [SQLRow]
    {
        guard case .select(let select) = kind else { return [] }
        let plans = try StatementPlan(
            select, in: SQLCatalog(named: ""),
            Surroundings(rules: Rules(dialect, readsTopics: true), files: PosixFileSystem()) { 0 })
        let memory = MemoryBudget(limit: memoryLimit, setting: "memoryLimit")
        var results: [Subquery: [SQLRow]] = [:]
        // A series can be endless, so the query is stopped after so many steps.
        var stepsLeft = 100_000
        func pipeline(_ plan: Plan) throws -> Pipeline {
            try Pipeline(plan, memory) {
                stepsLeft -= 1
                return stepsLeft < 0
            }
        }
        func read(_ source: Int, into pipeline: inout Pipeline) throws {
            let written = pipeline.plan.sources[source].written
            if let part = plans.part(for: written.query) {
                var combined = CombinedRows(part, written.branches, pipeline.evaluation)
                for operand in combined.operands {
                    for row in results[operand.query] ?? [] {
                        guard let kept = try combined.add(row, of: operand) else { continue }
                        try pipeline.add(kept, ofSubquery: source)
                    }
                }
                return
            }
            for values in try pipeline.generatedRows(of: source) {
                try pipeline.step()
                try pipeline.add(generated: values, of: source)
            }
            for record in records where written.isStored { try pipeline.add(record, of: source) }
            for entry in try pipeline.endSource() { try pipeline.add(entry: entry, of: source) }
        }
        func rows(of plan: Plan) throws -> [SQLRow] {
            var pipeline = try pipeline(plan)
            if plan.sources.isEmpty { try pipeline.addEmptyRow() }
            for source in plan.readingOrder { try read(source, into: &pipeline) }
            for join in plan.joins.indices {
                for row in pipeline.unmatchedRows(of: join) {
                    try pipeline.add(unmatched: row, of: join)
                }
            }
            for group in try pipeline.endInput() { try pipeline.emit(group) }
            try pipeline.results.finish()
            _ = pipeline.takeWarnings(isAtEnd: true)
            return try pipeline.results.takeReady()
        }
        var correlated: [CorrelatedQuery] = []
        defer { withExtendedLifetime(correlated) {} }
        do {
            for part in plans.parts {
                if part.query.isCorrelated, let result = part.result {
                    var inner = try pipeline(part.plan)
                    inner.evaluation.enclosing = Evaluation(plans.main, memory)
                    for source in part.plan.readingOrder.dropLast() {
                        try read(source, into: &inner)
                    }
                    correlated.append(
                        CorrelatedQuery(inner, answering: result, memoryLimit: memoryLimit))
                    continue
                }
                results[part.query] = try rows(of: part.plan)
                for row in results[part.query] ?? [] { _ = try part.result?.add(row, at: place) }
            }
            return try rows(of: plans.main)
        } catch is CancellationError {
            throw SQLError("the query takes too many steps", at: place)
        }
    }
}
