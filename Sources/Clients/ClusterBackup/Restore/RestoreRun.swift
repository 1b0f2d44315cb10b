package import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// One run of `apus restore`. Every step can be repeated, and the steps are in this order:
///
/// 1. Create the `RestoreMarker`.
/// 2. Create the topics, with settings that accept and keep every record.
/// 3. Write the records, and then the offsets of groups and share groups.
/// 4. Check that the cluster has gained no `SurplusRights`, and apply the real settings. Quotas and
///    ACLs are last, since they could hinder the restore.
/// 5. Delete the marker, unless the cluster has refused something.
///
/// It writes only to topics that do not exist yet, or that hold only this restore's records.
package final class RestoreRun {
    /// What a topic has until all records are restored. The gateway's `SchemasTopic` recognizes them.
    private static let loadingSettings = [
        "cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1",
        "max.message.bytes": "\(1 << 30)", "segment.bytes": "\(1 << 30)",
        "message.timestamp.type": "CreateTime",
        "message.timestamp.before.max.ms": "\(Int64.max)",
        "message.timestamp.after.max.ms": "\(Int64.max)",
    ]
    private static let minInSync = "min.insync.replicas"
    private static let tiering = "remote.storage.enable"
    private static let retentionStart = "retention.start.timestamp"
    private static let parallelPartitions = 8
    /// The commits that are under way at a time, so that they share syncs.
    private static let parallelCommits = 32

    private let plan: BackupRestorePlan
    /// Whether topics with expired records get unlimited retention, and not just one more period of it.
    private let keepsExpired: Bool
    private let session: BackupSession
    private let reportRefusal: (ClientError) -> Void
    private var wasRefused = false
    private var brokerCount = 1
    /// False for Kafka, which has no setting for syncs.
    private var canSync = true
    private var cluster: Cluster { session.cluster }
    private var admin: Admin { Admin(cluster) }

    /// - Parameter reportRefusal: is told of each setting, quota, ACL or share offset that the cluster refuses.
    package init(
        _ plan: BackupRestorePlan, keepsExpired: Bool, _ session: BackupSession,
        reportRefusal: @escaping (ClientError) -> Void
    ) {
        self.keepsExpired = keepsExpired
        self.plan = plan
        self.session = session
        self.reportRefusal = reportRefusal
    }

    /// Returns false if the records are restored, but the cluster has refused something else.
    package func run() async throws -> Bool {
        brokerCount = max(try await cluster.describe(topics: []).brokers.count, 1)
        if plan.scope == .topics {
            try await expectIdleGroups()
            try await noteArchivedRecords()
        }
        let marker = try await findOrCreateMarker()
        do {
            let topics = try await createTopics(marker)
            try await writeRecords(to: topics, as: marker.producer)
            try await commitOffsets(in: topics)
            try await setShareStarts()
            // Before the backup's ACLs, which may not let this user list them.
            if plan.scope == .cluster {
                try await SurplusRights.expectNone(in: cluster, besides: plan.backup.settings)
            }
            try await applySettings(marker)
        } catch {
            session.note("the restore is not finished; run it again to continue")
            throw error
        }
        if !wasRefused {
            // A request that is sent again after a lost connection finds it deleted.
            try await reportingRefusal {
                do { try await admin.delete(topic: marker.topic) } catch ClientError.missing {}
            }
        }
        if wasRefused {
            session.note(
                "the records are restored, but the cluster refused the above; run the "
                    + "restore again, or accept that with apus topic delete \(marker.topic)")
        }
        return !wasRefused
    }

    /// A cluster accepts offsets from outside only for a group without members.
    private func expectIdleGroups() async throws {
        if plan.groups.isEmpty { return }
        let groups = try await admin.describe(groups: plan.groups)
        for name in groups.keys.sorted() {
            switch groups[name] {
            case .success(let group)? where !group.members.isEmpty:
                throw BackupFailure(
                    "group \"\(group.id)\" has members, so its offsets cannot be restored; stop "
                        + "them, or add --no-offsets, with which "
                        + (plan.shareStarts[group.id.exact] == nil
                            ? "a consumer of a restored topic may repeat or skip all its records"
                            : "they run all jobs again"))
            case .failure(let error)? where !error.isMissing: throw error
            default: break
            }
        }
    }

    /// The archive of a deleted topic is usually newer than its backup, but does not last.
    private func noteArchivedRecords() async throws {
        let tiered = plan.backup.userTopics.filter { $0.settings[Self.tiering] == "true" }
        if tiered.isEmpty { return }
        let live = try await cluster.describe(topics: nil)
        guard live.clusterID?.exact == plan.backup.clusterID.exact else { return }
        let ids = Set(live.topics.map(\.id))
        let deleted = tiered.filter { !ids.contains($0.id) }
        guard let first = deleted.first else { return }
        let others = deleted.count > 1 ? " and \((deleted.count - 1).counted("other topic"))" : ""
        session.note(
            "tiered storage may have later records of \(first.name)\(others) until "
                + "remote.storage.delete.delay.ms after the deletion; to get them, run apus archive "
                + "restore --drill on a new cluster, with a --catalog from before the deletion")
    }

    /// A cluster may have share groups switched off. That does not stop the rest.
    private func setShareStarts() async throws {
        for (group, all) in plan.shareStarts.sorted(by: { $0.key < $1.key }) {
            var rest = all.sorted { $0.key < $1.key }[...]
            while !rest.isEmpty {
                var bytes = 0
                let fitting = rest.prefix {
                    bytes += $0.value.progress.bytes.count
                    return bytes <= ShareProgress.requestLimit
                }
                let starts = Dictionary(
                    uniqueKeysWithValues: rest.prefix(max(fitting.count, 1)).map { ($0, $1) })
                rest.removeFirst(starts.count)
                try await reportingRefusal {
                    try await cluster.untilSettled {
                        let failures = try await admin.setShareOffsets(
                            of: group.text, to: starts.mapValues(\.offset),
                            progress: starts.mapValues(\.progress))
                        if let first = failures.min(by: { $0.key < $1.key }) { throw first.value }
                    }
                }
            }
        }
    }

    private func findOrCreateMarker() async throws -> RestoreMarker {
        if let marker = try await RestoreMarker.find(
            for: plan.backup, scope: plan.scope, in: cluster)
        {
            session.note("continuing an unfinished restore")
            return marker
        }
        let marker = RestoreMarker(
            backup: RestoreMarker.id(of: plan.backup, scope: plan.scope),
            producer: try await cluster.newProducerID())
        try await create(oneOf: [
            Self.new(marker.topic, partitions: 1, replicas: min(brokerCount, 3), [:])
        ])
        return marker
    }

    // MARK: Topics and records

    private static func new(
        _ name: String, partitions: Int32, replicas: Int?, _ settings: [String: String]
    ) -> NewTopic {
        NewTopic(
            name: name, partitions: partitions,
            replicationFactor: replicas.map { Int16(clamping: $0) },
            settings: settings.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
    }

    /// Creates the first choice whose settings the cluster accepts, unless the topic exists.
    private func create(oneOf choices: [NewTopic]) async throws {
        for (index, topic) in choices.enumerated() {
            do {
                _ = try await admin.create(topic)
                return
            } catch let error as ClientError {
                if error.isExistingTopic { return }
                guard error.code == .invalidConfig, index < choices.count - 1 else { throw error }
            }
        }
    }

    /// Returns the topics as the cluster has them, by name.
    private func createTopics(_ marker: RestoreMarker) async throws -> [String: ClusterMetadata
        .Topic]
    {
        let topics = plan.backup.userTopics
        let reduced = topics.filter { $0.replicationFactor > brokerCount }.count
        if reduced > 0 {
            session.note(
                "the cluster has only \(brokerCount.counted("broker")), which lowers the replication "
                    + "factor of \(reduced.counted("topic"))")
        }
        let defaults = try await allSettings(of: marker.topic)
        let tiersNewTopics = defaults[Self.tiering] == "true"
        canSync = defaults[KafkaAdmin.syncSetting] != nil
        let isOfSingleNode = topics.allSatisfy { $0.replicationFactor == 1 }
        var created: [String: ClusterMetadata.Topic] = [:]
        // The counts of replicas for which the cluster's default will do.
        var defaultCounts: Set<Int> = []
        for group in topics.inRequests {
            var choices: [[NewTopic]] = []
            for topic in group {
                var replicas: Int? = min(Int(topic.replicationFactor), brokerCount)
                // The number of brokers has chosen that count, and not a user.
                if let count = replicas, count == brokerCount || isOfSingleNode {
                    replicas =
                        defaultCounts.contains(count)
                        ? nil : await admin.replicationFactor(atLeast: count, ofNew: topic.name)
                    if replicas == nil { defaultCounts.insert(count) }
                }
                choices.append(
                    self.choices(for: topic, replicas: replicas, tiersNewTopics: tiersNewTopics))
            }
            let done = (try? await admin.createTogether(choices.map { $0[0] })) ?? []
            for one in choices where !done.contains(one[0].name.exact) {
                try await create(oneOf: one)
            }
            let found = try await cluster.untilSettled { [names = group.map(\.name)] in
                try await names.map(cluster.describe(topics: names).topic)
            }
            for (topic, known) in zip(group, found) {
                guard known.partitions.count == Int(topic.partitionCount) else {
                    throw foreign(topic.name)
                }
                created[topic.name] = known
                if topic.name == RegistryTopic.name { try await prepareRegistryTopic() }
            }
        }
        return created
    }

    /// The topic with all its settings, and with fewer. The last step reports the setting that is refused.
    private func choices(for topic: ClusterBackup.Topic, replicas: Int?, tiersNewTopics: Bool)
        -> [NewTopic]
    {
        var loading = Self.loadingSettings
        // It is created as `delete`, and a tiered topic could not be compacted afterwards.
        if tiersNewTopics, topic.isCompacted { loading[Self.tiering] = "false" }
        var all = fitted(topic.settings, of: .topic(topic.name), isQuiet: true).merging(loading) {
            $1
        }
        all["remote.log.copy.disable"] = nil
        return [all, Self.withoutTiering(all), loading].map {
            Self.new(topic.name, partitions: topic.partitionCount, replicas: replicas, $0)
        }
    }

    /// Gives the loading settings to a topic that a registry has created.
    private func prepareRegistryTopic() async throws {
        let name = RegistryTopic.name
        session.note(
            "schemas that were registered after the backup are not restored. Keep a gateway that "
                + "knew them running until it has reserved their ids; without one, import a schema "
                + "with a higher id before clients register any")
        guard try await loading([name]).isEmpty, try await RegistryTopic.isUnused(in: cluster)
        else {
            return
        }
        try await admin.alter(
            .topic(name),
            Self.loadingSettings.sorted { $0.key < $1.key }.map {
                .set(name: $0.key, value: $0.value)
            })
        let deadline = cluster.deadline
        while try await loading([name]).isEmpty, cluster.clock.monotonic() < deadline {
            await cluster.pause(milliseconds: 50)
        }
    }

    /// Those of the topics that have the loading settings.
    private func loading(_ topics: [String]) async throws -> Set<ExactString> {
        try await cluster.untilSettled {
            let found = try await admin.settings(of: topics)
            return Set(
                try topics.filter { name in
                    let all = try (found[name] ?? .failure(.missing(.topic(name)))).get()
                    let own = all.values { $0.source == .own }
                    return Self.loadingSettings.allSatisfy { own[$0.key] == $0.value }
                }.map(\.exact))
        }
    }

    private func foreign(_ topic: String) -> BackupFailure {
        BackupFailure(
            "another client has created or changed topic \"\(topic)\"; stop it, delete the topic, and "
                + "run the restore again")
    }

    private func writeRecords(
        to topics: [String: ClusterMetadata.Topic], as producer: ProducerID
    ) async throws {
        var jobs: [PartitionRestore] = []
        for group in plan.backup.userTopics.inRequests {
            let known = group.compactMap { topics[$0.name] }
            let partitions = known.flatMap(\.partitionIDs)
            let (starts, ends) = try await cluster.untilSettled {
                (
                    try await cluster.offsets(of: partitions, at: .earliest),
                    try await cluster.offsets(of: partitions, at: .latest)
                )
            }
            let loading = try await loading(known.map(\.name))
            for topic in known {
                for partition in topic.partitionIDs {
                    let end = ends[partition] ?? .zero
                    guard
                        loading.contains(topic.name.exact)
                            || end.rawValue >= plan.counts[partition] ?? 0
                    else { throw foreign(topic.name) }
                    jobs.append(
                        PartitionRestore(
                            partition: partition, topicID: topic.id,
                            existing: min(starts[partition] ?? .zero, end)..<end,
                            producer: producer, plan: plan, cluster: cluster))
                }
            }
        }
        try await jobs.forEach(atOnce: Self.parallelPartitions) { try await $0.run() }
    }

    private func commitOffsets(in topics: [String: ClusterMetadata.Topic]) async throws {
        let commits = plan.offsets.sorted { $0.key < $1.key }.flatMap { group, offsets in
            offsets.compactMap { name, partitions in
                topics[name].map { (group.text, $0, partitions) }
            }
        }
        try await commits.forEach(atOnce: Self.parallelCommits) {
            [cluster] group, topic, partitions in
            try await cluster.commit(partitions, in: topic, for: group)
        }
    }

    // MARK: Settings

    /// All of a topic's settings, also those that it inherits.
    private func allSettings(of topic: String) async throws -> [String: String] {
        try await cluster.untilSettled {
            try await admin.settings(of: .topic(topic)).values { _ in true }
        }
    }

    /// For a cluster that has no tiered storage.
    private static func withoutTiering(_ settings: [String: String]) -> [String: String] {
        guard settings[tiering] == "true" else { return settings }
        return settings.filter {
            !$0.key.hasPrefix("remote.") && !$0.key.hasPrefix("local.retention.")
        }
    }

    /// Without the settings that name the old brokers or that Kafka lacks, and with no more replicas than there are brokers.
    private func fitted(
        _ settings: [String: String], of owner: SettingOwner, isQuiet: Bool = false
    ) -> [String: String] {
        var settings = settings.filter { !$0.key.hasSuffix(".replication.throttled.replicas") }
        if !canSync, settings.removeValue(forKey: KafkaAdmin.syncSetting) == "true", !isQuiet {
            session.note(
                "\(owner): this cluster has no \(KafkaAdmin.syncSetting), so it does not sync")
        }
        // Apus never asks for more than a topic's replicas, so there it stays for when brokers join.
        if !canSync, let wanted = settings[Self.minInSync].flatMap({ Int($0) }),
            wanted > brokerCount
        {
            settings[Self.minInSync] = "\(brokerCount)"
            if !isQuiet {
                session.note(
                    "\(owner): \(Self.minInSync) is lowered from \(wanted) to \(brokerCount)")
            }
        }
        return settings
    }

    /// Keeps retention from deleting restored records that are older than it allows.
    ///
    /// - Parameter canStartAgain: false for Kafka, whose retention goes by timestamps alone.
    private func keepRecords(
        of topic: String, _ settings: inout [String: String], canStartAgain: Bool
    ) {
        if !canStartAgain { settings[Self.retentionStart] = nil }
        guard plan.expired[topic] != nil else { return }
        if canStartAgain, !keepsExpired {
            settings[Self.retentionStart] = "\(cluster.clock.wall().rawValue)"
            return
        }
        settings["retention.ms"] = "-1"
        if !keepsExpired {
            session.note(
                "this cluster has no \(Self.retentionStart), so topic \"\(topic)\" gets "
                    + "retention.ms=-1; lower that once its old records may go")
        }
    }

    private func applySettings(_ marker: RestoreMarker) async throws {
        let saved = plan.backup.settings
        try await alter(.allBrokers, Self.changes(to: fitted(saved.allBrokers, of: .allBrokers)))
        // The marker has no settings of its own, so it shows what a topic inherits here.
        let defaults = try await allSettings(of: marker.topic)
        var keptDefaults: Set<String> = []
        for group in plan.backup.userTopics.inRequests {
            var changes: [(name: String, changes: [SettingChange])] = []
            for topic in group {
                let kept = topic.inherited.filter { defaults[$0.key] != $0.value }
                keptDefaults.formUnion(kept.keys)
                var settings = fitted(topic.settings, of: .topic(topic.name)).merging(kept) { $1 }
                if settings[Self.tiering] == "true",
                    try await allSettings(of: topic.name)[Self.tiering] != "true"
                {
                    settings = Self.withoutTiering(settings)
                    session.note(
                        "this cluster does not tier topic \"\(topic.name)\", so all its records stay on the disks"
                    )
                }
                keepRecords(
                    of: topic.name, &settings, canStartAgain: defaults[Self.retentionStart] != nil)
                let reset = Self.loadingSettings.keys.filter { settings[$0] == nil }
                changes.append((topic.name, Self.changes(to: settings, resetting: reset)))
            }
            let done = (try? await admin.alterTogether(changes)) ?? []
            for (name, changes) in changes where !done.contains(name.exact) {
                try await alter(.topic(name), changes)
            }
        }
        for name in keptDefaults.sorted() {
            session.note(
                "this cluster has another default for \(name); topics keep their old value")
        }
        for group in saved.groups {
            try await alter(.group(group.id), Self.changes(to: group.settings))
        }
        for quota in saved.quotas {
            try await reportingRefusal {
                try await admin.alterQuotas(of: quota.entity, [(quota.name, quota.value)])
            }
        }
        try await reportingRefusal {
            for start in stride(from: 0, to: saved.acls.count, by: 1000) {
                try await admin.add(Array(saved.acls[start...].prefix(1000)))
            }
        }
    }

    private static func changes(to settings: [String: String], resetting names: [String] = [])
        -> [SettingChange]
    {
        settings.sorted { $0.key < $1.key }.map { .set(name: $0.key, value: $0.value) }
            + names.sorted().map { .reset(name: $0) }
    }

    /// Applies the changes together. If that is refused, it applies as many as it can.
    private func alter(_ owner: SettingOwner, _ changes: [SettingChange]) async throws {
        if changes.isEmpty { return }
        do { try await admin.alter(owner, changes) } catch ClientError.refused {
            for change in changes {
                try await reportingRefusal { try await admin.alter(owner, [change]) }
            }
        }
    }

    private func reportingRefusal(_ change: () async throws -> Void) async throws {
        do { try await change() } catch ClientError.refused(let refusal) {
            reportRefusal(.refused(refusal))
            wasRefused = true
        }
    }
}
