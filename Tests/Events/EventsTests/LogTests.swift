import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

@Suite(
    "A log keeps the same rules on a store, a client and a node", SharedBackends(),
    .timeLimit(.minutes(5)))
struct LogTests {
    @Test("a record comes back with its key, value, time and headers", arguments: Backend.allCases)
    func roundTrip(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a", partitions: 4)
        let headers = [LogHeader("trace", "abc"), LogHeader("none", nil)]
        try await rig.log.append(7, key: "ann", to: topic, headers: headers, timestamp: 1234)
        try await rig.log.ensure(topic, partitions: 9, keeping: .newestPerKey)
        let found = try await rig.log.read(topic, until: .end) {
            try await $0.reduce(into: []) { $0.append($1.raw) }
        }
        let expected = LogRecord(
            partition: RecordBytes("ann").bytes.partition(among: 4), offset: 0, timestamp: 1234,
            key: "ann", value: [0, 0, 0, 0, 0, 0, 0, 7], headers: headers)
        #expect(found == [expected])
    }

    @Test("a topic keeps what `ensure` says, whatever the defaults", arguments: Backend.allCases)
    func retention(backend: Backend) async throws {
        let rig = try Rig(backend)
        var found: [String] = []
        for (index, retention) in [Retention.forever, .last(.seconds(5)), .newestPerKey]
            .enumerated()
        {
            let name = try await rig.topic("\(index)", keeping: retention).name
            if let settings = try await rig.store?.topic(name).settings {
                found.append(
                    "\(settings.cleanup.rawValue) \(settings.retention?.wholeMilliseconds ?? -1)")
            }
            guard let admin = rig.kafka?.admin else { continue }
            try await eventually { (try? await admin.settings(ofTopic: name)) != nil }
            let settings = try await admin.settings(ofTopic: name)
            found.append("\(settings["cleanup.policy"] ?? "") \(settings["retention.ms"] ?? "")")
        }
        #expect(found == ["delete -1", "delete 5000", "compact -1"])
    }

    @Test("mistakes have the same errors", arguments: Backend.allCases)
    func mistakes(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (log, missing) = (rig.log, numbers(rig.name("missing")))
        let table = try await rig.topic("table", keeping: .newestPerKey)
        await expect(.unknownTopic) { try await log.append(1, to: missing) }
        await expect(.unknownTopic) { try await log.transaction { try $0.append(1, to: missing) } }
        await expect(.unknownTopic) { _ = try await log.rows(missing) }
        await expect(.unknownTopic) { _ = try await log.rest(of: missing, as: "a") }
        await expect(.unknownTopic) { try await log.transform(missing, as: "a") { _, _ in } }
        await expect(.invalidArgument) { _ = try await log.rest(of: table, as: "no good") }
        await expect(.invalidArgument) {
            try await log.ensure(numbers("no good"), keeping: .forever)
        }
        await expect(.invalidArgument) {
            try await log.ensure(missing, partitions: 0, keeping: .forever)
        }
        await expect(.invalidArgument) { try await log.append(1, to: table) }
        await expect(.offsetOutOfRange) {
            try await log.read(table, from: .offset(5)) { for try await _ in $0 {} }
        }
        let large = RecordBytes([UInt8](repeating: 0, count: 17 << 20))
        await expect(.tooLarge) { try await log.append(large, key: "a", to: raw(table.name)) }
        let own = await #expect(throws: LogStoreError.self) {
            try await log.read(table) { _ in throw LogStoreError.closed }
        }
        #expect(own == .closed)
    }

    @Test("a reader from the end gets what its closure appends", arguments: Backend.allCases)
    func latest(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a", partitions: 2)
        try await rig.log.append(values: 0..<5, to: topic)
        let first = try await rig.log.read(topic, from: .latest) { events in
            try await rig.log.append(values: [9], to: topic)
            return try await events.first { _ in true }?.value
        }
        #expect(first == 9)
        let since = try await rig.log.read(topic, from: .time(3), until: .end) {
            try await $0.batches.reduce(into: []) { $0 += try $1.map { try $0.value } }
        }
        #expect(since.sorted() == [3, 4, 9])
    }

    @Test("a new consumer stores its start in every partition", arguments: Backend.allCases)
    func storedStart(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, name) = (try await rig.topic("a", partitions: 3), rig.name("c"))
        try await rig.log.append(values: 0..<5, to: topic)
        try await rig.log.consume(topic, as: name, startingAt: .latest) { _ in }
        try await rig.log.append(values: 5..<20, to: topic)
        #expect(try await rig.log.lag(of: name, in: topic) == 15)
        #expect(try await rig.log.rest(of: topic, as: name, startingAt: .latest) == Array(5..<20))
        try await rig.log.reset(name, in: topic, to: .time(18))
        #expect(try await rig.log.rest(of: topic, as: name) == [18, 19])
    }

    @Test("a consumer goes on at the record that it did not finish", arguments: Backend.allCases)
    func resuming(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, name) = (try await rig.topic("a"), rig.name("c"))
        try await rig.log.transaction {
            for value in 0..<9 as Range<Int64> { try $0.append(value, to: topic) }
        }
        await #expect(throws: Failure()) {
            try await rig.log.consume(topic, as: name) { events in
                for try await event in events where try event.value == 3 { throw Failure() }
            }
        }
        let second = try await rig.log.consume(topic, as: name) { events in
            let value = try await events.first { _ in true }?.value
            try await events.commit()
            return value
        }
        #expect(second == 3)
        #expect(try await rig.log.rest(of: topic, as: name) == Array(4..<9))
        #expect(try await rig.log.lag(of: name, in: topic) == 0, "the commit passes the marker")
    }

    @Test("no record follows a cancellation", arguments: Backend.allCases)
    func cancelling(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, name) = (try await rig.topic("a"), rig.name("c"))
        try await rig.log.append(values: 0..<5, to: topic)
        let seen = Watched<[Int64]>([])
        let task = Task {
            try await rig.log.consume(topic, as: name) { events in
                for try await event in events {
                    seen.update { $0.append(event.offset) }
                    if event.offset == 2 { unsafe withUnsafeCurrentTask { unsafe $0?.cancel() } }
                }
            }
        }
        await #expect(throws: CancellationError.self) { try await task.value }
        #expect(seen.value == [0, 1, 2])
        #expect(try await rig.log.rest(of: topic, as: name) == [2, 3, 4])
    }

    @Test(
        "transactions are whole and visible at once, also side by side", arguments: Backend.allCases
    )
    func transactions(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (left, right) = (try await rig.topic("l", partitions: 2), try await rig.topic("r"))
        await expect(.unknownTopic) {
            try await rig.log.transaction {
                try $0.append(-1, key: "a", to: left)
                try $0.append(-1, key: "a", to: numbers("missing"))
            }
        }
        try await withThrowingDiscardingTaskGroup { group in
            for value in 0..<6 as Range<Int64> {
                group.addTask {
                    try await rig.log.transaction { output in
                        for topic in [left, right] {
                            try output.append(value, key: "k\(value)", to: topic)
                        }
                    }
                }
            }
        }
        for topic in [left, right] {
            #expect(try await rig.log.rows(topic).map(\.value) == Array(0..<6))
        }
    }

    @Test("a transform has each output once, after a failure too", arguments: Backend.allCases)
    func transforming(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, doubled) = (
            try await rig.topic("in", partitions: 2), try await rig.topic("out")
        )
        func run(failingAt bad: Int64?) async throws {
            try await rig.log.transform(input, as: rig.name("t"), until: .end) { batch, output in
                for event in batch {
                    try output.append(2 * event.value, key: event.key, to: doubled)
                    if try event.value == bad { throw Failure() }
                }
            }
        }
        try await rig.log.append(values: 0..<10, to: input)
        try await run(failingAt: nil)
        try await rig.log.transaction { try $0.append(10, key: "k", to: input) }
        await #expect(throws: Failure()) { try await run(failingAt: 10) }
        try await run(failingAt: nil)
        #expect(try await rig.log.rows(doubled).map(\.value).sorted() == (0...10).map { 2 * $0 })
        try await eventually { try await rig.log.lag(of: rig.name("t"), in: input) == 0 }
    }

    @Test(
        "process retries in the order of keys, and keeps dead letters", arguments: Backend.allCases)
    func processing(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, dead) = (try await rig.topic("a"), rig.name("dead"))
        try await rig.log.append((0..<40).map { Row("k\($0 % 4)", $0, at: 0) }, to: topic)
        try await rig.log.append("no number", key: "k0", to: raw(topic.name))
        let calls = Watched<[Int64]>([])
        try await rig.log.process(
            topic, as: rig.name("p"), concurrency: 3, retries: 2, pause: .zero, deadLetters: dead,
            until: .end
        ) { event in
            let value = try event.value
            let count = calls.update { calls in
                calls.append(value)
                return calls.count { $0 == value }
            }
            if value == 5 || (value == 9 && count == 1) { throw Failure() }
        }
        #expect(
            calls.value.filter { $0 % 4 == 1 } == [1, 5, 5, 5, 9, 9, 13, 17, 21, 25, 29, 33, 37])
        #expect(Set(calls.value) == Set(0..<40))
        let origins = try await rig.log.read(raw(dead), until: .end) { events in
            try await events.reduce(into: Set()) {
                $0.insert($1.raw.header("kafka_dlt-original-offset")?.last)
            }
        }
        #expect(origins == [5, 40])
        #expect(try await rig.log.lag(of: rig.name("p"), in: topic) == 0)
    }

    @Test(
        "a table follows changes, deletions and a topic created again", arguments: Backend.allCases)
    func tables(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a", partitions: 2, keeping: .newestPerKey)
        try await rig.log.append(
            [Row("a", 1, at: 0), Row("b", 2, at: 0), Row("a", 3, at: 0)], to: topic)
        let table = try await rig.log.table(topic)
        #expect(table.all == ["a": 3, "b": 2])
        try await rig.log.transaction { try $0.append(nil, key: "b", to: raw(topic.name)) }
        try await table.catchUp()
        #expect(table.all == ["a": 3])
        let following = Task { try await table.follow() }
        try await rig.log.append(4, key: "c", to: topic)
        try await eventually { table["c"] == 4 }
        following.cancel()
        await #expect(throws: CancellationError.self) { try await following.value }
        try await rig.delete(topic)
        try await rig.log.ensure(topic, partitions: 2, keeping: .newestPerKey)
        try await eventually { (try? await table.catchUp()) != nil && table.all.isEmpty }
    }

    @Test("a reader throws when its topic has been created again", arguments: Backend.allCases)
    func recreating(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a")
        try await rig.log.append(values: [1], to: topic)
        await expect(.unknownTopic) {
            try await rig.log.read(topic) { events in
                for try await _ in events {
                    try await rig.delete(topic)
                    try await rig.log.ensure(topic, keeping: .forever)
                }
            }
        }
    }

    @Test(
        "a record that cannot be decoded is named, and the loop goes on",
        arguments: Backend.allCases)
    func undecodable(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a")
        try await rig.log.append("no number", key: "a", to: raw(topic.name))
        try await rig.log.append(values: [1], to: topic)
        let values = try await rig.log.read(topic, until: .end) { events in
            try await events.reduce(into: []) { $0.append(try? $1.value) }
        }
        #expect(values == [nil, 1])
        let error = await expect(.decodingFailed) { _ = try await rig.log.table(topic) }
        #expect(error?.message.contains("offset 0 of \(topic.name)-0") == true)
    }
}
