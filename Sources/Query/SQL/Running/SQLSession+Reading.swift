internal import ApusPrimitives

extension SQLSession {
    /// Rows are handed on when they have so many bytes, and after each batch.
    private static let handOverBytes = 256 << 10
    /// No batches of other blocks are filled beside those of a larger one, which bounds the memory that they keep.
    private static let largestSharedBlock = 8 << 20

    private static let mostLayouts = 32

    private var handOverWeight: Int { min(Self.handOverBytes, memory.limit / 4) }

    /// Gives the pipeline the records of one source, and hands on the rows that they make.
    nonisolated(nonsending) func read(
        _ source: Int, into pipeline: inout Pipeline, _ receive: Receive
    ) async throws {
        if usesColumns, let program = ColumnProgram(pipeline.plan, source: source) {
            return try await read(source, by: program, into: &pipeline, receive)
        }
        try await topics.read(pipeline.plan.sources[source].scan) { block in
            for range in block.batchRanges where !pipeline.results.isComplete {
                try await feed(range.map(block.record), of: source, &pipeline, receive)
            }
            try await handOver(&pipeline, receive)
            for warning in pipeline.plan.follows ? pipeline.takeWarnings(isAtEnd: false) : [] {
                try await receive(.warning(warning))
            }
            return !pipeline.results.isComplete
        }
    }

    /// Other tasks fill batches ahead, and this one takes them in their order. So the result is the same with any number
    /// of threads.
    private nonisolated(nonsending) func read(
        _ source: Int, by program: ColumnProgram, into pipeline: inout Pipeline, _ receive: Receive
    ) async throws {
        var filling: [Task<ColumnBatch, Never>] = []
        var spare: [ColumnBatch] = []
        // A short query needs no second thread.
        var isFirst = true
        var layouts: [Int32: AvroLayout] = [:]
        nonisolated(nonsending) func takeFilled(leaving count: Int) async throws {
            while filling.count > count, !pipeline.results.isComplete {
                let batch = await filling.removeFirst().value
                try await feed(batch, of: source, &pipeline, receive)
                spare.append(batch)
            }
        }
        var isTaking = false
        nonisolated(nonsending) func take(_ block: any SQLRecordBlock) async throws -> Bool {
            isTaking = true
            let isAlone = threads == 1 || block.byteCount > Self.largestSharedBlock
            if isAlone || block.count == 0 { try await takeFilled(leaving: 0) }
            for range in block.batchRanges where !pipeline.results.isComplete {
                let batch = spare.popLast() ?? ColumnBatch(program)
                if program.isDeclaredAvro {
                    addLayout(of: block.record(at: range.lowerBound), to: &layouts)
                }
                batch.avroLayouts = program.isDeclaredAvro ? layouts : topics.avroLayouts
                if exchange(&isFirst, with: false) || isAlone {
                    batch.fill(range, of: block)
                    try await feed(batch, of: source, &pipeline, receive)
                    spare.append(batch)
                    continue
                }
                filling.append(
                    Task.detached {
                        batch.fill(range, of: block)
                        return batch
                    })
                try await takeFilled(leaving: threads + 2)
            }
            try await handOver(&pipeline, receive)
            isTaking = false
            return !pipeline.results.isComplete
        }
        var failure: (any Error)?
        do { try await topics.read(pipeline.plan.sources[source].scan, take) } catch
            where !isTaking
        { failure = error }
        // The records before an error of the source count, and may be all that the query needs.
        try await takeFilled(leaving: 0)
        if let failure, !pipeline.results.isComplete { throw failure }
    }

    /// The row evaluator gets the records of other schemas, and so fetches those.
    private func addLayout(of record: SQLRecord, to layouts: inout [Int32: AvroLayout]) {
        guard let value = record.value, value.count >= 5, layouts.count < Self.mostLayouts,
            case let id = value.load(at: 1, as: Int32.self), layouts[id] == nil
        else { return }
        layouts[id] = schemas?.avroLayout(ofSchema: id)
    }

    private nonisolated(nonsending) func feed(
        _ batch: ColumnBatch, of source: Int, _ pipeline: inout Pipeline, _ receive: Receive
    ) async throws {
        pipeline.begin(batch, of: source)
        var next = 0
        while next < batch.selected.count, !pipeline.results.isComplete {
            let records = try pipeline.add(batch, from: &next, of: source, upTo: handOverWeight)
            if !records.isEmpty { try await feed(records, of: source, &pipeline, receive) }
            if pipeline.results.readyWeight >= handOverWeight {
                try await handOver(&pipeline, receive)
            }
        }
        pipeline.readers[source].count(batch)
        batch.empty()
        try await handOver(&pipeline, receive)
    }

    private nonisolated(nonsending) func feed(
        _ records: [SQLRecord], of source: Int, _ pipeline: inout Pipeline, _ receive: Receive
    ) async throws {
        _ = try await topics.decode(records, of: pipeline.plan.sources[source].scan) { decoded in
            try await feed(decoded, &pipeline, receive) { try $0.add($1, of: source) }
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
            if pipeline.results.readyWeight >= handOverWeight {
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

extension SQLRecordBlock {
    /// Its records in pieces of about the same size that fit a batch.
    var batchRanges: some Sequence<Range<Int>> {
        let count = count
        let pieces = (count + CellColumn.capacity - 1) / CellColumn.capacity
        return (0..<pieces).lazy.map { $0 * count / pieces..<($0 + 1) * count / pieces }
    }
}
