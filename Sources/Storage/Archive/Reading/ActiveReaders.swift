internal import ApusPrimitives
internal import ApusRecordFormat

/// Counts the readers that are going through archives, so that they can share the cache.
///
/// Reads are anonymous. One that begins within the offsets of an earlier one, or right after them, counts as the
/// same reader. A reader is forgotten at the archive's end, or when it has been idle for 30 seconds.
///
/// Callable from any thread. Bound: 16 readers of each partition.
final class ActiveReaders: Sendable {
    private struct Key: Hashable {
        let archive: UUID128
        let partition: PartitionIndex
    }

    private struct Reader {
        /// From the start of its last read to the offset after it.
        let offsets: ClosedRange<Offset>
        let lastRead: MonotonicTime
    }

    private struct State {
        /// The one that has read last is at the end.
        var readers: [Key: [Reader]] = [:]
        var count = 0
        var nextExpiry: MonotonicTime?
    }

    private static let idleMilliseconds: Int64 = 30_000
    private static let partitionLimit = 16

    private let state = Guarded(State())
    private let clock: any Clock

    init(clock: any Clock) { self.clock = clock }

    var count: Int { state.withLock { $0.count } }

    /// - Parameter end: the offset after the records that the reader has received; nil before it has any.
    func note(from offset: Offset, upTo end: Offset?, in archive: PartitionArchive) {
        let key = Key(archive: archive.head.archive, partition: archive.partition)
        let now = clock.monotonic()
        state.withLock { state in
            if state.nextExpiry ?? now <= now { Self.expire(at: now, &state) }
            var readers = state.readers.removeValue(forKey: key) ?? []
            state.count -= readers.count
            let known = readers.filter { $0.offsets.contains(offset) }.map(\.offsets.upperBound)
            readers.removeAll { $0.offsets.contains(offset) }
            let last = max(end ?? known.max() ?? offset, offset)
            if last < archive.head.end {
                readers.append(Reader(offsets: offset...last, lastRead: now))
            }
            if readers.count > Self.partitionLimit { readers.removeFirst() }
            state.count += readers.count
            if !readers.isEmpty { state.readers[key] = readers }
        }
    }

    private static func expire(at now: MonotonicTime, _ state: inout State) {
        state.readers = state.readers.compactMapValues { readers in
            let active = readers.filter { now.milliseconds(since: $0.lastRead) < idleMilliseconds }
            return active.isEmpty ? nil : active
        }
        state.count = state.readers.reduce(0) { $0 + $1.value.count }
        state.nextExpiry = now.adding(milliseconds: 1000)
    }
}
