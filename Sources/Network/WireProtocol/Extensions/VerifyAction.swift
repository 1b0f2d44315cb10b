/// What a VerifyArchive request does.
package enum VerifyAction: Int8, Sendable {
    /// Checks the partition's archive, and repairs what this replica can.
    case verify
    /// Also gives up the offsets that cannot be repaired. Ask the replica whose log begins lowest.
    case skipLost
    /// Writes the cluster's identity into a bucket that has lost it. It names no partition.
    case recreate
}

extension VerifyArchiveResponse: RefusableResponse {}
