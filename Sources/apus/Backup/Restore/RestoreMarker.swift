internal import ApusClient
internal import ApusPrimitives

/// An empty topic that exists while a restore is unfinished. Its name is all that a second run needs
/// to continue, so nothing is written to the backup's directory.
struct RestoreMarker {
    private static let prefix = "apus-restore."

    let backup: UUID128
    /// Every run writes with this id, so the brokers drop a batch that an earlier run has sent.
    let producer: ProducerID

    var topic: String { "\(Self.prefix)\(backup).\(producer)" }

    /// The marker of an unfinished restore of this backup, or nil if the cluster is empty. Throws for
    /// any other cluster.
    static func find(for backup: ClusterBackup, in cluster: Cluster) async throws -> RestoreMarker?
    {
        let names = try await cluster.describe(topics: nil).topics.filter { !$0.isInternal }.map(
            \.name)
        guard let first = names.first else { return nil }
        guard let marker = names.compactMap({ RestoreMarker($0) }).first else {
            throw BackupFailure(
                "the cluster is not empty: it has topic \"\(first)\"; restore into one without topics"
            )
        }
        guard marker.backup == backup.id else {
            throw BackupFailure(
                "the cluster has an unfinished restore of another backup; finish that one, or delete "
                    + "all topics")
        }
        return marker
    }
}

extension RestoreMarker {
    /// nil for the name of any other topic.
    init?(_ topic: String) {
        guard topic.hasPrefix(Self.prefix) else { return nil }
        let parts = topic.dropFirst(Self.prefix.count).split(separator: ".")
        guard parts.count == 2, let id = UUID128(parts[0]), let producer = Int64(parts[1]) else {
            return nil
        }
        self.init(backup: id, producer: ProducerID(producer))
    }
}
