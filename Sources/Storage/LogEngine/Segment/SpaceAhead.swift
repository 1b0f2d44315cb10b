internal import ApusPrimitives
internal import Synchronization

/// Disk blocks reserved ahead of a segment that grows fast. Writes to them cost the kernel less.
///
/// States: *watching* the growth; *holding* a share of the directory's allowance; *released*.
/// Inputs: the segment has grown by a step; the release.
/// Effect: if a step follows the last one quickly, a background thread reserves blocks. That never
/// changes the file's size.
///
/// Bound: the shares of one directory are at most 1 % of its free space.
final class SpaceAhead: Sendable {
    /// Bytes of growth between two reservations.
    static let step = 8 << 20
    /// Bytes that are reserved beyond the segment's end.
    static let share = 2 * step
    /// Nothing is reserved if a step takes longer than this.
    private static let stepMilliseconds: Int64 = 5000

    private enum State { case watching, holding, released }

    private let file: any File
    private let context: DirectoryContext
    /// Held while blocks are reserved. A write to the file would wait as long, in the kernel.
    private let state = Guarded(State.watching, rank: .branch)
    private let lastStep: Guarded<MonotonicTime>

    /// For a segment that has just grown by a step.
    init(_ file: any File, _ context: DirectoryContext) {
        self.file = file
        self.context = context
        lastStep = Guarded(context.world.clock.monotonic())
    }

    /// The file system frees the blocks of a deleted segment with its file.
    deinit { _ = returnShare() }

    /// Whether the next step is overdue.
    var isStalled: Bool {
        let last = lastStep.withLock { $0 }
        return context.world.clock.monotonic().milliseconds(since: last) > Self.stepMilliseconds
    }

    /// The segment has grown by another step, to `size`. It will not grow beyond `limit`.
    func stepped(to size: Int, limit: Int) {
        defer { lastStep.withLock { $0 = context.world.clock.monotonic() } }
        if isStalled || size >= limit { return }
        _ = context.world.background.submit(to: .maintenance) { [weak self] in
            self?.reserve(size..<min(size + Self.share, limit))
        }
    }

    /// Frees the blocks, and stops reserving. The segment must not be written meanwhile.
    func release() {
        if returnShare() { file.releaseReserved() }
    }

    private func reserve(_ range: Range<Int>) {
        guard let free = try? context.files.capacity(context.path).free else { return }
        state.withLock { state in
            if state == .released { return }
            let more = state == .watching ? Self.share : 0
            if context.reservedBytes.add(more, ordering: .relaxed).newValue > free / 100 {
                context.reservedBytes.subtract(more, ordering: .relaxed)
                return
            }
            state = .holding
            file.reserve(range)
        }
    }

    /// Returns whether it held a share.
    private func returnShare() -> Bool {
        guard state.withLock({ exchange(&$0, with: .released) }) == .holding else { return false }
        context.reservedBytes.subtract(Self.share, ordering: .relaxed)
        return true
    }
}
