internal import ApusCodecs
internal import ApusPrimitives
internal import LogCore

// Feeds that deliver a record only when the asynchronous step of its codecs is done. While that step
// fails, for example because a schema registry is down, they wait.

extension EventBackend {
    /// Like `read`, for records that are decoded with `codecs`.
    nonisolated(nonsending) func read<Key, Value>(
        _ request: ReadRequest, for codecs: Codecs<Key, Value>,
        _ body: nonisolated(nonsending) (any RecordFeed) async throws -> Void
    ) async throws {
        try codecs.requireReadable()
        nonisolated(nonsending) func readPrepared() async throws {
            guard let preparation = codecs.preparation else { return try await read(request, body) }
            try await read(request) { feed in
                try await body(PreparedFeed(feed: feed, preparation: preparation, backend: self))
            }
        }
        guard case .named(let name, _) = request.start else { return try await readPrepared() }
        try await explainingDeletions(in: [request.topic], for: name) { try await readPrepared() }
    }

    /// Like `work`, with the preparations of each topic's codecs.
    nonisolated(nonsending) func work(
        _ request: WorkRequest,
        preparing preparations: [(topic: String, step: RecordPreparation)],
        _ body: nonisolated(nonsending) (any WorkFeed) async throws -> Void
    ) async throws {
        let topics = request.job?.inputs ?? request.topics
        try await explainingDeletions(in: topics, for: request.name, of: request.job?.name) {
            try await work(request) { feed in
                if preparations.isEmpty { return try await body(feed) }
                try await body(
                    PreparedWorkFeed(feed: feed, preparations: preparations, backend: self))
            }
        }
    }

    /// Makes attempts until one returns true. Only cancellation ends that.
    nonisolated(nonsending) func persist(
        _ attempt: nonisolated(nonsending) () async throws -> Bool
    ) async throws {
        var backoff = Backoff(100...1000)
        var nextReport = runtime.now.adding(milliseconds: 5000)
        while true {
            do { if try await attempt() { return } } catch {
                try Task.checkCancellation()
                if runtime.now >= nextReport {
                    nextReport = runtime.now.adding(milliseconds: 30_000)
                    reportStall("delivery is held up, and keeps trying: \(error)")
                }
            }
            try await runtime.sleep(milliseconds: backoff.next())
        }
    }

    fileprivate nonisolated(nonsending) func prepare(
        _ records: some Sequence<LogRecord>, with preparation: RecordPreparation
    ) async throws {
        for record in records where !preparation.isReady(record.parts) {
            try await persist {
                try await preparation.run(record.parts)
                return preparation.isReady(record.parts)
            }
        }
    }
}

extension Codecs {
    /// Throws if only a job can read the topic.
    func requireReadable() throws {
        guard isOfStep else { return }
        throw EventLogError(
            .invalidArgument, "only its job can read the topic of the re-key step \(topic)")
    }
}

private struct PreparedFeed: RecordFeed {
    let feed: any RecordFeed
    let preparation: RecordPreparation
    let backend: any EventBackend
    /// Kept if the wait is cancelled, because asking the feed again would mark them as done.
    let waiting = Watched<[LogRecord]?>(nil)

    nonisolated(nonsending) func next(limit: Int?) async throws -> [LogRecord]? {
        if waiting.value == nil {
            let records = try await feed.next(limit: limit)
            waiting.update { $0 = records }
        }
        try await backend.prepare(waiting.value ?? [], with: preparation)
        return waiting.update { $0.take() }
    }

    var positions: [Int: Int64] { feed.positions }
    func markDone(_ offsets: [Int: Int64]) { feed.markDone(offsets) }
    func commit() async throws { try await feed.commit() }
}

private struct PreparedWorkFeed: WorkFeed {
    let feed: any WorkFeed
    let preparations: [(topic: String, step: RecordPreparation)]
    let backend: any EventBackend

    nonisolated(nonsending) func next(within milliseconds: Int64?) async throws -> Arrival {
        let arrival = try await feed.next(within: milliseconds)
        for (place, records) in arrival.records {
            for (topic, step) in preparations where topic == place.topic {
                try await backend.prepare(records, with: step)
            }
        }
        return arrival
    }

    func begin(_ assignment: Int, at offsets: [Place: Int64]) async throws -> Bool {
        try await feed.begin(assignment, at: offsets)
    }

    func pause(only places: Set<Place>) { feed.pause(only: places) }
    func hold(assignment: Int) -> Bool { feed.hold(assignment: assignment) }
    func release() { feed.release() }

    func ends(of places: [Place], includingOpen: Bool) async throws -> [Place: Int64] {
        try await feed.ends(of: places, includingOpen: includingOpen)
    }

    func truncations(in places: [Place], taken: [Place: Int64]) async throws -> [Place: Int64] {
        try await feed.truncations(in: places, taken: taken)
    }

    func commit(_ output: EventOutput, positions: [Place: Int64], stamps: [Place: String])
        async throws -> [Place: Int64]?
    {
        try await feed.commit(output, positions: positions, stamps: stamps)
    }
}
