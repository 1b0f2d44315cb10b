internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives

/// An empty topic that exists while a restore is unfinished. Its name is all that a second run needs
/// to continue, so nothing is written to the backup's directory.
package struct RestoreMarker {
    private static let prefix = "apus-restore."

    /// What is being restored; see `id(of:scope:)`.
    let backup: UUID128
    /// Every run writes with this id, so the brokers drop a batch that an earlier run has sent.
    let producer: ProducerID

    var topic: String { "\(Self.prefix)\(backup).\(producer)" }

    /// For a whole backup, its id. For chosen topics, a digest of their names and records, so that a
    /// restore can be continued after a backup that has not changed them.
    static func id(of backup: ClusterBackup, scope: BackupRestorePlan.Scope) -> UUID128 {
        if scope == .cluster { return backup.id }
        var records = backup
        (records.id, records.time) = (.zero, .none)
        records.removeOffsets()
        let names = Bytes(records.topics.map(\.name).joined(separator: " "))
        // The last four bytes are a checksum of all others.
        let encoded = records.encoded()
        let digest = encoded.load(at: encoded.count - 4, as: UInt32.self)
        return UUID128(
            high: records.topics.reduce(0) { $0 ^ $1.id.high },
            low: UInt64(CRC32C.checksum(names)) << 32 | UInt64(digest))
    }

    /// The marker of an unfinished restore of this backup, or nil if a new restore can begin. Throws
    /// for any other cluster.
    static func find(
        for backup: ClusterBackup, scope: BackupRestorePlan.Scope, in cluster: Cluster
    ) async throws -> RestoreMarker? {
        var names = try await cluster.describe(topics: nil).topics.filter { !$0.isInternal }.map(
            \.name)
        let id = Self.id(of: backup, scope: scope)
        let markers = names.compactMap { RestoreMarker($0) }
        if let own = markers.first(where: { $0.backup == id }) { return own }
        let saved = backup.userTopics.first { $0.name == RegistryTopic.name }
        if saved.map({ $0.partitionCount == 1 }) ?? (scope == .cluster),
            let place = names.firstIndex(of: RegistryTopic.name),
            try await RegistryTopic.isUnused(in: cluster)
        {
            names.remove(at: place)
        }
        if scope == .topics {
            try expectAbsent(backup.userTopics.map(\.name), from: names, markers.first)
            return nil
        }
        guard let first = names.first else { return nil }
        if markers.isEmpty {
            throw BackupFailure(
                "the cluster is not empty: it has topic \"\(first)\"; restore into one without "
                    + "topics, or choose topics with --topic")
        }
        throw BackupFailure(
            "the cluster has an unfinished restore of another backup; finish that one, or delete "
                + "all topics")
    }

    private static func expectAbsent(
        _ wanted: [String], from names: [String], _ other: RestoreMarker?
    ) throws {
        // A cluster refuses names that differ only in "." and "_".
        let keys = Set(wanted.map { TopicName.confusionKey(of: $0) ?? $0 })
        guard let name = names.first(where: { keys.contains(TopicName.confusionKey(of: $0) ?? $0) })
        else { return }
        let unfinished = other.map {
            ". If an unfinished restore has left it, delete both it and topic \($0.topic)"
        }
        throw BackupFailure(
            "the cluster already has topic \"\(name)\"; restore under another name with --as, "
                + "or delete it first if it is only an empty replacement"
                + (unfinished ?? ""))
    }
}

extension RestoreMarker {
    /// nil for the name of any other topic.
    package init?(_ topic: String) {
        guard topic.hasPrefix(Self.prefix) else { return nil }
        let parts = topic.dropFirst(Self.prefix.count).split(separator: ".")
        guard parts.count == 2, let id = UUID128(parts[0]), let producer = Int64(parts[1]) else {
            return nil
        }
        self.init(backup: id, producer: ProducerID(producer))
    }
}
