internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives

/// Which part of a backup's directory is to be restored, and under which name.
package struct RestoreChoice {
    /// For the only topic.
    private let newName: String?
    private let topics: TopicChoice
    private let kept: UInt32?
    private let skipsOffsets: Bool

    /// Topics that are asked for by name may go into a live cluster. They come with their own settings
    /// and group offsets, and nothing else of the cluster changes.
    private var scope: BackupRestorePlan.Scope { topics.included.isEmpty ? .cluster : .topics }

    package init(topics: TopicChoice, kept: UInt32?, skipsOffsets: Bool, newName: String?) {
        self.topics = topics
        self.kept = kept
        self.skipsOffsets = skipsOffsets
        self.newName = newName
    }

    /// Whether the cluster or a restore uses this name for a topic of its own.
    package static func isReserved(_ name: String) -> Bool {
        TopicName.isInternal(name) || name == TopicName.clusterMetadata
            || RestoreMarker(name) != nil
    }

    /// Reads and checks the chosen part of a backup.
    ///
    /// - Parameter checksCluster: whether to throw if the cluster cannot take it. Otherwise no request is sent.
    package func plan(
        from manifest: ClusterBackup, in directory: ClusterBackupDirectory, checksCluster: Bool,
        _ session: BackupSession
    ) async throws -> BackupRestorePlan {
        let backup = try select(from: manifest, note: session.note)
        if checksCluster {
            // Reading the backup may take long, so a wrong cluster is refused first.
            _ = try await RestoreMarker.find(
                for: backup.renamingTopic(to: newName), scope: scope, in: session.cluster)
            if scope == .cluster {
                let users = try await SurplusRights.expectNone(
                    in: session.cluster, besides: backup.settings)
                if !users.isEmpty {
                    session.note(
                        "these SCRAM users are not in the backup, and can still log in: "
                            + SurplusRights.list(users))
                }
            }
        }
        return try BackupRestorePlan(
            backup, in: directory, scope: scope, newName: newName, now: session.cluster.clock.wall()
        )
    }

    /// The chosen topics, still under their old names.
    ///
    /// - Parameter note: is told which kept copies are used or left out.
    private func select(from manifest: ClusterBackup, note: (String) -> Void) throws
        -> ClusterBackup
    {
        let copy = try keptCopy(in: manifest)
        let source = copy?.backup ?? manifest
        try topics.expectMatches(
            among: source.userTopics.map(\.name),
            in: copy.map { "kept copy \($0.number)" } ?? "the latest backup")
        var part = source.keepingTopics { topics.contains($0.name) }
        if part.userTopics.isEmpty, !topics.isEverything {
            throw BackupFailure("no topic is left to restore; see apus restore --list")
        }
        if newName != nil, part.userTopics.count > 1 {
            throw BackupFailure("--as needs one topic, and \(part.userTopics.count) match")
        }
        if skipsOffsets { part.removeOffsets() }
        if scope == .topics { part.settings = ClusterSettings() }
        guard kept == nil else { return part }
        if let copy { note("the latest backup lacks that topic; using kept copy \(copy.number)") }
        let others = manifest.kept.filter {
            $0.number != copy?.number
                && (scope == .cluster || $0.topicNames.contains(where: topics.contains))
        }
        if !others.isEmpty {
            note("this leaves out \(others.countedCopies("kept ")); see --list and --kept")
        }
        // After a deletion, the latest backup may have only the topic's replacement.
        for other in others.suffix(3) where scope == .topics {
            guard let name = other.topicNames.first(where: topics.contains) else { continue }
            note(
                "--kept \(other.number) has earlier records of topic \"\(name)\", as of "
                    + UTCTime.text(other.backup.time))
        }
        return part
    }

    /// Without `--kept`, the newest copy stands in if the latest backup has none of the topics that are named.
    private func keptCopy(in manifest: ClusterBackup) throws -> KeptCopy? {
        if let kept { return try manifest.keptCopy(kept) }
        let latest = manifest.userTopics.map(\.name)
        guard let missing = topics.unmatched(among: latest) else { return nil }
        if !latest.contains(where: topics.contains),
            let copy = manifest.kept.last(where: { $0.topicNames.contains(where: topics.contains) }
            ),
            topics.unmatched(among: copy.topicNames) == nil
        {
            return copy
        }
        // Any one source would give an older topic than the user has of that name, or none.
        if topics.unmatched(among: latest + manifest.kept.flatMap(\.topicNames)) == nil {
            throw BackupFailure(
                "\(missing) is only in a kept copy, and the newest records of the named topics are in "
                    + "different places; restore one topic at a time, or choose a copy with --kept")
        }
        return nil
    }
}
