import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

@Suite(
    "process gets past large records and slow handlers", SharedBackends(), .timeLimit(.minutes(5)))
struct ProcessTests {
    private static let large = RecordBytes([UInt8](repeating: 7, count: 1_500_000))

    private func create(_ name: String, limit: Int, _ rig: Rig) async throws {
        var settings = TopicSettings()
        settings.maximumBatchBytes = limit
        _ = try await rig.store?.createTopic(name, partitions: 1, settings: settings)
        try await rig.kafka?.admin.createTopic(
            name, partitions: 1, settings: ["max.message.bytes": "\(limit)"])
        try await eventually { (try? await rig.log.lag(of: "any", in: raw(name))) == 0 }
    }

    /// Fails a large record and a small one, and returns their dead letters.
    private func letters(_ rig: Rig) async throws -> [LogRecord] {
        let (topic, dead) = (raw(rig.name("a")), rig.name("dead"))
        try await create(topic.name, limit: 2_000_000, rig)
        try await rig.log.append(Self.large, key: "k", to: topic, headers: [LogHeader("own", "1")])
        try await rig.log.append("small", key: "k", to: topic)
        try await rig.log.process(topic, as: rig.name("p"), deadLetters: dead, until: .end) { _ in
            throw Failure()
        }
        #expect(try await rig.log.lag(of: rig.name("p"), in: topic) == 0)
        return try await rig.log.read(raw(dead), until: .end) { events in
            try await events.reduce(into: []) { $0.append($1.raw) }
        }
    }

    @Test("the topic that it creates takes a large record whole", arguments: Backend.allCases)
    func largeLetter(backend: Backend) async throws {
        let rig = try Rig(backend)
        #expect(try await letters(rig).map(\.value?.count) == [Self.large.count, 5])
        if let store = rig.store {
            let limit = try await store.topic(rig.name("dead")).settings.maximumBatchBytes
            #expect(limit > TopicSettings().maximumBatchBytes)
        }
    }

    @Test("a topic that is too small gets a letter without contents", arguments: Backend.allCases)
    func smallTopic(backend: Backend) async throws {
        let rig = try Rig(backend)
        let events = backend == .client ? rig.kafka?.events : nil
        try await create(rig.name("dead"), limit: 10_000, rig)
        let letters = try await letters(rig)
        try #require(letters.map(\.value?.count) == [0, 5])
        #expect(letters[0].key == "k" && letters[0].header("own") == nil)
        #expect(letters[0].header("apus_dlt-omitted") == "too large")
        #expect(letters[0].header("kafka_dlt-original-topic")?.string == rig.name("a"))
        guard let events else { return }
        let report = await events.first { $0.message.contains("too large for \(rig.name("dead"))") }
        #expect(report?.kind == .dataLost && report?.level == .error)
    }

    @Test(
        "a member keeps its partitions for longer than it may stop polling",
        arguments: [StopPoint.end, .cancelled])
    func slowHandler(stop: StopPoint) async throws {
        let rig = try Rig(.client)
        let (topic, name) = (try await rig.topic("a"), rig.name("p"))
        try await rig.log.append(values: [1, 2], to: topic)
        var settings = try #require(rig.kafka).settings
        // Its frequent heartbeats make the member notice in time if it has stopped polling.
        settings.consumer.groupProtocol = .classic
        settings.consumer.maxPollInterval = .milliseconds(600)
        let calls = Watched<[Int64]>([])
        try await withKafka(settings) { kafka in
            let events = kafka.events
            let running = Task {
                try await kafka.log.process(
                    topic, as: name, retries: 1, pause: .milliseconds(1200), until: stop
                ) { event in
                    let value = try event.value
                    if calls.update({
                        $0.append(value)
                        return $0.count
                    }) == 1 {
                        throw Failure()
                    }
                }
            }
            try await eventually { calls.value.count >= 3 }
            if stop == .cancelled { running.cancel() }
            _ = await running.result
            let change = await events.first {
                $0.kind == .rebalance && !$0.message.hasPrefix("assigned")
            }
            #expect(change?.message.hasPrefix("revoked") == true)
        }
        #expect(calls.value == [1, 1, 2])
    }

    @Test("a long pause holds up neither other keys nor a rebalance")
    func longPause() async throws {
        let rig = try Rig(.client)
        let (topic, name) = (try await rig.topic("a", partitions: 2), rig.name("p"))
        try await rig.log.append(values: 0..<200, to: topic)
        let seen = Watched<Set<Int64>>([])
        var settings = try #require(rig.kafka).settings
        settings.consumer.groupProtocol = .classic
        try await withKafka(settings) { kafka in
            let first = Task {
                try await kafka.log.process(
                    topic, as: name, concurrency: 2, retries: 1, pause: .seconds(3600)
                ) { event in
                    if try event.value == 0 { throw Failure() }
                    let value = try event.value
                    seen.update { _ = $0.insert(value) }
                }
            }
            try await eventually { seen.value.count == 199 }
            // It ends only after it has got a partition.
            try await kafka.log.process(topic, as: name, until: .end) { _ in }
            first.cancel()
            await #expect(throws: CancellationError.self) { try await first.value }
        }
    }

    @Test(
        "the record of a cancelled handler is read again, and none follows it",
        arguments: Backend.allCases)
    func cancelled(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, name) = (try await rig.topic("a"), rig.name("p"))
        try await rig.log.append(values: 0..<9, to: topic)
        let (task, seen) = (Watched<Task<Void, any Error>?>(nil), Watched<[Int64]>([]))
        let running = Task {
            try await rig.log.process(topic, as: name) { event in
                let value = try event.value
                seen.update { $0.append(value) }
                if value == 3 { try await task.wait { $0 }.cancel() }
            }
        }
        task.update { $0 = running }
        await #expect(throws: CancellationError.self) { try await running.value }
        #expect(seen.value == [0, 1, 2, 3])
        #expect(try await rig.log.rest(of: topic, as: name) == Array(3..<9))
    }

    @Test("a handler that cancels its own task ends the call", arguments: Backend.allCases, [1, 4])
    func cancelsItself(backend: Backend, concurrency: Int) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a")
        try await rig.log.append(values: [1], to: topic)
        let running = Task {
            try await rig.log.process(topic, as: rig.name("p"), concurrency: concurrency) { _ in
                unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
            }
        }
        await #expect(throws: CancellationError.self) { try await running.value }
    }

    @Test("a client's error that the handler throws stays as it is", arguments: Backend.allCases)
    func ownError(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a")
        try await rig.log.append(values: [1], to: topic)
        await #expect(throws: KafkaError.self) {
            try await rig.log.process(topic, as: rig.name("p")) { _ in
                throw KafkaError(.timedOut, "the handler's own")
            }
        }
    }

    @Test("it throws when its topic is created again", arguments: Backend.allCases)
    func recreated(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, hasBegun) = (try await rig.topic("a"), Watched(false))
        try await rig.log.append(values: [1], to: topic)
        let running = Task {
            try await rig.log.process(topic, as: rig.name("p")) { _ in hasBegun.update { $0 = true }
            }
        }
        try await eventually { hasBegun.value }
        try await rig.delete(topic)
        _ = try await rig.topic("a")
        await expect(.unknownTopic) { try await running.value }
    }
}
