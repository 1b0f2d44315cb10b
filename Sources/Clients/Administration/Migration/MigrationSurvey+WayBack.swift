internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
internal import ApusWireProtocol

extension MigrationSurvey {
    /// What stands in the way of Kafka 4.3, or of 4.4 if the cluster's `metadata.version` needs it.
    package var findingsForKafka: [MigrationFinding] {
        levelFindings + aclFindings + lostSettingFindings + fileFindings + internalTopicFindings
            + syncFindings + auditFindings + gapFindings + backlogFindings + restartFindings
    }

    private var version: MetadataVersion {
        MetadataVersion(rawValue: level(of: MetadataVersion.featureName))
    }

    /// Whether only Kafka 4.4 and later can take the cluster over.
    private var needsKafka44: Bool { version >= .withDeadLetters }

    private var levelFindings: [MigrationFinding] {
        var findings: [MigrationFinding] = []
        let shares = level(of: SupportedFeatures.shares.name)
        if shares > 1, !needsKafka44 {
            findings.append(
                .blocker(
                    .feature, "the cluster is at share.version \(shares), and Kafka 4.3 supports 1",
                    "Lower it with 'apus feature downgrade share.version=1', then wait until every node "
                        + "has written a metadata snapshot."))
        }
        let archives = SupportedFeatures.archives.name
        if level(of: archives) > 0 {
            findings.append(
                .blocker(
                    .feature, "the cluster uses tiered storage, and Kafka cannot read its archives",
                    "Turn it off for every topic, run 'apus feature downgrade \(archives)=0', then "
                        + "wait until every node has written a metadata snapshot."))
        }
        let standby = SupportedFeatures.standby.name
        if level(of: standby) > 0 {
            findings.append(
                .blocker(
                    .feature, "the cluster is or was a standby, and Kafka cannot read its metadata",
                    "Promote it, run 'apus feature downgrade \(standby)=0', then wait until every "
                        + "node has written a metadata snapshot."))
        }
        return findings + [
            .note(
                .feature,
                "the cluster is at metadata.version \(version) and share.version \(shares)",
                needsKafka44
                    ? "Use Kafka 4.4 or later."
                    : "Use a release of Kafka that supports both. Share groups and streams groups need 4.2 or later."
            )
        ]
    }

    // MARK: ACLs

    private var aclFindings: [MigrationFinding] {
        MigrationFinding.merged(
            acls.compactMap { acl in
                let host = acl.host ?? AccessRule.anyHost
                let name =
                    "\(acl.principal ?? "") from \(host) on \(acl.resource) \(acl.name ?? "")"
                return finding(aboutHost: host, denies: acl.permission == .deny).map { (name, $0) }
            })
    }

    private func finding(aboutHost host: String, denies: Bool) -> MigrationFinding? {
        let result = denies ? "Deny would stop applying" : "Allow would stop applying"
        if host.contains("/") {
            if needsKafka44 { return nil }
            return .blocker(
                .acl, "Kafka 4.3 has no address ranges, so the \(result)",
                "Replace the range with single addresses or *, or use Kafka 4.4, which applies it.")
        }
        // DescribeAcls does not show how an address is spelt in the metadata.
        guard AccessRule.storedForm(of: host) != host else { return nil }
        return .note(
            .acl,
            "Kafka does not recognize an IPv6 address that Apus 0.4 or earlier has stored, so the \(result)",
            "If the ACL is that old, remove it and add it again; it does not apply in between. "
                + "This note stays, because the check cannot tell an ACL's age.")
    }

    // MARK: Settings

    private var lostSettingFindings: [MigrationFinding] {
        func findings(
            _ subject: MigrationFinding.Subject, _ owners: [(name: String, settings: [Given])],
            _ declaration: (String) -> ConfigurationKey?
        ) -> [(owner: String, finding: MigrationFinding)] {
            owners.flatMap { owner in
                var found: [MigrationFinding] = []
                for setting in owner.settings {
                    guard let key = declaration(setting.name),
                        let finding = finding(about: key, setting.value, subject),
                        !found.contains(finding)
                    else { continue }
                    found.append(finding)
                }
                return found.map { (owner.name, $0) }
            }
        }
        let ofAll = findings(.broker, [("all brokers", allBrokers)], ConfigurationKey.broker)
        return ofAll.map { $0.finding.about($0.owner) }
            + MigrationFinding.merged(
                findings(
                    .broker, brokers.map { ("\($0.id)", $0.settings) }, ConfigurationKey.broker))
            + MigrationFinding.merged(
                findings(.topic, topics.map { ($0.name, $0.settings) }, ConfigurationKey.topic))
            + MigrationFinding.merged(
                findings(.group, groups.map { ($0.id, $0.settings) }, ConfigurationKey.group))
    }

    private func finding(
        about key: ConfigurationKey, _ value: String?, _ subject: MigrationFinding.Subject
    ) -> MigrationFinding? {
        if key.name == "remote.storage.enable", value.flatMap(ConfigurationText.boolean) == true {
            return .blocker(
                subject, "remote.storage.enable=true: Kafka cannot read the archived records",
                "Turn tiered storage off, which deletes the records that are only in the bucket.")
        }
        switch key.origin {
        // `fileFindings` reports a cluster that needs ZooKeeper.
        case .kafka, .zooKeeper: return nil
        case .kafka44 where needsKafka44: return nil
        case .kafka44 where key.isOfDeadLetters && subject == .group:
            return .blocker(
                .group, "Kafka 4.3 has no dead letters, and would drop these records",
                "Remove errors.deadletterqueue.* with 'apus config unset --group'.")
        case .kafka44:
            return .note(
                subject, "Kafka 4.3 ignores \(key.name)", "Check that you can do without it.")
        case .apus:
            return .note(
                subject, "only Apus has \(key.name), so Kafka ignores it",
                "Check that you can do without it.")
        }
    }

    // MARK: What Apus does without being asked

    private var syncFindings: [MigrationFinding] {
        guard topics.contains(where: \.isSynced) else { return [] }
        return [
            .note(
                .cluster,
                "Kafka does not sync records before it acknowledges them, so a power cut of all replicas can lose acknowledged ones",
                "Keep the replicas on separate power, or set log.flush.interval.messages=1 for Kafka, which is slow."
            )
        ]
    }

    private var auditFindings: [MigrationFinding] {
        guard (topics.map(\.name) + hiddenTopics).contains(where: TopicName.isAudit) else {
            return []
        }
        return [
            .note(
                .cluster,
                "Kafka writes no audit events, and \(TopicName.audit) is an ordinary topic to it",
                "An ACL for all topics then opens it. Delete it, or add an ACL that denies it.")
        ]
    }

    private var backlogFindings: [MigrationFinding] {
        let waiting = MigrationFinding.blocker(
            .group,
            "records wait for a due time or a retry, and Kafka would deliver them at once, with finished ones between them",
            "Stop producing records with due times, and let the group work off those that wait.")
        let kept = MigrationFinding.blocker(
            .group,
            "failed records are kept, and Kafka would deliver them once more and then drop them",
            "Send them again with 'apus group resend' and let the group finish them, or discard them."
        )
        let resent = MigrationFinding.blocker(
            .group,
            "records that were sent again are not finished, and Kafka would drop them at their first failure",
            "Let the group finish them.")
        return MigrationFinding.merged(
            waitingShareGroups.map { ($0, waiting) } + keepingShareGroups.map { ($0, kept) }
                + resendingShareGroups.map { ($0, resent) })
    }

    private var gapFindings: [MigrationFinding] {
        let finding = MigrationFinding.note(
            .topic,
            "a gap skips a million offsets or more, which Kafka's tools count as records and as lag",
            "Let every group read past the gap first. Kafka's retention may delete it, which resets a group that is before it."
        )
        // A coordinator's topic has no readers but the brokers.
        return MigrationFinding.merged(
            topicsWithGaps.filter { !InternalTopics.contains($0) }.map { ($0, finding) })
    }

    private var fileFindings: [MigrationFinding] {
        MigrationFinding.merged(
            brokers.flatMap { broker in
                let given = Dictionary(broker.settings.map { ($0.name, $0.value ?? "") }) { $1 }
                return Self.findings(aboutFile: given).map { ("\(broker.id)", $0) }
            })
    }

    private static func findings(aboutFile given: [String: String]) -> [MigrationFinding] {
        var findings: [MigrationFinding] = []
        let required = [
            ["node.id", "broker.id"], ["process.roles"], ["controller.listener.names"],
            ["controller.quorum.bootstrap.servers", "controller.quorum.voters"],
        ]
        let missing = required.filter { $0.allSatisfy { given[$0] == nil } }.map { $0[0] }
        if given["zookeeper.connect"] != nil, given["process.roles"] == nil {
            findings.append(
                .blocker(
                    .broker, "Kafka cannot find the controllers through zookeeper.connect",
                    "Name them with process.roles and controller.quorum.bootstrap.servers instead.")
            )
        } else if !missing.isEmpty {
            findings.append(
                .note(
                    .broker, "Kafka does not start without \(missing.joined(separator: ", "))",
                    "Add what is missing to the server.properties for Kafka."))
        }
        for (name, path) in given.sorted(by: { $0.key < $1.key })
        where name.hasSuffix("store.location") && ConfigurationKey.broker(name)?.origin == .kafka {
            let type = name.dropLast("location".count) + "type"
            let general = type.split(separator: ".").suffix(3).joined(separator: ".")
            guard path.hasSuffix(".pem") || path.hasSuffix(".crt"),
                (given[String(type)] ?? given[general])?.uppercased() != "PEM"
            else { continue }
            findings.append(
                .note(
                    .broker, "\(name) looks like a PEM file, and Kafka does not detect the format",
                    "Set \(type)=PEM."))
        }
        let protocols = ["listeners", "listener.security.protocol.map"].compactMap { given[$0] }
        if given["ssl.client.auth", default: "none"].lowercased() != "none",
            protocols.contains(where: { $0.uppercased().firstRange(of: "SASL_SSL") != nil })
        {
            findings.append(
                .note(
                    .broker, "Kafka does not apply ssl.client.auth to SASL_SSL listeners",
                    "Set listener.name.NAME.ssl.client.auth for them, or they stop asking for certificates."
                ))
        }
        return findings
    }

    /// Apus creates these topics with as many replicas as there are brokers. Kafka waits for more brokers.
    private var internalTopicFindings: [MigrationFinding] {
        guard let settings = brokers.first?.settings else { return [] }
        let existing = topics.map(\.name) + hiddenTopics
        return [
            (CoordinatorTopic.offsets, "offsets.topic.replication.factor"),
            (CoordinatorTopic.transactions, "transaction.state.log.replication.factor"),
            (CoordinatorTopic.shareStates, "share.coordinator.state.topic.replication.factor"),
        ].compactMap { topic, name in
            let text =
                settings.first { $0.name == name }?.value
                ?? ConfigurationKey.broker(name)?.defaultText
            guard let factor = text.flatMap({ Int($0) }), factor > brokers.count,
                !existing.contains(topic)
            else { return nil }
            return .note(
                .cluster,
                "\(topic) does not exist yet, and Kafka cannot create it with \(factor) replicas on \(brokers.count.counted("broker"))",
                "Set \(name)=\(brokers.count) for Kafka.")
        }
    }
}
