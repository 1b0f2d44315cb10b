import ApusTestSupport
import LogCore
import Synchronization
import Testing

@Suite("Knowing that a follower has caught up", .timeLimit(.minutes(5))) struct CaughtUpTests {
    enum Follower: CaseIterable { case records, chunks, cursor, readOnly }

    private struct Stop: Error {}

    private final class Seen: Sendable {
        private let list = Mutex<[String]>([])
        var all: [String] { list.withLock { $0 } }
        func add(_ text: String) { list.withLock { $0.append(text) } }
    }

    private let directory: TemporaryDirectory
    private let store: LogStore
    private let topic: Topic

    init() async throws {
        directory = try TemporaryDirectory()
        store = try await LogStore.open(directory.path + "/store")
        topic = try await store.createTopic("feed", partitions: 3)
    }

    /// Follows from the earliest record until `take` returns false.
    private func follow(
        with follower: Follower, caughtUp: @escaping @Sendable () async throws -> Void,
        _ take: (LogRecord) async throws -> Bool
    ) async throws {
        func loop(_ records: some AsyncSequence<LogRecord, any Error>) async throws {
            for try await record in records where try await !take(record) { return }
        }
        switch follower {
        case .records: try await loop(topic.follow(from: .earliest).onCaughtUp(caughtUp))
        case .cursor: try await loop(topic.follow(store.cursor(named: "c")).onCaughtUp(caughtUp))
        case .readOnly:
            let other = try await ReadOnlyStore.open(directory.path + "/store").topic("feed")
            try await loop(other.follow(from: .earliest).onCaughtUp(caughtUp))
        case .chunks:
            for try await chunk in topic.follow(from: .earliest).onCaughtUp(caughtUp).chunks {
                for record in chunk where try await !take(record) { return }
            }
        }
    }

    @Test(
        "the action comes once, between a transaction and what is appended during the loop",
        arguments: Follower.allCases)
    func afterTransaction(follower: Follower) async throws {
        let partitions = topic.partitions
        try await store.transaction { transaction in
            for partition in partitions.prefix(2) { try transaction.append("old", to: partition) }
        }
        let seen = Seen()
        try await follow(with: follower) {
            seen.add("caught up")
        } _: { record in
            seen.add(record.value?.string ?? "")
            if seen.all.count == 1 {
                for partition in partitions { try await partition.append("new") }
            }
            return seen.all.count < 6
        }
        #expect(seen.all == ["old", "old", "caught up", "new", "new", "new"])
    }

    @Test(
        "a topic without records calls it at once, and its error ends the loop",
        arguments: Follower.allCases)
    func withoutRecords(follower: Follower) async throws {
        let partition = try topic.partition(0)
        try await partition.append("deleted")
        try await partition.deleteRecords(before: 1)
        await #expect(throws: Stop.self) {
            try await follow(with: follower, caughtUp: { throw Stop() }, { _ in false })
        }
    }

    @Test("a stream that stops at the end calls it there")
    func atEnd() async throws {
        try await topic.append("old")
        let seen = Seen()
        for try await _ in topic.records().onCaughtUp({ seen.add("caught up") }) {
            seen.add("record")
            try await topic.append("new")
        }
        #expect(seen.all == ["record", "caught up"])
    }
}
