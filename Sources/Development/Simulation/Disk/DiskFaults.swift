/// What goes wrong with a simulated disk, and when. Nothing, unless said.
package struct DiskFaults: Sendable {
    /// How a change fails. What cannot fail in such a way fails as `io`.
    package enum Failure: Sendable, Equatable {
        /// Nothing happens.
        case io
        /// Of a write the first bytes happen.
        case short(Int)
        /// There is no room for it; of a write the first bytes happen.
        case full(Int)
    }

    /// The power fails before the change with this number: it and all later calls fail, and
    /// change nothing.
    package var powerLoss: Int?
    /// By the number of the change.
    package var failures: [Int: Failure] = [:]
    /// Bytes that all files together may have.
    package var capacity: Int?
    /// The file system of this directory reports no free space, whatever is written.
    var directoryWithoutRoom: String?
    /// Every call fails with an I/O error.
    package var isFailed = false
    /// No file or directory can be opened.
    var isOutOfDescriptors = false
    /// Learns of every call, and stalls the caller while the disk hangs.
    var hang: DiskHang?
    /// Gets the path of each file that is about to be synced, outside the disk's lock. It may hold the caller.
    var willSync: (@Sendable (String) -> Void)?
    /// One read in so many fails.
    package var failingReads: Int?
    /// The same, of segments other than those of the metadata log.
    var failingSegmentReads: Int?
    /// One write in so many fails, some of it done.
    package var failingWrites: Int?
    /// One sync in so many fails. It is as with Linux: what was to be written counts as written.
    package var failingSyncs: Int?
    /// Each sync takes so many milliseconds.
    package var slowSyncs: ClosedRange<Int64>?

    package init() {}
}

/// What is wrong with the disk itself: each is a lie that a checker has to find out.
package struct DiskDefects: OptionSet, Sendable {
    package let rawValue: Int
    package init(rawValue: Int) { self.rawValue = rawValue }

    /// A sync of a file returns and does nothing.
    package static let fileSyncIsIgnored = DiskDefects(rawValue: 1)
    /// A sync of a directory returns and does nothing.
    package static let directorySyncIsIgnored = DiskDefects(rawValue: 2)
    /// A loss of power may take away the file that a rename replaces, and not put the new one there.
    package static let renameIsTwoSteps = DiskDefects(rawValue: 4)
    /// After a loss of power, until `endLies`, reads show what had been written instead of what
    /// arrived: whoever checks then checks nothing.
    package static let readsLieAfterLoss = DiskDefects(rawValue: 8)
    /// A sync of a segment of a topic that is not the brokers' own returns and does nothing.
    package static let segmentSyncIsIgnored = DiskDefects(rawValue: 16)
    /// As `readsLieAfterLoss`, of segments of topics that are not the brokers' own only.
    package static let segmentReadsLieAfterLoss = DiskDefects(rawValue: 32)
    /// A journal seems empty to whoever reads it, so nothing is replayed.
    package static let journalReadsEmpty = DiskDefects(rawValue: 64)
    /// The sync of a journal's next generation does nothing, so its entries are replayed across a truncation.
    package static let journalResetIsNotSynced = DiskDefects(rawValue: 128)
    /// A sync of a segment does nothing unless its descriptor has written. So a journal is reused before its
    /// segments are on disk.
    package static let journaledSegmentsAreNotSynced = DiskDefects(rawValue: 256)
}
