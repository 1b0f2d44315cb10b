import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusServer

@Suite("A cluster of three nodes says how it is", .serialized)
struct ClusterStatusTests {
    private typealias Object = ClusterFixture.Object

    @Test("apus shows who leads the quorum, which voter lags, and which broker is fenced")
    func commands() async throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        var leaders: Set<Int> = []
        for node in 1...3 {
            let quorum = try #require(
                try await cluster.apus("quorum", "status", of: node).first)
            let voters = try #require(quorum["voters"] as? [Object])
            #expect(voters.compactMap { $0["node"] as? Int } == [1, 2, 3])
            #expect((quorum["observers"] as? [Object])?.isEmpty == true)
            try leaders.insert(#require(quorum["leader"] as? Int))
        }
        let leader = try #require(leaders.first)
        #expect(leaders.count == 1)

        func states() async throws -> [String] {
            try await cluster.apus("broker", "list", of: leader).map { broker in
                "\(broker["broker"] ?? "") \(broker["state"] ?? "")"
            }
        }
        try await eventually { try await states() == ["1 active", "2 active", "3 active"] }
        let gone = leader % 3 + 1
        cluster.stop(gone)
        try cluster.connect(to: leader).createTopic("t")
        try await eventually { try await states().contains("\(gone) fenced") }
        try await eventually {
            let quorum = try await cluster.apus("quorum", "status", of: leader).first
            let lags = (quorum?["voters"] as? [Object])?.compactMap { $0["lag"] as? Int } ?? []
            return lags.count == 3 && lags[gone - 1] > 0 && lags.count { $0 == 0 } == 2
        }
    }

    @Test("a broker that is fenced lives on, also beside the active controller")
    func fencedByMistake() throws {
        let cluster = try ClusterFixture(of: 1)
        try cluster.start([1])
        let controller = try cluster.connect(toControllerOf: 1)
        var request = BrokerHeartbeatRequest()
        (request.brokerId, request.wantFence) = (1, true)
        // Its epoch is the offset of its registration.
        let epoch = try (0..<50 as Range<Int64>).first { epoch in
            request.brokerEpoch = epoch
            return try controller.call(request, version: 1).errorCode == 0
        }
        request.brokerEpoch = try #require(epoch)
        let client = try cluster.connect(to: 1)
        func isFenced() throws -> Bool {
            try client.call(MetadataRequest(), version: 9).brokers.isEmpty
        }
        // Again and again, for it may be back before anybody looks.
        try eventually { try controller.call(request, version: 1).errorCode == 0 && isFenced() }
        try eventually { try !isFenced() }

        // The controller connects to a broker's address, so this one gets that of the first.
        let first = try #require(cluster.nodes[1]?.image.broker(BrokerID(1))?.endpoints.first)
        var second = BrokerRegistrationRequest()
        (second.brokerId, second.clusterId) = (2, cluster.nodes[1]?.clusterID ?? "")
        (second.logDirs, second.listeners) = ([UUID128(high: 7, low: 7)], [.init()])
        second.listeners[0].name = first.name
        (second.listeners[0].host, second.listeners[0].port) = (first.host, first.port)
        second.features = SupportedFeatures.all.map { range in
            var feature = BrokerRegistrationRequest.Feature()
            (feature.name, feature.maxSupportedVersion) = (range.name, range.maximum)
            return feature
        }
        try #require(try controller.call(second).errorCode == 0)

        // librdkafka does not reconnect after a response that has topics and no broker.
        var question = MetadataRequest()
        (question.topics, question.allowAutoTopicCreation) = ([.init()], false)
        question.topics?[0].name = "t"
        try eventually {
            _ = try controller.call(request, version: 1)
            let response = try client.call(question, version: 9)
            #expect(!response.brokers.isEmpty)
            return response.controllerId == -1 && response.brokers.map(\.nodeId) == [1, 2]
        }
    }

    @Test("metrics of every node name the same leader; one that stops is counted as fenced")
    func metrics() throws {
        let cluster = try ClusterFixture(of: 3, ["metrics.listener=127.0.0.1:0"])
        try cluster.start([1, 2, 3])
        func scrape(_ node: Int) throws -> PrometheusText {
            try HTTPClient(#require(cluster.nodes[node]), of: cluster).scrape()
        }
        let raft = "kafka_server_raftmetrics_"
        let leader = Int(try #require(try scrape(1)[raft + "current_leader"]))
        for node in 1...3 {
            let scrape = try scrape(node)
            let state = node == leader ? "leader" : "follower"
            #expect(scrape[raft + "current_leader"] == Double(leader))
            #expect(scrape[raft + "current_state", ["current_state": state]] == 1)
            #expect(scrape[raft + "number_of_voters"] == 3)
            #expect(scrape[raft + "number_of_observers"] == (node == leader ? 0 : nil))
            #expect((scrape[raft + "commit_latency_avg"] != nil) == (node == leader))
            #expect(try #require(scrape[raft + "high_watermark"]) > 0)
        }
        let elections = try scrape(leader)
        let longest = try #require(elections[raft + "election_latency_max"])
        #expect(try #require(elections[raft + "election_latency_avg"]) <= longest)

        let controller = "kafka_controller_kafkacontroller_"
        try eventually { try scrape(leader)[controller + "activebrokercount"] == 3 }
        let gone = leader % 3 + 1
        cluster.stop(gone)
        try eventually { try scrape(leader)[controller + "fencedbrokercount"] == 1 }
        let state = ["broker": "\(gone)"]
        #expect(try scrape(leader)[controller + "brokerregistrationstate", state] == 10)
    }
}
