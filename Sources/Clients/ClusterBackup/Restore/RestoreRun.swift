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
            for (group, offsets) in plan.offsets.sorted(by: { $0.key < $1.key }) {
                for (name, partitions) in offsets {
                    guard let topic = topics[name] else { continue }
                    try await cluster.commit(partitions, in: topic, for: group.text)
                }
            }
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
        for (group, starts) in plan.shareStarts.sorted(by: { $0.key < $1.key }) {
            try await reportingRefusal {
                try await cluster.untilSettled {
                    let failures = try await admin.setShareOffsets(of: group.text, to: starts)
                    if let first = failures.min(by: { $0.key < $1.key }) { throw first.value }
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
        try await create(marker.topic, partitions: 1, replicas: min(brokerCount, 3), [:])
        return marker
    }

    // MARK: Topics and records

    private func create(
        _ name: String, partitions: Int32, replicas: Int?, _ settings: [String: String]
    ) async throws {
        do {
            _ = try await admin.create(
                NewTopic(
                    name: name, partitions: partitions,
                    replicationFactor: replicas.map { Int16(clamping: $0) },
                    settings: settings.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }))
        } catch let error as ClientError where error.isExistingTopic {}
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
        for topic in topics {
            let (name, count) = (topic.name, topic.partitionCount)
            var replicas: Int? = min(Int(topic.replicationFactor), brokerCount)
            // The number of brokers has chosen that count, and not a user.
            if let count = replicas, count == brokerCount || isOfSingleNode {
                replicas = await admin.replicationFactor(atLeast: count, ofNew: name)
            }
            var loading = Self.loadingSettings
            // It is created as `delete`, and a tiered topic could not be compacted afterwards.
            if tiersNewTopics, topic.isCompacted { loading[Self.tiering] = "false" }
            var all = fitted(topic.settings, of: .topic(name), isQuiet: true).merging(loading) {
                $1
            }
            all["remote.log.copy.disable"] = nil
            // The last step reports the setting that is refused.
            let choices = [all, Self.withoutTiering(all), loading]
            for (index, settings) in choices.enumerated() {
                do {
                    try await create(name, partitions: count, replicas: replicas, settings)
                    break
                } catch let error as ClientError
                    where error.code == .invalidConfig && index < choices.count - 1
                {}
            }
            created[name] = try await cluster.untilSettled {
                try await cluster.describe(topics: [name]).topic(name)
            }
            guard created[name]?.partitions.count == Int(count) else { throw foreign(name) }
            if name == RegistryTopic.name { try await prepareRegistryTopic() }
        }
        return created
    }

    /// Gives the loading settings to a topic that a registry has created.
    private func prepareRegistryTopic() async throws {
        let name = RegistryTopic.name
        session.note(
            "schemas that were registered after the backup are not restored. Keep a gateway that "
                + "knew them running until it has reserved their ids; without one, import a schema "
                + "with a higher id before clients register any")
        guard try await !isLoading(name), try await RegistryTopic.isUnused(in: cluster) else {
            return
        }
        try await admin.alter(
            .topic(name),
            Self.loadingSettings.sorted { $0.key < $1.key }.map {
                .set(name: $0.key, value: $0.value)
            })
        let deadline = cluster.deadline
        while try await !isLoading(name), cluster.clock.monotonic() < deadline {
            await cluster.pause(milliseconds: 50)
        }
    }

    private func isLoading(_ topic: String) async throws -> Bool {
        let settings = try await cluster.untilSettled {
            try await admin.settings(of: .topic(topic)).values { $0.source == .own }
        }
        return Self.loadingSettings.allSatisfy { settings[$0.key] == $0.value }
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
        for (name, topic) in topics.sorted(by: { $0.key < $1.key }) {
            let (starts, ends) = try await cluster.untilSettled {
                (
                    try await cluster.offsets(of: topic.partitionIDs, at: .earliest),
                    try await cluster.offsets(of: topic.partitionIDs, at: .latest)
                )
            }
            let isLoading = try await isLoading(name)
            for partition in topic.partitionIDs {
                let end = ends[partition] ?? .zero
                guard isLoading || end.rawValue >= plan.counts[partition] ?? 0 else {
                    throw foreign(name)
                }
                jobs.append(
                    PartitionRestore(
                        partition: partition, topicID: topic.id,
                        existing: min(starts[partition] ?? .zero, end)..<end, producer: producer,
                        plan: plan, cluster: cluster))
            }
        }
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (number, job) in jobs.enumerated() {
                if number >= Self.parallelPartitions { try await group.next() }
                group.addTask { try await job.run() }
            }
            while try await group.next() != nil {}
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
        try await alter(.allBrokers, to: fitted(saved.allBrokers, of: .allBrokers))
        // The marker has no settings of its own, so it shows what a topic inherits here.
        let defaults = try await allSettings(of: marker.topic)
        var keptDefaults: Set<String> = []
        for topic in plan.backup.userTopics {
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
            try await alter(
                .topic(topic.name), to: settings,
                resetting: Self.loadingSettings.keys.filter { settings[$0] == nil })
        }
        for name in keptDefaults.sorted() {
            session.note(
                "this cluster has another default for \(name); topics keep their old value")
        }
        for group in saved.groups { try await alter(.group(group.id), to: group.settings) }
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

    /// Applies the changes together. If that is refused, it applies as many as it can.
    private func alter(
        _ owner: SettingOwner, to settings: [String: String], resetting names: [String] = []
    ) async throws {
        let changes =
            settings.sorted { $0.key < $1.key }.map {
                SettingChange.set(name: $0.key, value: $0.value)
            }
            + names.sorted().map { SettingChange.reset(name: $0) }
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
