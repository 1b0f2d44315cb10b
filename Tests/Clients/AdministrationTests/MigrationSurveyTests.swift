internal import ApusMetadata
internal import ApusPrimitives
internal import Testing

@testable internal import ApusAdministration

@Suite("What stands in the way of a migration") struct MigrationSurveyTests {
    private typealias Given = MigrationSurvey.Given

    /// A healthy cluster at the levels.
    private func survey(_ levels: KeyValuePairs<String, Int16> = ["metadata.version": 30])
        -> MigrationSurvey
    {
        MigrationSurvey(features: levels.map { FeatureLevel(name: $0, level: $1) }, voters: 3)
    }

    private func lines(_ findings: [MigrationFinding]) -> [String] {
        findings.map { "\($0.severity.rawValue): \($0.problem)" }
    }

    private func lines(_ survey: MigrationSurvey) -> [String] {
        lines(survey.findingsForApus(withFilesOf: [BrokerID(1)]))
    }

    @Test("the default features of Kafka 4.3 are not in the way")
    func defaultFeatures() {
        let survey = survey([
            "metadata.version": 30, "share.version": 1, "streams.version": 1, "group.version": 1,
            "transaction.version": 2, "eligible.leader.replicas.version": 1, "kraft.version": 1,
        ])
        #expect(lines(survey) == [])
    }

    @Test("each subscription to client metrics gets a note")
    func clientMetrics() {
        var survey = survey()
        survey.clientMetrics = ["producers"]
        #expect(lines(survey).count == 1)
        #expect(lines(survey).allSatisfy { $0.hasPrefix("note") && $0.contains("producers") })
    }

    @Test("ZooKeeper and metadata versions outside the range are blockers")
    func metadataVersions() {
        let surveys = [
            survey([:]), survey(["metadata.version": 6]), survey(["metadata.version": 34]),
        ]
        for (survey, action) in zip(surveys, ["to KRaft", "upgrade", "metadata.version=33"]) {
            let findings = survey.findingsForApus(withFilesOf: [])
            #expect(findings.map(\.severity) == [.blocker])
            #expect(findings.first?.action.contains(action) == true)
        }
    }

    @Test("a level that only a later Kafka has is a blocker")
    func laterLevel() {
        let findings = survey(["metadata.version": 30, "streams.version": 2])
            .findingsForApus(withFilesOf: [])
        #expect(
            findings.map(\.action) == ["Lower it with 'apus feature downgrade streams.version=1'."])
    }

    @Test("settings of brokers are checked, except those of a file that was read")
    func brokerSettings() {
        var survey = survey()
        let policy = Given(name: "create.topic.policy.class.name", value: "a.B", isDynamic: false)
        let tokens = Given(name: "delegation.token.secret.key", value: nil, isDynamic: false)
        let password = Given(name: "ssl.keystore.password", value: nil, isDynamic: false)
        survey.brokers = [
            (BrokerID(1), [policy, Given(name: "listeners", value: "PLAINTEXT://:1")]),
            (BrokerID(2), [policy, tokens, password]),
        ]
        survey.allBrokers = [
            Given(name: "min.insync.replicas", value: "2"),
            Given(name: "num.io.threads", value: "9"),
        ]
        let starts = [
            "note: all brokers: the dynamic setting num.io.threads", "blocker: broker 1: listeners",
            "blocker: broker 2: server.properties: create.topic.policy.class.name",
            "blocker: broker 2: delegation.token.secret.key",
            "note: broker 2: server.properties was not given",
        ]
        let lines = lines(survey)
        #expect(lines.count == starts.count, "\(lines)")
        for (line, start) in zip(lines, starts) { #expect(line.hasPrefix(start)) }
    }

    @Test("tiered topics and lagging replicas are blockers, and a pause is a note")
    func topics() {
        var survey = survey()
        survey.topics = [
            .init(name: "tiered", settings: [Given(name: "remote.storage.enable", value: "true")]),
            .init(name: "good", partitions: [.init(replicas: 3, inSync: 3)], minimumInSync: 2),
            .init(name: "behind", partitions: (0..<12).map { _ in .init(replicas: 3, inSync: 2) }),
            .init(name: "single", partitions: [.init(replicas: 1, inSync: 1)]),
            .init(name: "tight", partitions: [.init(replicas: 2, inSync: 2)], minimumInSync: 2),
        ]
        survey.failures = ["not authorized"]
        let parts = [
            "blocker: topic tiered: remote.storage.enable", "behind-9 and 2 more: offline",
            "note: topic single: one replica", "note: topic tight: min.insync.replicas",
            "blocker: the check is incomplete",
        ]
        let lines = lines(survey)
        #expect(lines.count == parts.count, "\(lines)")
        for (line, part) in zip(lines, parts) { #expect(line.contains(part)) }
    }

    @Test("settings of groups and static members of streams groups are checked")
    func groups() {
        var survey = survey()
        let settings = [
            ("streams.num.standby.replicas", "1"), ("streams.assignor.name", "sticky"),
            ("streams.num.warmup.replicas", "4"), ("streams.later", "1"),
        ]
        survey.groups = [
            .init(id: "a", settings: settings.map { Given(name: $0, value: $1) }),
            .init(id: "b", settings: [Given(name: "streams.assignor.name", value: "custom")]),
        ]
        survey.staticStreamsGroups = ["c"]
        let starts = [
            "note: group a: in Apus, streams.num.warmup.replicas has no effect",
            "note: group a: streams.later is not a group setting",
            "blocker: group b: streams.assignor.name=custom", "blocker: group c: Apus refuses",
        ]
        let lines = lines(survey)
        #expect(lines.count == starts.count, "\(lines)")
        for (line, start) in zip(lines, starts) { #expect(line.hasPrefix(start)) }
    }

    @Test("share.version 2 and dead letters are in the way back")
    func back() {
        #expect(survey(["share.version": 1]).findingsForKafka.map(\.severity) == [.note])
        let tiered = survey(["apus.archive.version": 1]).findingsForKafka
        #expect(tiered.map(\.severity) == [.blocker, .note])
        let standby = survey(["apus.standby.version": 1]).findingsForKafka
        #expect(standby.map(\.severity) == [.blocker, .note])
        var survey = survey(["metadata.version": 30, "share.version": 2])
        let setting = Given(name: "errors.deadletterqueue.topic.name", value: "dlq.jobs")
        survey.groups = [.init(id: "a", settings: [setting])]
        let blockers = survey.findingsForKafka.filter { $0.severity == .blocker }
        #expect(blockers.map(\.subject) == [.feature, .group])
        // Only Kafka 4.4 can take this cluster over, and it has both.
        survey.features = self.survey(["metadata.version": 31, "share.version": 2]).features
        #expect(survey.findingsForKafka.map(\.severity) == [.note])
    }
}
