/// The amounts in which a log directory manages its page cache. Simulations make them tiny.
package struct PageCacheSizes: Sendable {
    package static let standard = PageCacheSizes(step: 8 << 20)

    /// Write-back starts when so many bytes wait in the whole directory, and no more are on their way to
    /// the disk at a time.
    let step: Int
    /// A segment joins the write-back each time it has grown by this much.
    let piece: Int
    /// During a burst that nobody syncs, write-back waits until so many bytes have gathered.
    let burst: Int

    /// - Parameter unwritten: the most memory that a burst may fill before write-back starts.
    package init(step: Int, unwritten: Int = .max) {
        self.step = max(step, 8)
        piece = self.step / 8
        burst = min(64 * self.step, unwritten)
    }

    /// The end of its log that a follower keeps, for the readers that come if it becomes the leader.
    var tail: Int { 4 * step }
    /// The largest unit in which the kernel caches a file. It frees only whole units.
    var largestPage: Int { step / 4 }
    /// A read of no more than this is a lookup, and its pages are left to the kernel.
    var shortestScan: Int { step / 256 }
}
