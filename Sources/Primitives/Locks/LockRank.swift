/// The lock order, outermost first. A thread holds at most one lock of each rank.
public enum LockRank: UInt8, Comparable, Sendable {
    /// Orders whole operations on many partitions, such as applying metadata.
    case control
    /// A table whose entries are created, changed or removed while it is locked.
    case registry
    /// One replica's role, high watermark and waiters.
    case partition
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
    /// No other lock is taken while this one is held.
    case leaf

    @inlinable public static func < (left: Self, right: Self) -> Bool {
        left.rawValue < right.rawValue
    }
}
