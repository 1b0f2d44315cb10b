package import ApusPrimitives

/// A repair that waits for free space.
package struct RoomShortage: Sendable, Equatable {
    package let partition: TopicPartition
    /// How many more bytes have to be free.
    package let byteCount: Int
}

/// Decides whether a disk has room for a copy that a repair makes. It does no I/O.
///
/// A repair never takes the last twentieth of a disk, or its last GiB if that is less, because a full disk takes
/// all its replicas out of sync. Room that was promised to a log which is being copied again counts as used.
///
/// Inputs: requests for room, promises, and the sizes of the logs that have one. A promise ends when its log has
/// reached the size, or has stopped growing. A shortage is forgotten when nobody asks again.
package struct RepairRoom: Sendable {
    private struct Promise {
        let byteCount: Int
        var size = 0
        var lastGrowth: MonotonicTime
    }

    /// How long a shortage or an idle promise counts, in milliseconds.
    private static let memory: Int64 = 30_000

    private var promises: [TopicPartition: Promise] = [:]
    private var waiting: [TopicPartition: (byteCount: Int, time: MonotonicTime)] = [:]

    package init() {}

    /// The logs whose sizes `note` needs before a request.
    package var promised: [TopicPartition] { promises.keys.sorted() }

    package mutating func promise(_ byteCount: Int, to id: TopicPartition, at now: MonotonicTime) {
        promises[id] = Promise(byteCount: byteCount, lastGrowth: now)
    }

    /// - Parameter size: nil if the log is gone.
    package mutating func note(size: Int?, of id: TopicPartition, at now: MonotonicTime) {
        guard var promise = promises.removeValue(forKey: id), let size, size < promise.byteCount
        else { return }
        if size > promise.size { promise.lastGrowth = now }
        promise.size = size
        if now.milliseconds(since: promise.lastGrowth) < Self.memory { promises[id] = promise }
    }

    /// Returns whether the log's repair may write so many bytes now.
    package mutating func request(
        _ byteCount: Int, for id: TopicPartition, on disk: (total: Int, free: Int),
        at now: MonotonicTime
    ) -> Bool {
        let promised = promises.values.reduce(0) { $0 + $1.byteCount - $1.size }
        let lacking = byteCount + promised + min(disk.total / 20, 1 << 30) - disk.free
        waiting = waiting.filter { now.milliseconds(since: $0.value.time) < Self.memory }
        waiting[id] = lacking > 0 ? (lacking, now) : nil
        return lacking <= 0
    }

    /// In the order of their partitions.
    package func shortages(at now: MonotonicTime) -> [RoomShortage] {
        waiting.filter { now.milliseconds(since: $0.value.time) < Self.memory }
            .map { RoomShortage(partition: $0.key, byteCount: $0.value.byteCount) }
            .sorted { $0.partition < $1.partition }
    }
}

extension DirectoryContext {
    /// nil if the directory cannot be listed. Blocks.
    func sizeOfFiles(in directory: String) -> Int? {
        (try? world.files.list(directory))?.reduce(0) { sum, name in
            sum + ((try? world.files.attributes(directory + "/" + name))?.size ?? 0)
        }
    }
}
