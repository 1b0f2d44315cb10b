internal import ApusClient
internal import ApusPrimitives

/// Finds what the last backup has and the cluster no longer does, and turns it into a `KeptCopy`.
/// Performs no I/O.
///
/// Input: the cluster's topics in each attempt, and at the end the new manifest.
///
/// - A topic that was deleted or replaced, or is no longer chosen, is kept.
/// - A topic that is hidden from the user fails the run, unless it is no longer chosen.
/// - Lost history fails the run. If the request accepts that, the whole last backup is kept, because
///   transactions and group offsets tie its topics together.
/// - If all ACLs, all quotas or all dynamic broker settings are gone, the settings are kept.
struct BackupLosses {
    let previous: ClusterBackup
    private let path: String
    private let request: BackupRun.Request
    private var hasLostHistory = false
    /// What became of the topics that are no longer backed up, by name.
    private var fates: [String: String] = [:]

    init(since previous: ClusterBackup, in path: String, _ request: BackupRun.Request) {
        self.previous = previous
        self.path = path
        self.request = request
    }

    /// Throws for a loss that the request does not accept.
    ///
    /// - Parameter hidden: the topics of the last backup that the user may not describe.
    mutating func compare(with topics: [ClusterMetadata.Topic], hidden: Set<String>) throws {
        if let name = hidden.filter(request.wants).min() {
            throw BackupFailure(
                "the backup has topic \"\(name)\", which this user may not describe; allow that, "
                    + "or use --exclude-topic, which keeps a copy of the topic")
        }
        let ids = Dictionary(topics.map { ($0.name, $0.id) }) { $1 }
        let absent = previous.topics.filter { ids[$0.name] != $0.id }.map(\.name)
        let gone = absent.filter { !hidden.contains($0) }
        // Deleting every topic looks like a lost volume, unless the offsets topic is still there.
        let isEmptied = !gone.isEmpty && gone.count == previous.topics.count
        hasLostHistory = isEmptied || gone.contains(ClusterBackup.offsetsTopic)
        if hasLostHistory, !request.acceptsLoss {
            throw BackupFailure.loss(
                isEmptied
                    ? "the cluster has lost or deleted every topic of the backup"
                    : "the cluster has lost the group offsets that the backup has", path)
        }
        fates = [:]
        for topic in previous.topics where !request.wants(topic.name) {
            fates[topic.name] = "is no longer chosen"
        }
        for name in absent {
            let deleted = ids[name] == nil ? "was deleted" : "was deleted and created again"
            fates[name] = hidden.contains(name) ? "is hidden from this user" : deleted
        }
    }

    /// Adds a kept copy to the new manifest if anything is missing from it.
    ///
    /// - Returns: what to tell the user once the manifest is committed.
    func keep(
        in backup: inout ClusterBackup, lostPartitions: Set<TopicPartition>, at now: Timestamp
    ) -> [String] {
        let copy = "kept copy \(backup.nextKept)"
        let keepsAll = hasLostHistory || !lostPartitions.isEmpty
        let part = previous.keepingTopics { keepsAll || fates[$0.name] != nil }
        var notes: [String] = []
        if keepsAll {
            let what = lostPartitions.min().map { "records of \($0)" } ?? "its history"
            notes.append("the cluster has lost \(what); \(copy) has the whole last backup")
        } else {
            for topic in part.userTopics {
                guard let fate = fates[topic.name] else { continue }
                notes.append(
                    "topic \"\(topic.name)\" \(fate); \(copy) has its records up to "
                        + UTCTime.text(previous.time))
            }
        }
        let (old, new) = (previous.settings, backup.settings)
        for (kind, before, after) in [
            ("ACLs", old.acls.count, new.acls.count),
            ("quotas", old.quotas.count, new.quotas.count),
            ("dynamic broker settings", old.allBrokers.count, new.allBrokers.count),
        ] where before > 0 && after == 0 {
            notes.append("the cluster has no \(kind) any more; \(copy) has them")
        }
        if notes.isEmpty { return [] }
        backup.kept.append(KeptCopy(number: backup.nextKept, keptAt: now, backup: part))
        backup.nextKept &+= 1
        return notes
    }
}
