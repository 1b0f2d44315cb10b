import ApusPrimitives
import ApusTestSupport
import Dispatch
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("What works beside what in a store")
struct EmbeddedThreadTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    @Test("calls that wait for the disk hold up neither one another nor Swift's own tasks")
    func blockedCalls() async throws {
        let width = 32
        let disk = DiskQueue(width: width)
        let gate = Gate()
        let calls = (0..<width).map { _ in
            Task { try await disk.run { gate.pass() } }
        }
        try await eventually { gate.waiting == width }
        for _ in calls { gate.open() }
        for call in calls { try await call.value }
    }

    @Test("a table that is always due for compaction does not keep housekeeping from returning")
    func hotTable() throws {
        var options = LogStore.Options()
        options.housekeepingInterval = nil
        let store = try LogStore.open(directory.path + "/store", options: options)
        let table = try HotTable(in: store)
        try store.runHousekeeping()
        #expect(!table.hasGivenUp, "housekeeping went on for as long as somebody wrote")
        table.stop()
        try store.close()
    }

    @Test(
        "housekeeping runs by itself, and one busy table does not hold up other topics' retention")
    func retention() async throws {
        var options = LogStore.Options()
        options.housekeepingInterval = .milliseconds(5)
        let store = try await LogStore.open(directory.path + "/store", options: options)
        var settings = TopicSettings()
        settings.segmentBytes = 4096
        settings.retentionBytes = 10_000
        let topic = try await store.createTopic("bounded", settings: settings)
        let table = try HotTable(in: store)
        let value = RecordBytes([UInt8](repeating: 1, count: 1000))
        for round in 1...3 {
            for _ in 0..<40 { try await topic.append(value) }
            try await eventually { try topic.partition(0).startOffset >= round * 40 - 20 }
        }
        table.stop()
        try await store.close()
    }
}

/// Blocks threads until it is opened for each.
private final class Gate: Sendable {
    private let semaphore = DispatchSemaphore(value: 0)
    private let count = Atomic<Int>(0)

    /// Threads that have come to the gate.
    var waiting: Int { count.load(ordering: .acquiring) }

    func pass() {
        count.add(1, ordering: .releasing)
        semaphore.wait()
    }

    func open() { semaphore.signal() }
}

/// Somebody writes to a compacted topic without a pause, until the `HangDeadline` at most.
private final class HotTable: Sendable {
    private let isStopped = Atomic<Bool>(false)
    private let hasEnded = Atomic<Bool>(false)
    private let end = DispatchSemaphore(value: 0)

    /// Whether it wrote until its time was up.
    var hasGivenUp: Bool { hasEnded.load(ordering: .acquiring) }

    init(in store: LogStore) throws {
        var settings = TopicSettings.compacted
        settings.segmentBytes = 32 << 10
        settings.compaction.dirtyRatio = 0.01
        let topic = try store.createTopic("hot", settings: settings)
        let records = (0..<20).map { number in
            NewRecord(RecordBytes([UInt8](repeating: 1, count: 100)), key: RecordBytes("\(number)"))
        }
        for _ in 0..<60 { try topic.append(records) }
        let deadline = ContinuousClock.now + .seconds(HangDeadline.seconds)
        DispatchQueue(label: "hot table").async { [self] in
            while !isStopped.load(ordering: .acquiring), ContinuousClock.now < deadline {
                _ = try? topic.append(records)
            }
            hasEnded.store(true, ordering: .releasing)
            end.signal()
        }
    }

    func stop() {
        isStopped.store(true, ordering: .releasing)
        end.wait()
    }
}
