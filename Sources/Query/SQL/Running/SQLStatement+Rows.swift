internal import ApusPrimitives

extension SQLStatement {
    /// Runs a query at once, with these records as each of its topics. For the fuzzer, which cannot wait.
    package func rows(of records: [SQLRecord], memoryLimit: Int) throws -> [SQLRow] {
        guard case .select(let select) = kind else { return [] }
        let plans = try StatementPlan(
            select, in: SQLCatalog(named: ""), Surroundings(files: PosixFileSystem()) { 0 })
        var results: [Subquery: [SQLRow]] = [:]
        func rows(of plan: Plan) throws -> [SQLRow] {
            let memory = MemoryBudget(limit: memoryLimit, setting: "memoryLimit")
            var pipeline = try Pipeline(plan, memory) { false }
            if plan.sources.isEmpty { try pipeline.addEmptyRow() }
            for source in plan.sources.indices.reversed() {
                if let query = plan.sources[source].written.query {
                    for row in results[query] ?? [] { try pipeline.add(row, ofSubquery: source) }
                    continue
                }
                for record in records { try pipeline.add(record, of: source) }
                for entry in try pipeline.endSource() { try pipeline.add(entry: entry, of: source) }
            }
            for group in try pipeline.endInput() { try pipeline.emit(group) }
            try pipeline.results.finish()
            _ = pipeline.takeWarnings(isAtEnd: true)
            return try pipeline.results.takeReady()
        }
        for part in plans.parts {
            results[part.query] = try rows(of: part.plan)
            for row in results[part.query] ?? [] { _ = try part.result?.add(row, at: place) }
        }
        return try rows(of: plans.main)
    }
}
