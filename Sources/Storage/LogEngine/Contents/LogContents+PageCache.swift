internal import ApusPrimitives

/// What a log knows about the need for its pages.
struct PageDemand: Sendable {
    /// A consumer may pause for as long as Kafka's default `max.poll.interval.ms`.
    fileprivate static let readerMilliseconds: Int64 = 300_000

    /// The last append copied a leader's batches.
    var isCopy = false
    /// Records have been read since the active segment last grew by a piece.
    fileprivate var wasRead = false
    /// Pages may be waiting to be freed.
    fileprivate var hasGivenUp = false
    /// Until then, the log counts as having readers.
    fileprivate var readUntil = MonotonicTime(nanoseconds: .min)
    /// The segments before this offset have been given up, or are left to the kernel. nil until the first piece.
    fileprivate var settledEnd: Offset?
}

/// Hands the finished parts of segments to `WriteBehind`, and decides which pages the log gives up.
///
/// A leader keeps all its pages, because it cannot know who will read. A follower keeps only its tail, unless
/// somebody reads from it. A compacted log is always read: by the cleaner, and by a coordinator that takes over.
extension LogContents {
    /// The active segment has grown from `start` bytes.
    mutating func writeBehind(grownFrom start: Int, _ configuration: LogConfiguration) {
        guard let piece = context.pageCache?.sizes.piece else { return }
        let size = segments[activeIndex].size
        // The page at the end is still being appended to.
        let finished = start - start % piece..<size - size % piece
        if !finished.isEmpty { writeBehind(finished, configuration) }
    }

    /// Writers wait for a sync of the log. That of the metadata log has rounds of its own.
    func noteSync() {
        guard partition.topic != PartitionDirectoryName.metadataTopic else { return }
        context.pageCache?.writeBehind.noteSync(at: context.world.clock.monotonic())
    }

    /// A reader has got records. Pages that it is about to check must not be freed afterwards.
    @inline(__always) mutating func noteReader() {
        demand.wasRead = true
        guard demand.hasGivenUp else { return }
        demand.hasGivenUp = false
        context.pageCache?.writeBehind.keepPages(in: directory)
    }

    /// The active segment is about to be rolled.
    mutating func writeRestBehind(_ configuration: LogConfiguration) {
        guard let piece = context.pageCache?.sizes.piece else { return }
        let size = segments[activeIndex].size
        writeBehind(size - size % piece..<size, configuration)
    }

    @inline(never)
    private mutating func writeBehind(_ finished: Range<Int>, _ configuration: LogConfiguration) {
        guard let cache = context.pageCache else { return }
        let now = context.world.clock.monotonic()
        if exchange(&demand.wasRead, with: false) {
            demand.readUntil = now.adding(milliseconds: PageDemand.readerMilliseconds)
        }
        let keepsAll =
            !demand.isCopy || now < demand.readUntil || configuration.cleanup.contains(.compact)
        let activeBase = segments[activeIndex].baseOffset
        // A truncation may have removed the segments from there on.
        demand.settledEnd = keepsAll ? activeBase : min(demand.settledEnd ?? activeBase, activeBase)
        if keepsAll {
            let path = segments[activeIndex].path(.log)
            return cache.writeBehind.add(finished, of: path, unneededEnd: 0, context)
        }
        giveUpPages(beforeLast: cache.sizes.tail, finished, cache.writeBehind)
    }

    private mutating func giveUpPages(
        beforeLast tail: Int, _ finished: Range<Int>, _ writeBehind: WriteBehind
    ) {
        demand.hasGivenUp = true
        var kept = tail
        let first = demand.settledEnd.flatMap(segmentIndex(for:)) ?? 0
        var settledEnd: Offset?
        for index in (first...activeIndex).reversed() {
            let size = segments[index].size
            let unneededEnd = max(size - kept, 0)
            if kept == 0, settledEnd == nil { settledEnd = end(ofSegment: index) }
            kept = max(kept - size, 0)
            if unneededEnd == 0, index < activeIndex { continue }
            // Bytes that come from the disk again have to be checked before they are sent.
            segments[index].trusted.forget(0..<unneededEnd)
            writeBehind.add(
                index == activeIndex ? finished : 0..<0, of: segments[index].path(.log),
                unneededEnd: unneededEnd, context)
        }
        if let settledEnd { demand.settledEnd = settledEnd }
    }
}
