/// What happens to a cluster in which all else is well. A run has one incident, after its random faults.
package enum ClusterIncident: CaseIterable, Sendable {
    // One node is broken, and the others must go on.
    case kill, powerLoss, stop, pause
    /// The node reaches no other, or is reached by none, or both.
    case isolation
    case fullDisk, failedDisk, hangingDisk
    /// The node's clock jumps 30 days ahead, in a cluster that keeps records for a week.
    case wrongClock

    // An operator recovers, and the cluster must become healthy.
    /// A node dies, and returns with an old copy of its disk.
    case restore
    /// All nodes lose power. One returns with an old copy of its disk, and starts last.
    case restoreAfterBlackout
    /// All nodes go down, and return at new addresses.
    case relocation
    /// One node stops. The others go on, then stop too, and lose the topic's files. That is a known loss.
    case lostReplicas

    /// All nodes lose power, and one stays down. The topic is synced, so writes and groups must go on.
    case lastingBlackout

    /// Whether the node is started again while it is still broken.
    var restartsNode: Bool { [.fullDisk, .failedDisk, .hangingDisk, .wrongClock].contains(self) }

    /// Milliseconds within which every partition acknowledges again while the node is broken.
    var longestPause: Int64 { self == .fullDisk || self == .failedDisk ? 2000 : 15_000 }
}
