import ApusEventsNode
import ApusJSONText
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusEvents

private let numbers = EventTopic<String, Int64>("numbers", key: .utf8, value: .integer)

private struct Broken: Error {}

/// Sends each number after its position, up to the limit. It ends at a negative limit's magnitude.
private struct Counter: ConnectorSource {
    let limit: Watched<Int64>
    let starts = Watched<[Int64?]>([])
    var fails = false

    func read(after last: Int64?, into feed: ConnectorFeed<Int64>) async throws {
        starts.update { $0.append(last) }
        var next = (last ?? 0) + 1
        while try await limit.wait({ [next] in next <= abs($0) ? true : $0 < 0 ? false : nil }) {
            var output = EventOutput()
            try output.append(next, key: "k\(next % 7)", to: numbers)
            try await feed.send(output, upTo: next)
            next += 1
        }
        if fails { throw Broken() }
    }
}

/// A target that may keep its offset beside its values. It rejects 13.
private struct Ledger: ConnectorSink {
    struct State {
        var durable: [Int64] = []
        var offset: Int64?
        var pending: [(value: Int64, next: Int64)] = []
        var partition: EventPartition?
        var holdsBack = false
    }

    let state = Watched(State())
    var keepsOffsets = false
    var didWrite: @Sendable () -> Void = {}

    func open(_ partitions: [EventPartition]) -> [EventPartition: Int64] {
        state.update { state in
            state.pending = []
            state.partition = partitions.first
            state.offset = partitions.first?.movedTo ?? state.offset
            guard keepsOffsets, let partition = state.partition, let offset = state.offset else {
                return [:]
            }
            return [partition: offset]
        }
    }

    func write(_ batch: EventBatch<String, Int64>, of _: EventPartition) throws {
        defer { didWrite() }
        for event in batch {
            let value = try event.value
            if value == 13 { throw RejectedEvent(event, because: Broken()) }
            state.update { $0.pending.append((value, event.offset + 1)) }
        }
    }

    func flush() -> [EventPartition: Int64] {
        state.update { state in
            guard !state.holdsBack, let partition = state.partition, let last = state.pending.last
            else { return [:] }
            state.durable += exchange(&state.pending, with: []).map(\.value)
            state.offset = last.next
            return [partition: last.next]
        }
    }
}

@Suite("Sources and sinks", .timeLimit(.minutes(5)))
struct SourceAndSinkTests {
    enum Home: CaseIterable { case store, node }

    private func with(_ home: Home, partitions: Int = 1, _ body: (EventLog) async throws -> Void)
        async throws
    {
        let settings = [
            "group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1",
            "transaction.state.log.num.partitions": "1", "num.network.threads": "1",
        ]
        var options = Node.Options()
        options.client.consumer.heartbeatInterval = .milliseconds(100)
        let node = home == .node ? try await Node.temporary(settings, options: options) : nil
        let log = try node?.log ?? LogStore.inMemory().log
        try await log.ensure(numbers, partitions: partitions, keeping: .forever)
        try await body(log)
        await node?.stop()
    }

    private func values(in log: EventLog) async throws -> [Int64] {
        try await log.read(numbers, until: .end) {
            try await $0.reduce(into: []) { $0.append(try $1.value) }
        }.sorted()
    }

    private func append(_ values: ClosedRange<Int64>, to log: EventLog) async throws {
        try await log.transaction { output in
            for value in values { try output.append(value, key: "k", to: numbers) }
        }
    }

    @Test("a source goes on after what it had sent before its error", arguments: Home.allCases)
    func resumes(home: Home) async throws {
        try await with(home, partitions: 3) { log in
            await #expect(throws: Broken.self) {
                try await log.run(Counter(limit: Watched(-3000), fails: true), as: "c")
            }
            let second = Counter(limit: Watched(-5000))
            try await log.run(second, as: "c")
            #expect(second.starts.value == [3000])
            #expect(try await values(in: log) == Array(1...5000))
        }
    }

    @Test(
        "instances that come and go write each record once, and an owner that stays is not interrupted"
    )
    func instances() async throws {
        try await with(.node, partitions: 2) { log in
            let source = Counter(limit: Watched(100))
            let assignments = Watched<[(instance: Int, isOwner: Bool)]>([])
            func start(_ instance: Int) -> Task<Void, any Error> {
                var hooks = ConnectorHooks { Issue.record("\($0)") }
                hooks.didAssign = { isOwner in assignments.update { $0.append((instance, isOwner)) }
                }
                return Task { [hooks] in try await log.run(source, as: "c", hooks) }
            }
            var running = [0: start(0)]
            for instance in 1...4 {
                try await eventually { try await values(in: log).count >= source.limit.value }
                source.limit.update { $0 += 500 }
                let seen = assignments.value.count
                running[instance] = start(instance)
                let both = try await assignments.wait { all -> [Int: Bool]? in
                    let latest = Dictionary(all.dropFirst(seen).map { ($0, $1) }) { $1 }
                    return latest.count == 2 && Set(latest.values).count == 2 ? latest : nil
                }
                let leaving = try #require(
                    both.first { $0.value == instance.isMultiple(of: 2) }?.key)
                running[leaving]?.cancel()
                _ = await running.removeValue(forKey: leaving)?.result
            }
            source.limit.update { $0 = -$0 - 1 }
            for task in running.values { try await task.value }
            #expect(try await values(in: log) == Array(1...2101))
            // The first start, and one after each of the two owners that have left.
            #expect(source.starts.value.count == 3)
        }
    }

    @Test("a source warns of a topic that was created again", arguments: Home.allCases)
    func recreated(home: Home) async throws {
        try await with(home) { log in
            let warnings = Watched<[String]>([])
            let hooks = ConnectorHooks { text in warnings.update { $0.append(text) } }
            try await log.run(Counter(limit: Watched(-5)), as: "c", hooks)
            try await log.deleteTopic(numbers.name)
            try await log.ensure(numbers, keeping: .forever)
            try await log.run(Counter(limit: Watched(-6)), as: "c", hooks)
            let warning = warnings.update { exchange(&$0, with: []) }.first
            #expect(warning?.hasPrefix("the topic numbers has been created again") == true)
            try await log.run(Counter(limit: Watched(-7)), as: "c", hooks)
            #expect(warnings.value == [])
        }
    }

    @Test("a position keeps its nested values, and one of another type is refused")
    func positions() throws {
        enum Phase: Codable, Equatable {
            case copying(table: String)
            case streaming
        }
        struct Position: Codable, Equatable {
            var phases: [Phase?] = [.copying(table: "é\n"), nil, .streaming]
            var counts = ["a": UInt64.max]
            var ratio = -Double.infinity
            var missing: Int8?
            var isDone = true
        }
        let json = try JSONValue(PositionCoding.encode(Position()).bytes())
        #expect(try PositionCoding.decode(json) == Position())
        #expect(throws: DecodingError.self) { try PositionCoding.decode(json) as Int }
    }

    @Test("a store gets sends that fit its batches only one by one")
    func largeSends() async throws {
        struct Large: ConnectorSource {
            let topic = EventTopic<String, String>("large", key: .utf8, value: .utf8)

            func read(after _: Int?, into feed: ConnectorFeed<Int>) async throws {
                for number in 1...4 {
                    var output = EventOutput()
                    try output.append(String(repeating: "x", count: 600_000), to: topic)
                    try await feed.send(output, upTo: number)
                }
            }
        }
        let store = try LogStore.inMemory()
        var settings = TopicSettings()
        settings.maximumBatchBytes = 1 << 20
        _ = try await store.createTopic("large", partitions: 1, settings: settings)
        try await store.log.run(Large(), as: "c")
        #expect(
            try await store.log.read(Large().topic, until: .end) {
                try await $0.reduce(0) { sum, _ in sum + 1 }
            } == 4)
    }

    @Test("a sink that is cancelled in a write commits it", arguments: Home.allCases)
    func cancelled(home: Home) async throws {
        try await with(home) { log in
            var sink = Ledger()
            let running = Watched<Task<Void, any Error>?>(nil)
            sink.didWrite = { running.value?.cancel() }
            let task = Task { [sink] in try await log.run(sink, from: [numbers], as: "s") }
            running.update { $0 = task }
            try await append(1...10, to: log)
            await #expect(throws: CancellationError.self) { try await task.value }
            #expect(!sink.state.value.durable.isEmpty)
            try await log.run(sink, from: [numbers], as: "s", until: .end)
            #expect(sink.state.value.durable == Array(1...10))
        }
    }

    @Test("a sink's position follows only what is durable", arguments: Home.allCases)
    func durable(home: Home) async throws {
        try await with(home) { log in
            let sink = Ledger()
            try await append(1...10, to: log)
            sink.state.update { $0.holdsBack = true }
            try await log.run(sink, from: [numbers], as: "s", until: .end)
            #expect(try await log.lag(of: "s", in: numbers) >= 10)
            sink.state.update { $0.holdsBack = false }
            for _ in 0..<2 { try await log.run(sink, from: [numbers], as: "s", until: .end) }
            #expect(sink.state.value.durable == Array(1...10))
        }
    }

    @Test(
        "a bad record stops a sink after those before it, or becomes a dead letter",
        arguments: Home.allCases)
    func rejected(home: Home) async throws {
        try await with(home) { log in
            let sink = Ledger()
            try await append(1...20, to: log)
            for _ in 0..<2 {
                let error = await #expect(throws: EventLogError.self) {
                    try await log.run(sink, from: [numbers], as: "s", until: .end)
                }
                #expect(error?.message.hasPrefix("the record at offset 12 of numbers-0") == true)
                #expect(sink.state.value.durable == Array(1...12))
            }
            try await log.append(
                "x", key: "k",
                to: EventTopic<String, String>(numbers.name, key: .utf8, value: .utf8))
            try await log.run(sink, from: [numbers], as: "s", deadLetters: "bad", until: .end)
            #expect(sink.state.value.durable == (1...20).filter { $0 != 13 })
            #expect(
                try await log.lag(
                    of: "nobody", in: EventTopic<String, String>("bad", key: .utf8, value: .utf8))
                    == 2)
        }
    }

    @Test(
        "a target's own offset counts, whether it is older or newer, but not beyond the end",
        arguments: Home.allCases)
    func kept(home: Home) async throws {
        try await with(home) { log in
            let sink = Ledger(keepsOffsets: true)
            try await append(1...10, to: log)
            sink.state.update { $0.offset = 4 }
            try await log.run(sink, from: [numbers], as: "s", until: .end)
            sink.state.update { $0.offset = 8 }
            try await log.run(sink, from: [numbers], as: "s", until: .end)
            #expect(sink.state.value.durable == [5, 6, 7, 8, 9, 10, 9, 10])
            sink.state.update { $0.offset = 99 }
            let error = await #expect(throws: EventLogError.self) {
                try await log.run(sink, from: [numbers], as: "s", until: .end)
            }
            #expect(error?.kind == .offsetOutOfRange)
        }
    }

    @Test(
        "an operator's reset overrides the target's offset, and a deleted marker is not taken for lost records"
    )
    func moved() async throws {
        try await with(.node) { log in
            let sink = Ledger(keepsOffsets: true)
            try await append(1...3, to: log)
            try await log.run(sink, from: [numbers], as: "s", until: .end)
            try await log.reset("s", in: numbers, to: .offset(1))
            for _ in 0..<2 { try await log.run(sink, from: [numbers], as: "s", until: .end) }
            try await log.backend.trim(before: [Place(numbers.name, 0): 4])
            try await append(4...4, to: log)
            try await log.run(sink, from: [numbers], as: "s", until: .end)
            #expect(sink.state.value.durable == [1, 2, 3, 2, 3, 4])
        }
    }
}
