import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Synchronization
import Testing

@testable import ApusLogEngine

/// A log directory whose page cache is recorded. Its step is 8,000 bytes, and each batch is a piece of 1,000.
final class PageCacheScene {
    /// Write-back waits until the test runs it.
    final class HeldWriteBack: BackgroundWork {
        private let others = BackgroundThreads()
        private let jobs = Mutex<[@Sendable () -> Void]>([])
        let refuses = Atomic(false)

        func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            if lane != .writeBack { return others.submit(to: lane, job) }
            if refuses.load(ordering: .relaxed) { return false }
            jobs.withLock { $0.append(job) }
            return true
        }

        var count: Int { jobs.withLock { $0.count } }

        func run() { for job in jobs.withLock({ exchange(&$0, with: []) }) { job() } }
    }

    let lane = HeldWriteBack()
    private(set) var scene: Scene
    let directory: LogDirectory
    let log: Log
    var cache: RecordedPageCache { scene.faults.recordedCache }

    init(isManaged: Bool = true, _ change: (inout LogConfiguration) -> Void = { _ in }) throws {
        scene = try Scene(change)
        scene.background = lane
        directory = try LogDirectory.open(
            scene.path, world: scene.world, pageCache: isManaged ? PageCacheSizes(step: 8000) : nil)
        log = try directory.createLog(
            scene.partition, topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
    }

    func createLog(_ partition: Int32) throws -> Log {
        try directory.createLog(
            TopicPartition(topic: "t", partition: PartitionIndex(partition)), topicID: log.topicID,
            configuration: scene.configuration)
    }

    /// - Parameter keepsUp: the write-back runs after each batch.
    func append(_ count: Int, to other: Log? = nil, asFollower: Bool = false, keepsUp: Bool = true)
        throws
    {
        let log = other ?? log
        for _ in 0..<count {
            let bytes = try batch(
                [String(repeating: "x", count: 930)], timestamp: scene.now.rawValue)
            try #require(bytes.count == 1000)
            if asFollower {
                var copy = try RecordBatch(atFrontOf: bytes)
                copy.stamp(baseOffset: try log.logEndOffset, leaderEpoch: .zero)
                try log.appendAsFollower(copy.bytes)
            } else {
                try log.append(bytes, leaderEpoch: .zero, now: scene.now)
            }
            if keepsUp { lane.run() }
        }
    }

    func path(ofSegment base: Int64) -> String {
        scene.partitionPath + "/" + LogFileName.name(Offset(base), .log)
    }

    /// The end of what has been freed of a segment.
    func droppedEnd(ofSegment base: Int64 = 0) -> Int {
        cache.dropped.filter { $0.path == path(ofSegment: base) }.map(\.range.upperBound).max() ?? 0
    }
}
