package import ApusPrimitives

/// Tells `OldPages` about reads that may come from the disk.
extension Log {
    /// Call this just before reading a region that `read` has returned, if nothing is sent from it unchecked. Blocks.
    package func noteScan(of region: FileRegion) {
        context.pageCache?.oldPages.noteScan(
            of: region.position..<region.position + region.count, in: region.file, willFree: nil)
    }

    /// The same for a check, after which the log may trust the range.
    func noteScan(of range: Range<Int>, in part: SegmentPart) {
        let offset = part.target
        context.pageCache?.oldPages.noteScan(of: range, in: part.file) { [weak self] end in
            // A log that has been closed since trusts nothing, and is not opened for this.
            self?.state.withLock { state in
                guard let index = state.contents?.segmentIndex(for: offset) else { return }
                state.contents?.segments[index].trusted.forget(0..<end)
            }
        }
    }
}
