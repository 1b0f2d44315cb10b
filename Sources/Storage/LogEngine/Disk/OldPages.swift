internal import ApusPrimitives

/// The pages that readers of old data have brought into the cache. When there are too many it frees the
/// oldest, so that a long scan reuses its own pages and does not evict the ends of the logs.
///
/// States of a range that was read from the disk: *open*, while it may still be sent; *passed*, once a reader
/// has gone on from it, or after 30 seconds; freed.
/// Input: a scan of a range. Effect: the scanning thread frees passed ranges beyond `roomForOldPages`.
///
/// Any thread that may block can call it, but not under a log's lock. Bound: 16,384 ranges in each state;
/// further ones are left to the kernel.
final class OldPages: Sendable {
    /// Called with a position before the pages below it are freed.
    typealias Notice = @Sendable (Int) -> Void

    private struct Scan: Sendable {
        let path: String
        var range: Range<Int>
        /// The page before this position was not cached when the reader came near it.
        let uncachedEnd: Int
        let time: MonotonicTime
        let willFree: Notice?

        /// A read may end inside a batch, and the next one then begins with that batch.
        func continues(at start: Int) -> Bool {
            (range.lowerBound...range.upperBound).contains(start)
        }
    }
    private struct State: Sendable {
        var open: [String: [Scan]] = [:]
        var openCount = 0
        /// Oldest first.
        var passed = Queue<Scan>()
        /// The sum of all ranges.
        var byteCount = 0
        var nextExpiry = MonotonicTime(nanoseconds: .min)
    }

    private static let limit = 16_384
    private static let openMilliseconds: Int64 = 30_000
    /// More than one, so that a surplus shrinks, and few, so that no reader waits long.
    private static let freedAtOnce = 4

    private let sizes: PageCacheSizes
    private let world: World
    private let state = Guarded(State())

    init(_ sizes: PageCacheSizes, _ world: World) {
        self.sizes = sizes
        self.world = world
    }

    /// Call this just before `range` is read.
    func noteScan(of range: Range<Int>, in segment: any File, willFree: Notice?) {
        guard range.count > sizes.shortestScan,
            let file = ((segment as? WatchedFile)?.inner ?? segment) as? any CachedFile
        else { return }
        let room = file.roomForOldPages
        guard room < .max, let end = uncachedEnd(from: range, of: file) else { return }
        let scan = Scan(
            path: file.path, range: range, uncachedEnd: end, time: world.clock.monotonic(),
            willFree: willFree)
        let surplus = state.withLock { state in
            add(scan, &state)
            return takeSurplus(beyond: room, &state)
        }
        for scan in surplus {
            scan.willFree?(scan.range.upperBound)
            let start = scan.range.lowerBound - scan.range.lowerBound % sizes.largestPage
            let file = try? world.files.open(scan.path, .read)
            (file as? any CachedFile)?.dropPages(start..<scan.range.upperBound)
        }
    }

    /// How far the reader of this range gets its data from the disk; nil if it does not.
    ///
    /// The kernel reads ahead, so a reader of old data finds its range in the cache, but not the page a step further
    /// on. Near the end of the file, only its earlier reads can tell.
    private func uncachedEnd(from range: Range<Int>, of file: any CachedFile) -> Int? {
        guard let size = try? file.size(), range.upperBound <= size else { return nil }
        let ahead = min(range.upperBound + sizes.step, size)
        if file.isCached(ahead - 1..<ahead) == false { return ahead }
        let path = file.path
        let known = state.withLock { state in
            state.open[path]?.first { $0.continues(at: range.lowerBound) }?.uncachedEnd
        }
        if let known, known >= range.upperBound { return known }
        return file.isCached(range) == false ? range.upperBound : nil
    }

    private func add(_ scan: Scan, _ state: inout State) {
        let start = scan.range.lowerBound
        pass(in: scan.path, &state) { earlier in
            earlier.continues(at: start) ? earlier.range.lowerBound..<start : nil
        }
        if scan.time >= state.nextExpiry {
            state.nextExpiry = scan.time.adding(milliseconds: Self.openMilliseconds)
            for path in state.open.keys.sorted() {
                pass(in: path, &state) { earlier in
                    let age = scan.time.milliseconds(since: earlier.time)
                    return age >= Self.openMilliseconds ? earlier.range : nil
                }
            }
        }
        guard state.openCount < Self.limit else { return }
        state.open[scan.path, default: []].append(scan)
        state.openCount += 1
        state.byteCount += scan.range.count
    }

    /// - Parameter part: the part of an open range that has been passed; nil if it stays open.
    private func pass(in path: String, _ state: inout State, part: (Scan) -> Range<Int>?) {
        var kept: [Scan] = []
        for var scan in state.open.removeValue(forKey: path) ?? [] {
            guard let range = part(scan) else {
                kept.append(scan)
                continue
            }
            state.openCount -= 1
            state.byteCount -= scan.range.count - range.count
            scan.range = range
            if !range.isEmpty { appendPassed(scan, &state) }
        }
        if !kept.isEmpty { state.open[path] = kept }
    }

    private func appendPassed(_ scan: Scan, _ state: inout State) {
        let last = state.passed.count - 1
        if last >= 0, case let before = state.passed[last], before.path == scan.path,
            before.range.upperBound == scan.range.lowerBound, before.range.count < sizes.step
        {
            state.passed[last].range = before.range.lowerBound..<scan.range.upperBound
            return
        }
        state.passed.append(scan)
        if state.passed.count > Self.limit, let oldest = state.passed.popFirst() {
            state.byteCount -= oldest.range.count
        }
    }

    private func takeSurplus(beyond room: Int, _ state: inout State) -> [Scan] {
        var surplus: [Scan] = []
        while state.byteCount > room, surplus.count < Self.freedAtOnce,
            let oldest = state.passed.popFirst()
        {
            state.byteCount -= oldest.range.count
            surplus.append(oldest)
        }
        return surplus
    }
}
