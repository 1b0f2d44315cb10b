/// A reader's place among the followers of its partitions, for as long as it lives.
package final class AppendWatch: Sendable {
    private let signal = FollowSignal()
    let partitions: [PartitionCore]

    init(_ partitions: [PartitionCore]) {
        self.partitions = partitions
        for partition in partitions { partition.followers.add(signal) }
    }

    deinit {
        for partition in partitions { partition.followers.remove(signal) }
    }

    /// Returns when a partition has changed since the last return, or the task is cancelled.
    ///
    /// - Precondition: one task at a time waits.
    package func wait() async { await signal.wait() }
}
