internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSettings
internal import ApusTestSupport
internal import ApusWireProtocol
internal import Testing

@testable internal import ApusAdministration

@Suite("What stands in the way back to Kafka") struct WayBackTests {
    private typealias Given = MigrationSurvey.Given

    /// A healthy cluster that Kafka 4.3 can take over.
    private var survey = MigrationSurvey(
        features: [FeatureLevel(name: "metadata.version", level: 30)], voters: 3)
    private let file = [
        "node.id", "process.roles", "controller.listener.names", "controller.quorum.voters",
    ].map {
        Given(name: $0, value: "x", isDynamic: false)
    }

    /// Without the note about the levels, which every cluster gets.
    private var lines: [String] {
        survey.findingsForKafka.filter { $0.subject != .feature || $0.severity != .note }
            .map { "\($0.severity.rawValue): \($0.problem)" }
    }

    private mutating func give(_ settings: KeyValuePairs<String, String>) {
        let own = file + settings.map { Given(name: $0, value: $1, isDynamic: false) }
        survey.brokers = (1...3).map { (BrokerID($0), own) }
    }

    @Test("exactly the settings that Kafka 4.3 lacks are reported")
    mutating func everySetting() throws {
        let text = try PosixFileSystem().readAll(fixture("kafka-4.3-settings.txt"), limit: 1 << 20)
        let known = String(decoding: text.array, as: UTF8.self).split(separator: "\n")
            .map { String($0) }
        let advice = "if Kafka has it, add it to kafka-4.3-settings.txt; if not, say Apus only"
        let healthy = survey
        let tables = [
            ConfigurationKey.brokerKeys, ConfigurationKey.topicKeys, ConfigurationKey.ownGroupKeys,
        ]
        for (table, keys) in tables.enumerated() {
            for key in keys where !key.isInternal {
                #expect(
                    (key.origin == .kafka) == known.contains(key.name), "\(key.name): \(advice)")
                survey = healthy
                let given = [Given(name: key.name, value: key.defaultText)]
                switch table {
                case 0: survey.allBrokers = given
                case 1: survey.topics = [.init(name: "t", settings: given)]
                default: survey.groups = [.init(id: "g", settings: given)]
                }
                let isQuiet = key.origin == .kafka || key.origin == .zooKeeper
                #expect(lines.count == (isQuiet ? 0 : 1), "\(key.name)")
            }
        }
    }

    @Test("every level that Kafka 4.3 lacks is a blocker")
    mutating func everyLevel() {
        let highest: [String: Int16] = [
            "eligible.leader.replicas.version": 1, "group.version": 1, "kraft.version": 1,
            "share.version": 1, "streams.version": 1, "transaction.version": 2,
        ]
        let version = survey.features
        for feature in SupportedFeatures.all(withArchives: true)
        where feature.name != MetadataVersion.featureName {
            survey.features = version + [FeatureLevel(name: feature.name, level: feature.maximum)]
            let isNew = feature.maximum > highest[feature.name, default: 0]
            #expect(lines.count { $0.hasPrefix("blocker") } == (isNew ? 1 : 0), "\(feature.name)")
        }
    }

    @Test("an address range is a blocker unless the cluster needs Kafka 4.4")
    mutating func hosts() {
        survey.acls = ["*", "10.0.0.1", "1:2:3:4:5:6:7:8", "10.0.0.0/8", "2001:db8::1"].map {
            host in
            var acl = ACL()
            (acl.principal, acl.host, acl.permission) = ("User:a", host, .deny)
            (acl.resource, acl.name) = (.topic, "t")
            return acl
        }
        let range =
            "blocker: ACL User:a from 10.0.0.0/8 on topic t: Kafka 4.3 has no address ranges"
        #expect(lines.count == 2 && lines[0].hasPrefix(range), "\(lines)")
        survey.features = [FeatureLevel(name: "metadata.version", level: 31)]
        #expect(lines.count == 1 && lines[0].hasPrefix("note: ACL User:a from 2001:db8::1"))
    }

    @Test("the record of an ACL spells an IPv6 address as Java does")
    func storedHosts() throws {
        for (host, stored) in [
            ("::1", "0:0:0:0:0:0:0:1"), ("2001:DB8::0a", "2001:db8:0:0:0:0:0:a"),
            ("10.0.0.1", "10.0.0.1"), ("2001:db8::/32", "2001:db8::/32"), ("*", "*"),
        ] {
            let rule = AccessRule(
                pattern: AccessPattern(type: .topic, kind: .literal, name: "t"),
                principal: Principal(user: "a"), host: host, operation: .read, permission: .deny)
            let record = rule.record(id: .random(PosixRandom()))
            #expect(record.host == stored && AccessRule(record) == rule)
        }
    }

    @Test("gaps are named with their topics, and synced topics get one note")
    mutating func gapsAndSyncs() {
        survey.topicsWithGaps = ["__transaction_state", "orders"]
        #expect(lines.count == 1 && lines[0].hasPrefix("note: topic orders: a gap skips"))
        survey.topics = [.init(name: "a", isSynced: true), .init(name: "b", isSynced: true)]
        #expect(lines.count { $0.contains("Kafka does not sync") } == 1)
    }

    @Test("a tiered topic is named")
    mutating func tieredTopic() {
        let tiered = Given(name: "remote.storage.enable", value: "true")
        survey.topics = [.init(name: "t", settings: [tiered])]
        #expect(lines.count == 1 && lines[0].hasPrefix("blocker: topic t: remote.storage.enable"))
    }

    @Test("a file that Kafka reads in another way is reported")
    mutating func files() {
        give([
            "ssl.keystore.location": "/a.pem", "ssl.keystore.type": "pem",
            "ssl.client.auth": "required",
        ])
        #expect(lines == [])
        give(["listener.name.a.ssl.truststore.location": "/ca.pem"])
        #expect(lines.count == 1 && lines[0].contains("looks like a PEM file"))
        give(["listeners": "SASL_SSL://:1", "ssl.client.auth": "required"])
        #expect(lines.count == 1 && lines[0].contains("does not apply ssl.client.auth"))
        give(["zookeeper.connect": "z"])
        #expect(lines == [])
        survey.brokers = (1...3).map {
            (BrokerID($0), [Given(name: "zookeeper.connect", value: "z")])
        }
        #expect(lines.count == 1 && lines[0].hasPrefix("blocker: brokers 1, 2, 3: Kafka cannot"))

        let factor = Given(name: "offsets.topic.replication.factor", value: "1")
        survey.brokers = [(BrokerID(1), [factor, Given(name: "broker.id", value: "1")])]
        survey.hiddenTopics = ["__share_group_state"]
        let parts = [
            "without process.roles, controller.listener.names, controller.quorum.bootstrap.servers",
            "__transaction_state does not exist",
            "topic __share_group_state: not checked",
        ]
        #expect(lines.count == parts.count, "\(lines)")
        for (line, part) in zip(lines, parts) { #expect(line.contains(part)) }
    }
}
