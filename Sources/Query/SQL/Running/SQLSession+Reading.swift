extension SQLSession {
    /// Rows are handed on when they have so many bytes, and after each batch.
    private static let handOverBytes = 256 << 10

    /// Gives the pipeline the records of one source, and hands on the rows that they make.
    nonisolated(nonsending) func read(
        _ source: Int, into pipeline: inout Pipeline, _ receive: Receive
    ) async throws {
        let plan = pipeline.plan
        try await topics.read(plan.sources[source].scan) { records in
            try await feed(records, &pipeline, receive) { try $0.add($1, of: source) }
            for warning in plan.follows ? pipeline.takeWarnings(isAtEnd: false) : [] {
                try await receive(.warning(warning))
            }
            return !pipeline.results.isComplete
        }
    }

    nonisolated(nonsending) func feed<Inputs: Sequence>(
        _ inputs: Inputs, _ pipeline: inout Pipeline, _ receive: Receive,
        _ add: (inout Pipeline, Inputs.Element) throws -> Void
    ) async throws {
        for input in inputs {
            if pipeline.results.isComplete { break }
            try pipeline.step()
            while true {
                do {
                    try add(&pipeline, input)
                    break
                } catch let needed as SQLSchemaNeeded {
                    try await needed.load()
                }
            }
            if pipeline.results.readyWeight >= min(Self.handOverBytes, memory.limit / 4) {
                try await handOver(&pipeline, receive)
            }
        }
        try await handOver(&pipeline, receive)
    }

    nonisolated(nonsending) func handOver(_ pipeline: inout Pipeline, _ receive: Receive)
        async throws
    {
        if isStopped() { throw CancellationError() }
        if case let rows = try pipeline.results.takeReady(), !rows.isEmpty {
            try await receive(.rows(rows))
        }
    }
}
