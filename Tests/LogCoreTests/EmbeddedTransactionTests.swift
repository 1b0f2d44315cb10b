import ApusPrimitives
import ApusTestSupport
import Dispatch
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Transactions of a store")
struct EmbeddedTransactionTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    private func open() throws -> LogStore { try LogStore.open(scene.path, world: scene.world) }

    /// Runs what blocks.
    private func onThread(_ body: @escaping @Sendable () -> Void) async {
        await withCheckedContinuation { done in
            DispatchQueue.global().async {
                body()
                done.resume()
            }
        }
    }

    @Test(
        "records in several topics and a cursor's move are there together, also at the next start")
    func commit() throws {
        do {
            let store = try open()
            let orders = try store.createTopic("orders")
            let bills = try store.createTopic("bills", partitions: 3)
            try orders.append(["a", "b", "c"].map { NewRecord($0) })
            let cursor = try store.cursor(named: "billing")
            let read = try orders.partition(0).read(from: .earliest, maxRecords: 2)
            let count = try store.transaction { transaction in
                for record in read {
                    for key in ["x", "y", "z", "w"] {
                        try transaction.append(record.value, key: RecordBytes(key), to: bills)
                    }
                }
                try transaction.commit(cursor, after: read, in: orders)
                #expect(try bills.values == [], "nothing is written before the body returns")
                return read.count
            }
            #expect(count == 2)
            #expect(try bills.values.sorted() == ["a", "a", "a", "a", "b", "b", "b", "b"])
            #expect(try cursor.lag(in: orders) == 1)
            #expect(try store.cursorNames() == ["billing"])
        }
        for _ in 0..<2 {
            let store = try open()
            #expect(try store.topic("bills").values.count == 8)
            let orders = try store.topic("orders")
            #expect(try store.cursor(named: "billing").position(of: orders.partition(0)) == 2)
            try store.close()
        }
        verifySound(scene.path)
    }

    @Test("whatever keeps a transaction from being written keeps all of it out")
    func refused() throws {
        let store = try open()
        let topic = try store.createTopic("t", partitions: 2)
        let table = try store.createTopic("table", settings: .compacted)
        let (first, second) = (try topic.partition(0), try topic.partition(1))
        try first.append("before")
        struct Failure: Error {}
        #expect(throws: Failure.self) {
            try store.transaction { transaction in
                try transaction.append("lost", to: first)
                throw Failure()
            }
        }
        let noKey = storeError {
            try store.transaction { transaction in
                try transaction.append("lost", to: first)
                try transaction.append("lost", to: table)
            }
        }
        #expect(noKey == .keyRequired(topic: "table"))
        let expected = storeError {
            try store.transaction { transaction in
                try transaction.append("lost", to: second)
                try transaction.append("lost", to: first, expectedEndOffset: 0)
            }
        }
        #expect(expected == .unexpectedEndOffset(expected: 0, actual: 1))
        let onlyRead = storeError {
            try store.transaction { transaction in
                try transaction.append("lost", to: second)
                try transaction.append([NewRecord](), to: first, expectedEndOffset: 0)
            }
        }
        #expect(onlyRead == .unexpectedEndOffset(expected: 0, actual: 1))
        let cursor = try store.cursor(named: "c")
        let far = LogRecord(
            partition: 0, offset: 7, timestamp: 0, key: nil, value: nil, headers: [])
        let outside = storeError {
            try store.transaction { transaction in
                try transaction.append("lost", to: second)
                try transaction.commit(cursor, after: [far], in: topic)
            }
        }
        #expect(outside == .offsetOutOfRange(requested: 8, start: 0, end: 1))
        #expect(try topic.values == ["before"])
        #expect(try second.endOffset == 0, "nothing was written")
        try store.transaction { try $0.append("kept", to: first, expectedEndOffset: 1) }
        #expect(try topic.values == ["before", "kept"])
    }

    @Test("a full disk refuses a transaction at any of its writes, and none of it is there")
    func fullDisk() throws {
        let store = try open()
        let topic = try store.createTopic("t", partitions: 3)
        let records = (0..<3).map { NewRecord("\($0)", key: RecordBytes("key-\($0)-of-3")) }
        try store.transaction {
            for partition in topic.partitions { try $0.append(records, to: partition) }
        }
        var refusals = 0
        for room in stride(from: 0, to: 1600, by: 40) {
            let before = try topic.values.count
            scene.faults.plan.withLock { $0.room = room }
            let isCommitted: Bool
            do {
                try store.transaction {
                    for partition in topic.partitions { try $0.append(records, to: partition) }
                }
                isCommitted = true
            } catch LogStoreError.storageFull {
                isCommitted = false
                refusals += 1
            }
            scene.faults.plan.withLock { $0.room = nil }
            // Whoever writes next writes the markers that are owed.
            try topic.partition(0).append("plain")
            // With the next sync the disk must have room for what was aborted before it, too.
            for partition in topic.partitions { try partition.append("plain", durability: .synced) }
            #expect(
                try topic.values.count == before + 4 + (isCommitted ? 9 : 0), "room for \(room)")
        }
        #expect(refusals > 10 && refusals < 40)
        let values = try topic.values
        try store.close()
        verifySound(scene.path)
        #expect(try open().topic("t").values == values)
    }

    @Test("who appends to a partition of a transaction waits for its end, and others do not")
    func others() throws {
        let store = try open()
        let topic = try store.createTopic("t", partitions: 2)
        let (first, second) = (try topic.partition(0), try topic.partition(1))
        try store.transaction { try $0.append("1", to: first) }
        let gate = SyncGate()
        scene.faults.plan.withLock { $0.gate = gate }
        let group = DispatchGroup()
        DispatchQueue.global().async(group: group) {
            _ = try? store.transaction { try $0.append("2", to: first) }
        }
        gate.waitUntilReached()
        #expect(try topic.values == ["1"], "what is not on disk yet is not read")
        let latest = try first.offset(of: .latest)
        try second.append("other", durability: .pageCache)
        #expect(try second.endOffset == 1)
        DispatchQueue.global().async(group: group) { _ = try? first.append("3") }
        gate.open()
        group.wait()
        #expect(try first.read(from: .earliest).map(\.value) == ["1", "2", "3"])
        #expect(try first.read(from: .offset(latest)).map(\.value) == ["2", "3"])
    }

    @Test("transactions that come while one is being synced share the next sync")
    func sharedSync() async throws {
        let store = try open()
        let topic = try await store.createTopic("t", partitions: 4)
        try await store.transaction { try $0.append("0", to: topic.partition(0)) }
        let before = scene.faults.syncs.load(ordering: .relaxed)
        let gate = SyncGate()
        scene.faults.plan.withLock { $0.gate = gate }
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            func add(_ number: Int) {
                tasks.addTask {
                    try await store.transaction {
                        try $0.append("\(number)", to: topic.partition(number % 4))
                    }
                }
            }
            add(0)
            await onThread { gate.waitUntilReached() }
            for number in 1..<40 { add(number) }
            await onThread {
                #expect(throws: Never.self) {
                    try eventually { store.committer.waitingCount == 39 }
                }
                gate.open()
            }
            try await tasks.waitForAll()
        }
        #expect(try topic.values.count == 41)
        let syncs = scene.faults.syncs.load(ordering: .relaxed) - before
        // Two groups, of five files at most each; a few more where a thread comes late.
        #expect(syncs <= 20, "\(syncs) syncs for 40 transactions")
    }

    @Test("a partition that only has to end where it is expected to does so until the commit")
    func expectedEndIsHeld() async throws {
        let store = try open()
        let topic = try await store.createTopic("t", partitions: 2)
        let (closing, bids) = (try topic.partition(0), try topic.partition(1))
        let (log, gate, now) = (closing.core.log, SyncGate(), scene.now)
        scene.faults.plan.withLock { $0.gate = gate }
        async let bid: Void = store.transaction { transaction in
            try transaction.append([NewRecord](), to: closing, expectedEndOffset: 0)
            try transaction.append("bid", to: bids)
        }
        await onThread {
            gate.waitUntilReached()
            #expect(throws: LogError.self) {
                try log.append(
                    batch(["x"]), leaderEpoch: .zero, now: now, yieldingTo: .embeddedStore)
            }
            gate.open()
        }
        try await bid
        #expect(try await closing.append("closed").offsets == 0..<1)
    }

    @Test("no reader ever sees a part: what goes from one account to another is never missing")
    func isolation() async throws {
        let store = try open()
        let accounts = try await store.createTopic("accounts", partitions: 4)
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for worker in 0..<4 {
                tasks.addTask {
                    for number in 1...50 {
                        try await store.transaction { transaction in
                            let (from, to) = ((worker + number) % 4, (worker + 2 * number + 1) % 4)
                            try transaction.append("-\(number)", to: accounts.partition(from))
                            try transaction.append("\(number)", to: accounts.partition(to))
                        }
                    }
                }
            }
            tasks.addTask {
                var (count, sum) = (0, 0)
                while count < 400, sum == 0 {
                    (count, sum) = (0, 0)
                    for try await record in accounts.records() {
                        count += 1
                        sum += record.value?.string.flatMap { Int($0) } ?? 0
                    }
                }
                #expect(sum == 0)
            }
            try await tasks.waitForAll()
        }
        #expect(try accounts.values.count == 400)
    }

    @Test("a loop that writes and moves its cursor in one transaction handles each record once")
    func exactlyOnce() async throws {
        for start in 0..<4 {
            let store = try open()
            let input = try await store.openTopic("input", partitions: 2)
            let output = try await store.openTopic("output", partitions: 3)
            if start == 0 {
                let keys = (0..<40).map { RecordBytes("\($0)") }
                try await input.append(keys.map { NewRecord($0, key: $0) })
            }
            let work = input.records(try store.cursor(named: "work"))
            var count = 0
            for try await record in work {
                try await store.transaction { transaction in
                    try transaction.append(record.value, key: record.key, to: output)
                    try transaction.commit(work)
                }
                count += 1
                // As by a crash, in the middle.
                if count == 13 { break }
            }
            #expect(try output.values.count == min(13 * (start + 1), 40))
        }
        let store = try open()
        let (input, output) = (try await store.topic("input"), try await store.topic("output"))
        let values = try output.values
        #expect(Set(values).count == 40 && values.count == 40)
        #expect(try await store.cursor(named: "work").lag(in: input) == 0)
    }

    @Test("the end of a transaction is no record that a cursor still has to come to")
    func lag() throws {
        let store = try open()
        let topic = try store.createTopic("t")
        try store.transaction {
            try $0.append([NewRecord("a"), NewRecord("b")], to: topic.partition(0))
        }
        let cursor = try store.cursor(named: "c")
        #expect(try cursor.lag(in: topic) == 3)
        try cursor.commit(after: topic.partition(0).read(from: .earliest), in: topic)
        #expect(try cursor.lag(in: topic) == 0)
    }

    @Test("a topic can be deleted while a transaction writes to it: then nothing of that is there")
    func deletedTopic() throws {
        let store = try open()
        let (kept, gone) = (try store.createTopic("kept"), try store.createTopic("gone"))
        let error = storeError {
            try store.transaction {
                try $0.append("x", to: kept)
                try $0.append("x", to: gone)
                try store.deleteTopic("gone")
            }
        }
        #expect(error == .unknownTopic("gone"))
        #expect(try kept.values == [])
        try kept.append("y")
        #expect(try kept.values == ["y"])
    }
}
