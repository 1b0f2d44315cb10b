/// The lock order, outermost first. A thread holds at most one lock of each rank.
public enum LockRank: UInt8, Comparable, Sendable {
    /// Orders whole operations on many partitions, such as applying metadata.
    case control
    /// A table whose entries are created, changed or removed while it is locked.
    case registry
    /// One replica's role, high watermark and waiters.
    case partition
    /// A pass of compaction over an embedded store.
    case compaction
    /// A pass of retention over an embedded store.
    case retention
    /// Creating, changing and deleting the topics of an embedded store.
    case topics
    /// A call to an embedded store that has several steps: a conditional append, or a table's refresh.
    case storeCall
    /// Committing the transactions of an embedded store.
    case transactions
    /// Rebuilding and merging the files of a key index.
    case keyMaintenance
    /// The contents of a key index.
    case keyIndex
    /// Writing the markers of an embedded store's transaction.
    case markers
    /// The cursor positions of an embedded store.
    case cursors
    /// Creating, renaming and deleting the logs of one directory.
    case logDirectory
    /// Truncating, deleting or replacing the segments of one log.
    case restructuring
    /// Writing one log's `leader-epoch-checkpoint`.
    case epochFile
    /// One checkpoint file of a log directory.
    case checkpoint
    /// The contents of one log.
    case log
    /// Any other state that takes leaf locks while it is locked.
    case branch
    /// No lock of the ranks above is taken while this one is held.
    case leaf
    /// The open files of a log directory. It comes last because a file may be freed under any lock.
    case filePool
    /// The descriptor of one of those files.
    case pooledFile

    @inlinable public static func < (left: Self, right: Self) -> Bool {
        left.rawValue < right.rawValue
    }
}
