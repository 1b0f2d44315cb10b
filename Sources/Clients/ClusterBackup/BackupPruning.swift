internal import ApusClient
internal import ApusPrimitives

/// Removes kept copies, or topics from them, without asking the cluster for anything.
///
/// The manifest is committed before any file is removed, so an interrupted run leaves each copy whole
/// or gone. The next backup or prune frees the space.
package struct BackupPruning {
    private let topics: TopicChoice
    private let numbers: [UInt32]
    private let age: Int64?

    /// A copy is due if it has one of the `numbers`, or has been kept for `age` milliseconds.
    package init(topics: TopicChoice, numbers: [UInt32], age: Int64?) {
        self.topics = topics
        self.numbers = numbers
        self.age = age
    }

    /// - Returns: the copies that it pruned, as they were before; the bytes freed; and the copies that are left.
    package func run(in directory: ClusterBackupDirectory, _ session: BackupSession) throws -> (
        pruned: [KeptCopy], freedBytes: Int64, kept: [KeptCopy]
    ) {
        var backup = try directory.completeManifest(note: session.note)
        for number in numbers { _ = try backup.keptCopy(number) }
        let (now, before) = (session.cluster.clock.wall(), backup.byteCount)
        let due = backup.kept.filter { isDue($0, at: now) }
        if !numbers.isEmpty {
            try topics.expectMatches(among: due.flatMap(\.topicNames), in: "the copies to prune")
        }
        let pruned = due.filter {
            topics.isEverything || $0.topicNames.contains(where: topics.contains)
        }
        backup.kept = backup.kept.compactMap { copy in
            guard pruned.contains(where: { $0.number == copy.number }) else { return copy }
            var rest = copy
            rest.backup = copy.backup.keepingTopics { !topics.contains($0.name) }
            return rest.topicNames.isEmpty ? nil : rest
        }
        // The id stays, so an unfinished restore can still be continued.
        if !pruned.isEmpty { try directory.commit(backup, written: []) }
        try directory.removeUnlisted()
        return (pruned, before - backup.byteCount, backup.kept)
    }

    private func isDue(_ copy: KeptCopy, at now: Timestamp) -> Bool {
        if let age, now.rawValue &- copy.keptAt.rawValue >= age { return true }
        return numbers.contains(copy.number)
    }
}
