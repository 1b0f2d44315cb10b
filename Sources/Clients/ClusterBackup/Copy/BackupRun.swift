internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// One run of `apus backup`: updates a manifest and its files, and commits them at the end.
///
/// An attempt has four steps:
///
/// 1. List the topics, and copy their records up to the last stable offsets. This may take hours.
/// 2. Read the positions of share groups, and then take `LogSamples`.
/// 3. Copy up to the last sample, which waits for the transactions that are open in it.
/// 4. Ask `TransactionCut` which of the latest transactions to leave out.
///
/// If the cluster changes in a way that spoils the cut, the next attempt goes on from what was copied.
/// At the end, `BackupLosses` keeps what the last backup had and this one lacks.
///
/// It writes only to a place that is empty or holds this cluster's backup, and that is not locked.
package struct BackupRun {
    /// What the user asks for.
    package struct Request {
        let topics: TopicChoice
        /// Whether to copy everything again.
        let isFull: Bool
        /// Whether to go on although the cluster has lost its history.
        let acceptsLoss: Bool
        /// In milliseconds.
        let transactionWait: Int64

        package init(topics: TopicChoice, isFull: Bool, acceptsLoss: Bool, transactionWait: Int64) {
            self.topics = topics
            self.isFull = isFull
            self.acceptsLoss = acceptsLoss
            self.transactionWait = transactionWait
        }

        /// Whether to go on although records are lost.
        var acceptsPartialLoss: Bool { isFull || acceptsLoss }

        /// Group offsets are always copied.
        func wants(_ topic: String) -> Bool {
            topic == ClusterBackup.offsetsTopic || topics.contains(topic)
        }
    }

    /// What a run has committed.
    package struct Report {
        package let backup: ClusterBackup
        package let copiedBytes: Int
        /// The chosen topics that the user may not describe, ascending.
        package let hiddenTopics: [String]
        /// What the backup lacks or may lack, a sentence each. Empty if it is whole.
        package let omissions: [String]
    }

    /// Why an attempt has to be repeated.
    struct Interference: Error {
        let reason: String
    }

    private static let attempts = 20
    /// The first attempt takes few samples, and each later one twice as many.
    private static let sampleCounts = 8...512
    /// The most offsets that the samples may hold, unless that leaves too few samples.
    private static let sampledOffsets = 4_000_000

    private let session: BackupSession
    private let directory: ClusterBackupDirectory
    private let request: Request
    private var losses: BackupLosses
    private var copier: RecordCopier
    private var cluster: Cluster { session.cluster }

    package static func run(
        into directory: ClusterBackupDirectory, _ request: Request, _ session: BackupSession
    ) async throws -> Report {
        let metadata = try await session.cluster.describe(topics: nil)
        let clusterID = metadata.clusterID ?? ""
        let previous =
            try directory.manifest(note: session.note) ?? ClusterBackup(clusterID: clusterID)
        guard previous.clusterID.exact == clusterID.exact else {
            throw BackupFailure(
                "\(directory.path) is a backup of cluster \(previous.clusterID), and this is cluster "
                    + "\(clusterID); name a new directory")
        }
        // A topic that was deleted must not stop the backups of the others.
        let names =
            metadata.topics.filter { !$0.isInternal }.map(\.name) + previous.userTopics.map(\.name)
            + previous.kept.flatMap(\.topicNames)
        try request.topics.expectMatches(among: names, in: "the cluster or its backup")
        if metadata.topics.contains(where: { RestoreMarker($0.name) != nil }) {
            session.note(
                "the cluster has an unfinished restore; the backup may lack records, and have "
                    + "temporary topic settings")
        }
        try directory.removeUnlisted()
        // After a failure this gives the space back. If it fails too, the next run does it.
        defer { try? directory.removeUnlisted() }
        var run = BackupRun(
            session: session, directory: directory, request: request,
            losses: BackupLosses(since: previous, in: directory.path, request),
            copier: RecordCopier(
                previous, directory, transactionWait: request.transactionWait,
                acceptsLoss: request.acceptsPartialLoss, session))
        try await run.markUnusableRecords()
        run.copier.backup.settings = try await ClusterSettings(of: Admin(session.cluster))
        try await run.copyConsistently()
        try run.commit()
        let now = session.cluster.clock.wall()
        await run.copier.recountOvertaken(at: now)
        let compacted = run.copier.topicsThatMayLackTombstones(at: now).map {
            "topic \"\($0)\" may have lost tombstones while it was copied, so a restore may bring "
                + "deleted keys back; back up again with --full, and if that keeps failing, raise its "
                + "delete.retention.ms to ten times the duration of a backup"
        }
        let hidden = await HiddenTopics(
            in: session.cluster, besides: run.copier.backup.topics.map(\.name),
            choice: request.topics)
        return Report(
            backup: run.copier.backup, copiedBytes: run.copier.copiedBytes,
            hiddenTopics: hidden.names, omissions: compacted + [hidden.warning].compactMap { $0 })
    }

    private mutating func commit() throws {
        copier.backup.id = .random(PosixRandom())
        let notes = losses.keep(
            in: &copier.backup, lostPartitions: copier.lostPartitions, at: cluster.clock.wall())
        try directory.commit(copier.backup, written: copier.writtenFiles)
        notes.forEach(session.note)
        for copy in copier.backup.kept {
            guard let file = try copy.backup.files.first(where: { try !directory.has($0) }) else {
                continue
            }
            session.note(
                "kept copy \(copy.number) is damaged: \(directory.path(of: file)) is missing or too short"
            )
        }
    }

    private mutating func markUnusableRecords() async throws {
        let (now, before) = (cluster.clock.wall(), copier.backup.topics)
        if before.isEmpty { return }
        let current = try await Admin(cluster).settings(of: before.map(\.name))
        for (index, topic) in before.enumerated() where request.wants(topic.name) {
            // A missing topic is dealt with later.
            var changed = topic
            changed.settings = (try? current[topic.name]?.get())?.values { _ in true } ?? [:]
            // Starting again also drops the values that compaction has removed.
            let isStale =
                request.isFull
                || [topic, changed].contains { $0.mayLackTombstones(at: now, isAtStart: true) }
            if isStale { copier.backup.topics[index].copiedSince = now }
            for partition in topic.partitions {
                let lost = try copier.backup[partition].files.first { try !directory.has($0) }
                if let lost {
                    session.note(
                        "\(directory.path(of: lost)) is missing or too short; copying \(partition) again"
                    )
                }
                if isStale || lost != nil { copier.copyAgain(partition) }
            }
        }
    }

    private mutating func copyConsistently() async throws {
        var (count, reason) = (Self.sampleCounts.lowerBound, "")
        for _ in 0..<Self.attempts {
            do { return try await attempt(samples: count) } catch let error as Interference {
                reason = error.reason
            } catch let error as TransactionCut.Unresolved {
                reason =
                    "the transactions of producer \(error.producer) cannot be told apart; check that "
                    + "apus transaction list shows it, or pause it"
                count = min(count * 2, Self.sampleCounts.upperBound)
                continue
            } catch let error as ClientError where error.isMissing {
                reason = error.description
            }
            await cluster.pause(milliseconds: 100)
        }
        throw BackupFailure("no consistent backup in \(Self.attempts) attempts: \(reason)")
    }

    private mutating func attempt(samples count: Int) async throws {
        let all = try await listTopics()
        let unlisted = Set(losses.previous.topics.map(\.name)).subtracting(all.map(\.name))
        let hidden = try await hiddenTopics(among: unlisted)
        try losses.compare(with: all, hidden: hidden)
        let topics = all.filter { request.wants($0.name) }
        try await adopt(topics)
        let partitions = topics.flatMap(\.partitionIDs)
        let starts = try await cluster.offsets(of: partitions, at: .earliest)
        let stable = try await cluster.offsets(of: partitions, at: .latestStable)
        let ends = try await cluster.offsets(of: partitions, at: .latest)
        try await expectUnchanged(topics)
        try await copier.expectLogs(from: starts, to: ends)
        try await copier.copy(to: stable)

        let time = cluster.clock.wall()
        // Before the samples, so that no group is ahead of the records.
        let shareStarts = try await readShareStarts(in: partitions)
        let affordable = Self.sampledOffsets / max(partitions.count, 1)
        let samples = try await LogSamples(
            max(min(count, affordable), Self.sampleCounts.lowerBound), of: partitions, cluster)
        // A transaction may have written to a partition that was not sampled.
        try await expectUnchanged(topics)
        let excluded = try await copier.copy(through: samples).excluded()
        for partition in partitions {
            var producers = excluded[partition] ?? [:]
            // A later commit could be ahead of the records, or of what its consumer has produced.
            if partition.topic == ClusterBackup.offsetsTopic {
                producers[.none] = samples.ends[partition]?.first
            }
            copier.backup[partition].excluded = producers
            copier.backup[partition].shareStarts = shareStarts[partition] ?? [:]
        }
        copier.backup.time = time
    }

    /// By partition and group.
    private func readShareStarts(in partitions: [TopicPartition]) async throws -> [TopicPartition:
        [ExactString: CommittedOffset]]
    {
        let listing = try await Admin(cluster).listGroups()
        if let failure = listing.failures.first { throw failure }
        var starts: [TopicPartition: [ExactString: CommittedOffset]] = [:]
        for group in listing.groups where group.isShareGroup {
            do {
                let known = try await Admin(cluster).sharePartitions(
                    of: group.id, withProgress: true)
                let topics = Set(known.keys.map(\.topic))
                for partition in partitions where topics.contains(partition.topic) {
                    // The group would start at 0 in a partition that was added while it had no members.
                    var start = known[partition] ?? CommittedOffset(offset: .zero)
                    // Lost state reads like a group that has not started. Its waiting jobs must not be skipped.
                    if start.offset < .zero,
                        let last = copier.backup[partition].shareStarts[group.id.exact]
                    {
                        session.note(
                            "share group \"\(group.id)\" has no progress in \(partition) any more, so "
                                + "the backup keeps its last start offset, \(last.offset)")
                        start = last
                    }
                    if start.offset >= .zero {
                        starts[partition, default: [:]][group.id.exact] = start
                    }
                }
            } catch let error as ClientError where error.code == .unsupportedVersion {
                session.note("share groups are switched off, so the backup lacks their progress")
                return [:]
            }
        }
        return starts
    }

    private func listTopics() async throws -> [ClusterMetadata.Topic] {
        let topics = try await cluster.describe(topics: nil).topics.filter {
            $0.isInternal ? $0.name == ClusterBackup.offsetsTopic : RestoreMarker($0.name) == nil
        }
        if topics.contains(where: \.isInternal) { return topics }
        // Asking by name tells a missing topic from one that this user may not see.
        let named = try await cluster.describe(topics: [ClusterBackup.offsetsTopic])
        do { return topics + [try named.topic(ClusterBackup.offsetsTopic)] } catch ClientError
            .missing
        {
            return topics
        }
    }

    private func expectUnchanged(_ topics: [ClusterMetadata.Topic]) async throws {
        let isSame = try await listTopics().filter { request.wants($0.name) }.elementsEqual(topics)
        {
            $0.name == $1.name && $0.id == $1.id && $0.partitions.count == $1.partitions.count
        }
        if !isSame { throw Interference(reason: "topics keep being created, deleted or enlarged") }
    }

    /// Those of the unlisted topics that this user may not describe. The others do not exist.
    private func hiddenTopics(among names: Set<String>) async throws -> Set<String> {
        if names.isEmpty { return [] }
        let named = try await cluster.describe(topics: names.sorted())
        return try names.filter { name in
            do { _ = try named.topic(name) } catch let error as ClientError {
                guard error.isMissing || error.code == .topicAuthorizationFailed else {
                    throw error
                }
                return !error.isMissing
            }
            throw Interference(reason: "topic \"\(name)\" exists, but the cluster does not list it")
        }
    }

    /// Makes the manifest list these topics. Copying continues for those whose id is the same.
    private mutating func adopt(_ topics: [ClusterMetadata.Topic]) async throws {
        let settings =
            topics.isEmpty ? [:] : try await Admin(cluster).settings(of: topics.map(\.name))
        var known = Dictionary(copier.backup.topics.map { ($0.name, $0) }) { $1 }
        let adopted = try topics.map { topic in
            let all = try (settings[topic.name] ?? .failure(.missing(.topic(topic.name)))).get()
            let same =
                known[topic.name]?.id == topic.id ? known.removeValue(forKey: topic.name) : nil
            for partition in same?.partitions.dropFirst(topic.partitions.count) ?? [] {
                try copier.handleLoss(in: partition)
            }
            return ClusterBackup.Topic(
                name: topic.name, id: topic.id,
                partitionCount: Int32(clamping: topic.partitions.count),
                // A partition that is being reassigned has more.
                replicationFactor: Int16(
                    clamping: topic.partitions.map(\.replicas.count).min() ?? 1),
                settings: all.values { $0.source == .own },
                inherited: all.values {
                    $0.source != .own && ClusterBackup.Topic.keptDefaults.contains($0.name)
                }, copiedSince: same?.copiedSince ?? cluster.clock.wall())
        }
        for partition in known.values.flatMap(\.partitions) { copier.forgetRecords(of: partition) }
        copier.backup.topics = adopted
        let listed = Set(adopted.flatMap(\.partitions))
        copier.backup.partitions = copier.backup.partitions.filter { listed.contains($0.key) }
    }
}
