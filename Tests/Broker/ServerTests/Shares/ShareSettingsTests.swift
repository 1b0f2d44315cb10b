import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusServer
@testable import ApusSettings

@Suite("Settings of share groups") struct ShareSettingsTests {
    private func own(_ settings: [String: String]) -> ResourceConfiguration {
        var own = ResourceConfiguration()
        for (name, value) in settings { own[name] = value }
        return own
    }

    @Test("the declared defaults are those of the types")
    func defaults() throws {
        let broker = try BrokerConfiguration()
        #expect(broker.groups.share == ShareGroupSettings())
        #expect(broker.groups.streams == StreamsGroupSettings())
        #expect(broker.shareCoordinator == ShareCoordinatorSettings())
        let names = ConfigurationKey.ownGroupKeys.map(\.name)
        #expect(names == names.sorted())
        let declared = ConfigurationKey.ownGroupKeys.map { ($0.name, $0.defaultText ?? "") }
        #expect(
            broker.groups.share.with(own(Dictionary(uniqueKeysWithValues: declared)))
                == ShareGroupSettings())
    }

    @Test("a group's own settings win, unless they are out of range")
    func ownSettings() throws {
        var expected = try BrokerConfiguration(["group.share.delivery.count.limit": "3"]).groups
            .share
        let settings = expected.with(
            own([
                "share.session.timeout.ms": " 50000 ", "share.heartbeat.interval.ms": "6000",
                "share.assignment.interval.ms": "0", "share.record.lock.duration.ms": "20000",
                "share.delivery.count.limit": "99999", "share.partition.max.record.locks": "300",
                "share.auto.offset.reset": "latest", "share.isolation.level": "read_uncommitted",
                "share.renew.acknowledge.enable": "FALSE",
                "errors.deadletterqueue.topic.name": "dlq.g",
                "errors.deadletterqueue.copy.record.enable": "true",
            ]))
        (expected.sessionTimeout, expected.heartbeatInterval) = (50_000, 6000)
        (expected.assignmentInterval, expected.lockDuration) = (0, 20_000)
        (expected.maximumLocks, expected.offsetReset) = (300, .latest)
        (expected.readsCommitted, expected.allowsRenewal) = (false, false)
        (expected.deadLetterTopic, expected.copiesDeadLetters) = ("dlq.g", true)
        #expect(settings == expected && settings.deliveryLimit == 3)
    }

    @Test("by_duration takes days, hours, minutes and seconds")
    func durations() {
        let valid: [String: Int64] = [
            "PT1H": 3_600_000, "p2d": 172_800_000, "P1DT2H3M4.5S": 93_784_500, "PT0S": 0,
            "PT90M": 5_400_000, "PT0,0019S": 1,
        ]
        for (text, time) in valid {
            #expect(
                ShareGroupSettings.OffsetReset("by_duration:\(text)")
                    == .byDuration(milliseconds: time), "\(text)")
        }
        for text in [
            "", "P", "PT", "P1DT", "P1H", "P1M", "P1W", "-PT1H", "PT-1H", "PTH", "PT1S1M", "PT1.5H",
            "1H", "PT1Hx", "P99999999999999999D", "PT٣H",
        ] {
            #expect(ShareGroupSettings.OffsetReset("by_duration:\(text)") == nil, "\(text)")
        }
    }

    @Test("a group's value is checked, and the error names the rule")
    func validation() throws {
        let broker = try BrokerConfiguration(["group.share.max.delivery.count.limit": "20"])
        func problem(_ name: String, _ value: String) -> String? {
            ConfigurationRules.validateGroup(name, value)
                ?? ConfigurationRules.validateGroup(own: [name: value], broker: broker)
        }
        #expect(problem("share.delivery.count.limit", "20") == nil)
        #expect(problem("errors.deadletterqueue.topic.name", "") == nil)
        for (name, value, reason) in [
            ("share.delivery.count.limit", "21", "group.share.max.delivery.count.limit"),
            ("share.record.lock.duration.ms", "14999", "group.share.min.record.lock.duration.ms"),
            ("share.partition.max.record.locks", "4001", "max.partition.max.record.locks"),
            ("share.auto.offset.reset", "none", "earliest, latest"),
            ("share.isolation.level", "serializable", "read_committed"),
            ("errors.deadletterqueue.topic.name", "letters", "begin with 'dlq.'"),
            ("errors.deadletterqueue.topic.name", "__letters", "'__'"),
            ("errors.deadletterqueue.topic.name", "dlq.a b", "ASCII"),
        ] {
            #expect(problem(name, value)?.contains(reason) == true, "\(name)=\(value)")
        }
    }

    @Test("a value of the wrong type stops a start, and one without effect is a warning")
    func tolerance() throws {
        #expect(throws: ConfigurationProblems.self) {
            try ConfigurationLoader.load(["group.share.max.size": "many"], hostName: "here")
        }
        let (broker, warnings) = try ConfigurationLoader.load(
            [
                "group.share.heartbeat.interval.ms": "100",
                "group.share.enable": "true",
            ], hostName: "here")
        #expect(warnings.count == 2, "\(warnings)")
        #expect(broker.groups.share.heartbeatInterval == 100)
        let consumer = ["consumer.session.timeout.ms": "50000"]
        #expect(ConfigurationRules.validateGroup(own: consumer, broker: broker) == nil)
    }

    @Test("a dead-letter topic cannot be set while a broker lacks it", arguments: [Int16(1), 2])
    func mixedCluster(level: Int16) throws {
        var replay = MetadataReplay(from: MetadataImage(clusterID: ""))
        let broker = RegisterBrokerRecord.with {
            $0.brokerId = 4
            $0.features = [.with { ($0.name, $0.maxSupportedVersion) = ("share.version", level) }]
        }
        try replay.replay([.registerBroker(broker)], at: .zero, epoch: .zero)
        let problem = DeclaredSettings(broker: try BrokerConfiguration()).problem(
            with: own(["errors.deadletterqueue.topic.name": "dlq.g"]),
            on: ConfigResource(.group, "g"), in: replay.published)
        #expect(problem?.contains("broker 4") == (level == 1 ? true : nil))
    }
}
