import ApusPrimitives
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Appending if a key is unchanged")
struct KeyConditionTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    private func topic(isIndexed: Bool = true) throws -> Topic {
        var settings = TopicSettings.keyed(segmentBytes: 16_384)
        settings.indexesKeys = isIndexed
        return try LogStore.open(scene.path, world: scene.world).createTopic(
            "t", settings: settings)
    }

    @Test("only a record of that key makes it fail", arguments: [true, false])
    func condition(isIndexed: Bool) throws {
        let topic = try topic(isIndexed: isIndexed)
        try topic.append("opened", ifUnchanged: KeyVersion(key: "ann"))
        let version = try topic.history(forKey: "ann").version
        try topic.append("other", key: "bob")
        try topic.partition(0).appendUncommitted(NewRecord("aborted", key: "ann"))
        let appended = try topic.append(
            [NewRecord("a"), NewRecord("b", key: "ann")], ifUnchanged: version)
        let conflict = LogStoreError.unexpectedEndOffset(expected: 1, actual: 6)
        #expect(appended.offsets == 4..<6)
        #expect(storeError { try topic.append("late", ifUnchanged: version) } == conflict)
        #expect(storeError { try topic.append([NewRecord](), ifUnchanged: version) } == conflict)
        #expect(
            storeError {
                try topic.store.transaction {
                    try $0.append("late", to: topic, ifUnchanged: version)
                }
            } == conflict)
        #expect(try topic.history(forKey: "ann").records.map(\.value) == ["opened", "a", "b"])
    }

    @Test("a record of another key is refused")
    func otherKey() throws {
        let topic = try topic()
        let error = storeError {
            try topic.append([NewRecord("x", key: "bob")], ifUnchanged: KeyVersion(key: "ann"))
        }
        guard case .invalidSettings = error else {
            Issue.record("\(String(describing: error))")
            return
        }
        #expect(try topic.values.isEmpty)
    }

    @Test("a transaction that nobody ends is an error, since it hides records")
    func openTransaction() throws {
        let topic = try topic()
        try topic.partition(0).appendUncommitted(NewRecord("open", key: "ann"), isAborted: false)
        let error = storeError { try topic.append("x", ifUnchanged: KeyVersion(key: "ann")) }
        #expect(error?.description.contains("left open at offset 0") == true)
    }

    @Test("of two transactions in one group that rest on one key, the second fails")
    func oneGroup() throws {
        let topic = try topic()
        let store = topic.store
        try store.transaction { try $0.append("first", to: topic) }
        func pending(_ key: RecordBytes, isConditional: Bool) throws -> PendingTransaction {
            var transaction = Transaction(store)
            if isConditional {
                try transaction.append("conditional", to: topic, ifUnchanged: KeyVersion(key: key))
            } else {
                try transaction.append("plain", key: key, to: topic)
            }
            return try transaction.prepare()
        }
        let all = [
            try pending("ann", isConditional: false), try pending("bob", isConditional: true),
            try pending("ann", isConditional: true), try pending("bob", isConditional: true),
        ]
        for transaction in all { store.committer.submit(transaction) }
        let succeeded = all.map {
            (try? store.committer.finish($0)) != nil
        }
        #expect(succeeded == [true, true, false, false])
        let offsets = try topic.partition(0).allRecords.map(\.offset)
        #expect(offsets == [0, 2, 3], "different keys share one commit and one marker")
    }

    /// Appends the number of the key's records so far. Returns how often it had to try again.
    private static func count(
        _ key: RecordBytes, in topic: Topic, inTransaction: Bool
    ) async throws -> Int {
        var retries = 0
        while true {
            let history = try await topic.history(forKey: key)
            let value: RecordBytes = "\(history.records.count)"
            do {
                if inTransaction {
                    try await topic.store.transaction {
                        try $0.append(value, to: topic, ifUnchanged: history.version)
                    }
                } else {
                    try await topic.append(value, ifUnchanged: history.version)
                }
                return retries
            } catch LogStoreError.unexpectedEndOffset {
                retries += 1
            }
        }
    }

    /// Eight tasks, half of them in transactions, beside plain appends. Returns their retries.
    private func run(
        _ topic: Topic, commands: Int, key: @escaping @Sendable (Int) -> RecordBytes
    ) async throws -> Int {
        try await withThrowingTaskGroup(of: Int.self) { tasks in
            for task in 0..<8 {
                tasks.addTask {
                    var retries = 0
                    for _ in 0..<commands {
                        retries += try await Self.count(
                            key(task), in: topic, inTransaction: task < 4)
                        try await topic.append("noise", key: "nobody")
                    }
                    return retries
                }
            }
            return try await tasks.reduce(0, +)
        }
    }

    @Test("8 tasks on different keys of one partition never retry", arguments: [true, false])
    func differentKeys(isIndexed: Bool) async throws {
        let topic = try topic(isIndexed: isIndexed)
        #expect(try await run(topic, commands: 40) { "key-\($0)" } == 0)
        for task in 0..<8 {
            let values = try await topic.history(forKey: "key-\(task)").records.map(\.value)
            #expect(values == (0..<40).map { "\($0)" })
        }
    }

    @Test("8 tasks on one key lose no update")
    func sameKey() async throws {
        let topic = try topic()
        _ = try await run(topic, commands: 10) { _ in "ann" }
        let values = try await topic.history(forKey: "ann").records.map(\.value)
        #expect(values == (0..<80).map { "\($0)" })
    }
}
