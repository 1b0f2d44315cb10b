internal import ApusHTTP
internal import ApusHealth
import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol
internal import Synchronization
internal import Testing

@testable internal import ApusConsole

@Suite("The health check")
struct HealthTests {
    private func findings(_ fixture: Fixture) throws -> [String] {
        let reply = try JSONValue(try #require(fixture.send("POST /health")).body)
        return try #require(reply["findings"]?.elements).map { finding in
            ["severity", "label", "subject"].compactMap { finding[$0]?.text }.joined(separator: "|")
        }
    }

    private func metadata(brokers: [Int32]) -> MetadataResponse {
        var response = MetadataResponse()
        for id in brokers {
            response.brokers.append(.init())
            response.brokers[response.brokers.count - 1].nodeId = id
        }
        return response
    }

    @Test("a cluster without a controller needs care, though every broker responds")
    func noController() throws {
        let fixture = Fixture()
        fixture.broker.respond(with: metadata(brokers: [1]))
        #expect(try findings(fixture) == [])
        var quorum = DescribeQuorumResponse()
        quorum.topics = [.init()]
        quorum.topics[0].partitions = [.init()]
        quorum.topics[0].partitions[0].errorCode = ErrorCode.notLeaderOrFollower.rawValue
        fixture.broker.respond(with: quorum)
        #expect(try findings(fixture) == ["problem|no controller|Controllers"])
    }

    @Test("a share group is named once: as a problem if any broker finds it stalled")
    func shareGroups() throws {
        let fixture = Fixture()
        fixture.broker.respond(with: metadata(brokers: [1, 2]))
        var response = ListGroupsResponse()
        response.troubles = [("a", false), ("b", false), ("b", true)].map { group, isStalled in
            var trouble = ListGroupsResponse.Trouble()
            (trouble.groupId, trouble.isStalled) = (group, isStalled)
            return trouble
        }
        fixture.broker.respond(with: response)
        #expect(try findings(fixture) == ["problem|stalled|Group b", "warning|may stall|Group a"])
    }

    @Test("a group's progress may wait for its own topics' disks, so the advice names them too")
    func unstoredProgress() throws {
        let fixture = Fixture()
        fixture.broker.respond(with: metadata(brokers: [1]))
        var response = ListGroupsResponse()
        response.troubles = [.init()]
        response.troubles[0].isStalled = true
        fixture.broker.respond(with: response)
        let reply = try JSONValue(try #require(fixture.send("POST /health")).body)
        let sentence = try #require(reply["findings"]?.elements?.first?["sentence"]?.text)
        #expect(sentence.contains("brokers that lead its topics and __share_group_state"))
    }

    @Test("a broker that does not respond is a problem, and one that may not be checked a warning")
    func brokers() throws {
        let fixture = Fixture()
        fixture.broker.respond(with: metadata(brokers: [1, 8]))
        var refused = DescribeLogDirsResponse()
        refused.errorCode = ErrorCode.clusterAuthorizationFailed.rawValue
        fixture.broker.respond(with: refused)
        #expect(
            try findings(fixture) == [
                "problem|no response|Broker 8", "warning|not checked|Broker 1",
            ]
        )
    }

    @Test("every request carries the user's rights, and a path stays text")
    func rights() throws {
        var fixture = Fixture { $0.needsUserLogin = true }
        #expect(fixture.send("POST /health")?.status == .unauthorized)
        #expect(fixture.logIn("hers") == .ok)
        fixture.broker.respond(with: metadata(brokers: [1]))
        var directories = DescribeLogDirsResponse()
        directories.results = [.init()]
        directories.results[0].errorCode = ErrorCode.kafkaStorageError.rawValue
        directories.results[0].logDir = "/a\"\\\n"
        fixture.broker.respond(with: directories)
        let reply = try JSONValue(try #require(fixture.send("POST /health")).body)
        let sentence = reply["findings"]?.elements?.first?["sentence"]?.text
        #expect(sentence?.hasPrefix("/a\"\\\n of broker 1 is offline") == true)
        #expect(
            fixture.broker.asked.withLock { $0.map(\.user) } == Array(repeating: "ada", count: 6))
    }

    @Test(
        "a silent voter that fetches under another directory id has a new disk",
        arguments: [(100, "has a new disk"), (60_000, "is silent")])
    func newDisk(sinceFetch: Int, words: String) {
        var facts = ClusterFacts()
        facts.voters = [.init(BrokerID(3), hasFetched: true, sinceFetch: 90_000)]
        facts.observers = [.init(BrokerID(3), hasFetched: true, sinceFetch: Int64(sinceFetch))]
        #expect(facts.findings.count == 1 && facts.findings[0].sentence.contains(words))
    }

    @Test("a quorum of two voters is a warning", arguments: [1, 2, 3] as [Int32])
    func quorumSize(count: Int32) {
        var facts = ClusterFacts()
        facts.voters = (1...count).map { .init(BrokerID($0), hasFetched: true, sinceFetch: 0) }
        #expect(facts.findings.map(\.severity) == (count == 2 ? [.warning] : []))
    }

    @Test("partitions are counted by state, and a nearly full disk is a warning after them")
    func partitions() {
        var facts = ClusterFacts()
        for free: Int64 in [9, 10] {
            var directory = ClusterFacts.Directory("/d", of: BrokerID(1))
            (directory.freeBytes, directory.totalBytes) = (free, 100)
            facts.directories.append(directory)
        }
        for (topic, inSync) in [("a", 3), ("b", 2), ("b", 1), ("c", 0), ("d", 2)] {
            facts.addPartition(of: topic, hasLeader: inSync > 0, replicas: 3, inSync: inSync)
        }
        #expect(facts.findings.map(\.topics) == [["c"], ["b", "d"], []])
        #expect(facts.findings.map(\.severity) == [.problem, .problem, .warning])
        #expect(
            facts.findings[1].sentence
                == "3 partitions under-replicated; start with apus topic describe b")
    }

    @Test("topics with one replica are named if there are more brokers")
    func oneReplica() {
        var facts = ClusterFacts()
        for (topic, replicas) in [("a", 1), ("a", 1), ("b", 2), ("c", 1)] {
            facts.addPartition(of: topic, hasLeader: true, replicas: replicas, inSync: replicas)
        }
        #expect(facts.findings.isEmpty)
        facts.brokerCount = 5
        #expect(facts.findings.map(\.severity) == [.warning])
        #expect(
            facts.findings.first?.sentence
                == "one disk holds the only replica of 3 partitions of a, c; add replicas with "
                + "apus topic alter a --replicas 3 --execute")
    }
}
