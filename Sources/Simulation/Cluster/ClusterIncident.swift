/// What happens to a cluster in which all else is well. A run has one incident, after its random faults.
package enum ClusterIncident: CaseIterable, Sendable {
    // One node is broken, and the others must go on.
    case kill, powerLoss, stop, pause
    /// The node reaches no other, or is reached by none, or both.
    case isolation
    case fullDisk, failedDisk, hangingDisk

    // An operator recovers, and the cluster must become healthy.
    /// A node dies, and returns with an old copy of its disk.
    case restore
    /// All nodes lose power. One returns with an old copy of its disk, and starts last.
    case restoreAfterBlackout
    /// All nodes go down, and return at new addresses.
    case relocation

    var isOfDisk: Bool { self == .fullDisk || self == .failedDisk || self == .hangingDisk }

    /// Milliseconds within which every partition acknowledges again while the node is broken.
    var longestPause: Int64 { self == .fullDisk || self == .failedDisk ? 2000 : 15_000 }
}
