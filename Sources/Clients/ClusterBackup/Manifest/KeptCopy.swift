package import ApusPrimitives

/// An earlier backup, or some of its topics, that stays in the directory until the user prunes it.
///
/// It has the group offsets, settings and ACLs of its time, so it is restored like any backup. It
/// shares files with the latest backup and with other copies, and counts only its own bytes of each.
package struct KeptCopy: Sendable {
    package let number: UInt32
    /// When a backup found that the cluster no longer had it.
    package let keptAt: Timestamp
    /// Has no kept copies of its own.
    package var backup: ClusterBackup

    package var topicNames: [String] { backup.userTopics.map(\.name).sorted() }
}

extension ClusterBackup {
    func keptCopy(_ number: UInt32) throws -> KeptCopy {
        guard let copy = kept.first(where: { $0.number == number }) else {
            throw BackupFailure("the backup has no kept copy \(number); see apus restore --list")
        }
        return copy
    }
}

extension [KeptCopy] {
    /// "1 copy", "2 kept copies".
    package func countedCopies(_ adjective: String = "") -> String {
        "\(count) \(adjective)\(count == 1 ? "copy" : "copies")"
    }
}
