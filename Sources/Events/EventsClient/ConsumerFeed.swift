internal import ApusClient
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// A `RecordFeed` on one of the client's consumers.
struct ConsumerFeed: RecordFeed {
    private let records: RawRecords
    private let topic: String
    private let isNamed: Bool
    private let failure: Watched<EventLogError?>
    /// With `endsAtReconnect`: the consumer's `connectionCount` at its first records.
    private let firstCount: Watched<Int?>?

    static nonisolated(nonsending) func lend(
        _ request: ReadRequest, of backend: KafkaBackend,
        _ body: nonisolated(nonsending) (any RecordFeed) async throws -> Void
    ) async throws {
        let plan = try await ReadPlan(request, backend)
        let session = try backend.session
        let (kafka, topic) = (session.kafka, KafkaTopic(request.topic))
        let failure = Watched<EventLogError?>(nil)
        var hooks = ConsumerHooks(dataLost: { loss in
            if let error = session.failure(after: loss, of: request) {
                failure.update { $0 = error }
            }
        })
        if let start = plan.unstored {
            hooks.assigned = { change in
                do { try await start.store(in: change) } catch {
                    failure.update { $0 = EventLogError.translating(error) as? EventLogError }
                }
            }
        }
        func feed(_ records: RawRecords) -> ConsumerFeed {
            ConsumerFeed(
                records: records, topic: topic.name, isNamed: plan.group != nil, failure: failure,
                firstCount: request.endsAtReconnect ? Watched(nil) : nil)
        }
        try await translating {
            if let group = plan.group {
                try await kafka.consume(
                    topic, group: group, until: plan.end, settings: plan.settings, hooks: hooks
                ) { records in
                    try await plan.unstored?.wait(atMost: kafka.settings.operationTimeout)
                    try await untranslated { try await body(feed(records)) }
                }
            } else if request.stop.isAtEnd {
                try await kafka.read(
                    plan.starts, key: topic.key, value: topic.value, until: plan.end,
                    settings: plan.settings, hooks: hooks
                ) { records in try await untranslated { try await body(feed(records)) } }
            } else {
                // The whole topic, so that partitions that are added later are read too.
                try await kafka.read(topic, settings: plan.settings, hooks: hooks) { records in
                    for (partition, start) in plan.starts where start != .earliest {
                        try records.consumer.seek(partition, to: start)
                    }
                    try await untranslated { try await body(feed(records)) }
                }
            }
        }
    }

    var positions: [Int: Int64] {
        Dictionary(records.consumer.positions.map { (Int($0.partition), $1.offset) }) { $1 }
    }

    nonisolated(nonsending) func next(limit: Int?) async throws -> [LogRecord]? {
        if let failure = failure.value { throw failure }
        if isNamed { records.consumer.markDone(records.consumer.positions) }
        // With a time limit, so that a loss is thrown even if no record follows it.
        let batch = try await translating {
            try await records.nextBatch(within: .seconds(1), limit: limit)
        }
        if let failure = failure.value { throw failure }
        if let firstCount, batch?.isEmpty == false {
            let count = records.consumer.connectionCount
            if firstCount.update({ exchange(&$0, with: $0 ?? count) }) ?? count != count {
                return nil
            }
        }
        return batch?.logRecords
    }

    func markDone(_ offsets: [Int: Int64]) {
        guard isNamed else { return }
        let places = Dictionary(offsets.map { (Place(topic, $0), $1) }) { $1 }
        records.consumer.markDone(records.consumer.positions.moved(to: places))
    }

    func commit() async throws {
        if isNamed { try await translating { try await records.commit() } }
    }
}

/// A `ReadRequest` in the client's terms.
struct ReadPlan {
    var group: String?
    var starts: [KafkaPartition: ReadStart] = [:]
    var end = ReadEnd.never
    var unstored: UnstoredStart?
    var settings: ConsumerSettings

    init(_ request: ReadRequest, _ backend: KafkaBackend) async throws {
        let session = try backend.session
        settings = session.consumerSettings
        // A read to the end without a name has no position that is older than the call.
        if case .named = request.start { settings.passesTruncations = request.passesTruncations }
        if !request.stop.isAtEnd { settings.passesTruncations = request.passesTruncations }
        var places = try await session.places(of: request.topic)
        var ends: [Place: Int64]?
        switch request.start {
        case .offsets(let offsets):
            for (number, place) in places.enumerated() {
                starts[KafkaPartition(place)] =
                    number < offsets.count ? .offset(offsets[number]) : .earliest
            }
        case .state(let number, let offset):
            let place = Place(request.topic, number)
            places = [place]
            ends = try await session.ends(of: places, waitsForTransactions: true)
            guard offset ?? 0 <= ends?[place] ?? 0 else {
                throw EventLogError(
                    .offsetOutOfRange, "\(request.topic) ends before its local copy")
            }
            starts[KafkaPartition(place)] = offset.map(ReadStart.offset) ?? .earliest
        case .range(let number, let offsets):
            let place = Place(request.topic, number)
            ends = [place: offsets.upperBound]
            starts[KafkaPartition(place)] = .offset(offsets.lowerBound)
        case .named(let name, let start):
            (group, settings.commitMode) = (name, .marked)
            try await store(start, for: name, in: request.topic, backend)
        }
        guard request.stop.isAtEnd else { return }
        if ends == nil { ends = try await session.ends(of: places) }
        end = .offsets(Dictionary((ends ?? [:]).map { (KafkaPartition($0), $1) }) { $1 })
        // The last fetch of each partition would wait for records that nobody wants.
        settings.fetchMaxWait = min(settings.fetchMaxWait, .milliseconds(50))
    }

    /// Gives a new name its positions.
    private mutating func store(
        _ start: ReadPosition, for name: String, in topic: String, _ backend: KafkaBackend
    ) async throws {
        if start == .earliest { return }
        if case .offset = start {
            settings.start = ReadStart(start)
            return
        }
        // A partition without a position was added after the name had begun.
        guard try await backend.positions(of: name, in: topic).isEmpty else { return }
        let offsets = try await backend.offsets(of: topic, at: start)
        do {
            try await backend.setPositions(of: name, in: topic, to: offsets)
        } catch let error as EventLogError where error.isOfRunningGroup {
            unstored = UnstoredStart(name: name, topic: topic, offsets: offsets, backend: backend)
        }
    }
}

/// Where a name begins in a topic, if its group is running already. Only a member can store that.
struct UnstoredStart: Sendable {
    let name: String
    let topic: String
    let offsets: [Int64]
    let backend: KafkaBackend
    let wasAssigned = Watched(false)

    /// Moves to the start in the new partitions that have no position, and commits it.
    func store(in change: PartitionChange) async throws {
        defer { wasAssigned.update { $0 = true } }
        let stored = try await backend.positions(of: name, in: topic)
        var starts: [KafkaPartition: GroupOffset] = [:]
        for partition in change.partitions {
            let number = partition.place.partition
            guard stored[number] == nil, offsets.indices.contains(number) else { continue }
            try change.consumer.seek(partition, to: .offset(offsets[number]))
            starts[partition] = GroupOffset(offsets[number])
        }
        // If this fails, the consumer commits its positions later.
        if !starts.isEmpty { try? await change.consumer.commit(starts) }
    }

    /// With a limit, because a consumer that has failed says so only when it is asked for records.
    func wait(atMost limit: Duration) async throws {
        let runtime = backend.runtime
        let began = runtime.now
        while !wasAssigned.value, runtime.now.milliseconds(since: began) < limit.wholeMilliseconds {
            try await runtime.sleep(milliseconds: 20)
        }
    }
}
