package import ApusPrimitives

/// The topics that statements read: of a cluster, a store or an `EventLog`.
package protocol SQLTopics {
    typealias Take = nonisolated(nonsending) ([SQLRecord]) async throws -> Bool

    /// nil if they cannot be listed.
    nonisolated(nonsending) func names() async throws -> [String]?

    /// Delivers committed records, each partition's in their order, until the scan ends or `take` returns false. It
    /// may deliver none, so that the query can notice that it is stopped.
    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws
}

/// What a statement gives, piece by piece.
package enum SQLOutput {
    /// Comes first, with the columns that are known before any row.
    case columns([String])
    /// Never empty.
    case rows([SQLRow])
    /// Something was passed over. A query that ends gives these last.
    case warning(String)
}

/// Runs statements one after another, and keeps what `SET` has said.
package struct SQLSession {
    package typealias Receive = nonisolated(nonsending) (SQLOutput) async throws -> Void

    /// Rows are handed on when they have so many bytes, and after each batch.
    private static let handOverBytes = 256 << 10
    private static let describedRecords = 1000

    /// Whether EMIT CHANGES begins with the earliest records.
    package var followsFromStart = false
    private let topics: any SQLTopics
    private let clock: any Clock
    private let files: any FileSystem
    private let memory: MemoryBudget
    private let isStopped: () -> Bool

    /// - Parameters:
    ///   - memory: the bytes that a query may hold, and the setting that its error names.
    ///   - isStopped: once it is true, the statement ends with `CancellationError`.
    package init(
        _ topics: any SQLTopics, clock: any Clock, files: any FileSystem,
        memory: (limit: Int, setting: String), isStopped: @escaping () -> Bool
    ) {
        self.isStopped = isStopped
        (self.topics, self.clock, self.files) = (topics, clock, files)
        self.memory = MemoryBudget(limit: memory.limit, setting: memory.setting)
    }

    /// Throws the mistakes that can be found without reading anything.
    package func check(_ statement: SQLStatement) throws(SQLError) {
        if case .select(let select) = statement.kind { _ = try plan(select) }
    }

    package nonisolated(nonsending) mutating func run(_ statement: SQLStatement, _ receive: Receive)
        async throws
    {
        switch statement.kind {
        case .start(let isEarliest): followsFromStart = isEarliest
        case .select(let select): try await run(select, receive)
        case .describe(let source): try await describe(source, receive)
        case .showTopics(let place):
            guard let names = try await topics.names() else {
                throw SQLError.unsupported("SHOW TOPICS on an EventLog", at: place)
            }
            try await receive(.columns(["topic"]))
            let shown = names.filter { !$0.hasPrefix("__") }.sortedByBytes()
            if !shown.isEmpty {
                try await receive(
                    .rows(shown.map { SQLRow(columns: ["topic"], values: [.string($0)]) }))
            }
        }
    }

    private nonisolated(nonsending) func describe(_ source: Select.Source, _ receive: Receive)
        async throws
    {
        var (summary, warnings) = (ColumnSummary(), [SQLOutput]())
        let select = Select(
            place: source.place, items: [.all(source: nil, source.place)], source: source,
            limit: Self.describedRecords)
        try await run(select) { output in
            if case .rows(let rows) = output { summary.add(rows) }
            if case .warning = output { warnings.append(output) }
        }
        let rows = summary.rows
        for output in [.columns(ColumnSummary.columns)] + (rows.isEmpty ? [] : [.rows(rows)])
            + warnings
        {
            try await receive(output)
        }
    }

    private func plan(_ select: Select) throws(SQLError) -> Plan {
        // A query that ends has one time, so that all rows are judged alike.
        let start = select.emitPlace == nil ? clock.wall().rawValue : nil
        return try Planner.plan(
            select, Surroundings(files: files) { [clock] in start ?? clock.wall().rawValue })
    }

    private nonisolated(nonsending) func withTopics(_ plan: Plan) async throws -> Plan {
        guard !plan.sources.isEmpty else { return plan }
        var plan = plan
        plan.sources[0].scan.startsAtEnd = plan.follows && !plan.hasStart && !followsFromStart
        guard let names = try await topics.names() else { return plan }
        for (index, source) in plan.sources.enumerated() {
            guard let found = source.written.topic.index(in: names) else {
                let name = source.scan.topic
                let hint = name.hint(among: names)
                throw SQLError(
                    "there is no topic \(name)\(hint.isEmpty ? "; SHOW TOPICS lists them" : hint)",
                    at: source.written.place, .unknownTopic)
            }
            plan.sources[index].scan.topic = names[found]
        }
        return plan
    }

    private nonisolated(nonsending) func run(_ select: Select, _ receive: Receive) async throws {
        let plan = try await withTopics(plan(select))
        var pipeline = try Pipeline(plan, memory, isStopped: isStopped)
        try await receive(.columns(plan.columnNames))
        if plan.sources.isEmpty { try pipeline.addEmptyRow() }
        for source in plan.sources.indices.reversed() where !pipeline.results.isComplete {
            try await topics.read(plan.sources[source].scan) { records in
                try await feed(records, &pipeline, receive) { try $0.add($1, of: source) }
                for warning in plan.follows ? pipeline.takeWarnings(isAtEnd: false) : [] {
                    try await receive(.warning(warning))
                }
                return !pipeline.results.isComplete
            }
            try await feed(pipeline.endSource(), &pipeline, receive) {
                try $0.add(entry: $1, of: source)
            }
        }
        try await feed(pipeline.endInput(), &pipeline, receive) { try $0.emit($1) }
        try pipeline.results.finish()
        try await handOver(&pipeline, receive)
        for warning in pipeline.takeWarnings(isAtEnd: true) { try await receive(.warning(warning)) }
    }

    private nonisolated(nonsending) func feed<Inputs: Sequence>(
        _ inputs: Inputs, _ pipeline: inout Pipeline, _ receive: Receive,
        _ add: (inout Pipeline, Inputs.Element) throws -> Void
    ) async throws {
        for input in inputs {
            if pipeline.results.isComplete { break }
            try add(&pipeline, input)
            if pipeline.results.readyWeight >= min(Self.handOverBytes, memory.limit / 4) {
                try await handOver(&pipeline, receive)
            }
        }
        try await handOver(&pipeline, receive)
    }

    private nonisolated(nonsending) func handOver(_ pipeline: inout Pipeline, _ receive: Receive)
        async throws
    {
        if isStopped() { throw CancellationError() }
        if case let rows = try pipeline.results.takeReady(), !rows.isEmpty {
            try await receive(.rows(rows))
        }
    }
}
