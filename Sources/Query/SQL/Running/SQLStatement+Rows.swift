internal import ApusPrimitives

extension SQLStatement {
    /// Runs a query at once, with these records as each of its topics. For the fuzzer, which cannot wait.
    package func rows(of records: [SQLRecord], memoryLimit: Int) throws -> [SQLRow] {
        guard case .select(let select) = kind else { return [] }
        try select.requireNoJob()
        let plan = try Planner.plan(select, Surroundings(files: PosixFileSystem()) { 0 })
        var pipeline = try Pipeline(plan, MemoryBudget(limit: memoryLimit, setting: "memoryLimit"))
        { false }
        if plan.sources.isEmpty { try pipeline.addEmptyRow() }
        for source in plan.sources.indices.reversed() {
            for record in records { try pipeline.add(record, of: source) }
            for entry in try pipeline.endSource() { try pipeline.add(entry: entry, of: source) }
        }
        for group in pipeline.endInput() { try pipeline.emit(group) }
        try pipeline.results.finish()
        _ = pipeline.takeWarnings(isAtEnd: true)
        return try pipeline.results.takeReady()
    }
}
