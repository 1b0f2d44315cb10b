import ApusNetworking
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A client asks who makes up the cluster")
struct NodeTests {
    /// What Kafka's leader says: node 1 leads, node 2 is a record behind, nobody has heard of node 3.
    private static func quorum(errorCode: ErrorCode = .noError) -> DescribeQuorumResponse {
        func state(_ id: Int32, _ end: Int64, _ fetch: Int64, _ caughtUp: Int64)
            -> DescribeQuorumResponse.ReplicaState
        {
            var state = DescribeQuorumResponse.ReplicaState()
            state.replicaId = id
            state.logEndOffset = end
            (state.lastFetchTimestamp, state.lastCaughtUpTimestamp) = (fetch, caughtUp)
            return state
        }
        var partition = DescribeQuorumResponse.PartitionData()
        partition.errorCode = errorCode.rawValue
        partition.leaderId = errorCode == .noError ? 1 : -1
        partition.leaderEpoch = 4
        partition.highWatermark = 9
        partition.currentVoters = [
            state(3, -1, -1, -1), state(1, 10, 50_000, 50_000), state(2, 9, 49_900, 49_000),
        ]
        partition.observers = [state(7, 10, 49_990, 49_990)]
        var topic = DescribeQuorumResponse.TopicData()
        topic.topicName = "__cluster_metadata"
        topic.partitions = [partition]
        var listener = DescribeQuorumResponse.Listener()
        (listener.name, listener.host, listener.port) = ("CONTROLLER", "c2", 9093)
        var node = DescribeQuorumResponse.Node()
        node.nodeId = 2
        node.listeners = [listener]
        var response = DescribeQuorumResponse()
        response.topics = [topic]
        response.nodes = [node]
        return response
    }

    /// A broker that knows versions of the API up to `version`.
    private func broker(
        _ key: APIKey, upTo version: Int16, _ answer: any ResponseMessage
    ) throws -> FakeBroker {
        try FakeBroker { request in
            guard request.key == .apiVersions else {
                return .message(answer, version: request.version)
            }
            var versions = FakeBroker.everything()
            let place = versions.apiKeys.firstIndex { $0.apiKey == key.rawValue } ?? 0
            versions.apiKeys[place].maxVersion = version
            return .message(versions, version: request.version)
        }
    }

    @Test(
        "lag and silence of the quorum's nodes are told as far as the version has them",
        arguments: 0...2 as ClosedRange<Int16>)
    func quorumByVersion(version: Int16) async throws {
        let broker = try broker(.describeQuorum, upTo: version, Self.quorum())
        let quorum = try await withCluster(broker.endpoint) { try await Admin($0).quorum() }
        #expect((quorum.leader, quorum.epoch) == (BrokerID(1), LeaderEpoch(4)))
        #expect(quorum.highWatermark == Offset(9))
        #expect(quorum.voters.map(\.id.rawValue) == [1, 2, 3])
        #expect(quorum.voters.map(\.lag) == [0, 1, nil])
        #expect(quorum.voters[2].end == nil)
        #expect(
            quorum.voters.map(\.sinceFetch) == (version > 0 ? [0, 100, nil] : [nil, nil, nil]))
        #expect(quorum.voters[1].sinceCaughtUp == (version > 0 ? 1000 : nil))
        #expect(quorum.voters.map(\.address) == [nil, version > 1 ? "c2:9093" : nil, nil])
        #expect(quorum.observers.map(\.id.rawValue) == [7])
    }

    @Test("a quorum without a leader is told soon, with the voters that should run")
    func noLeader() async throws {
        let broker = try broker(
            .describeQuorum, upTo: 2, Self.quorum(errorCode: .notLeaderOrFollower))
        var text = ""
        do {
            _ = try await withCluster(broker.endpoint) { try await Admin($0).quorum() }
        } catch {
            text = "\(error)"
        }
        #expect(text.hasPrefix("the metadata quorum: it has no leader; a majority"))
        #expect(text.contains("2 at c2:9093"))
    }

    @Test("fenced brokers are told where the version has them", arguments: [0, 1, 2] as [Int16])
    func brokers(version: Int16) async throws {
        func entry(_ id: Int32, isFenced: Bool) -> DescribeClusterResponse.DescribeClusterBroker {
            var entry = DescribeClusterResponse.DescribeClusterBroker()
            (entry.brokerId, entry.host, entry.port) = (id, "b\(id)", 9092)
            entry.rack = "r"
            entry.isFenced = isFenced
            return entry
        }
        var response = DescribeClusterResponse()
        response.brokers = [entry(5, isFenced: true), entry(4, isFenced: false)]
        let broker = try broker(.describeCluster, upTo: version, response)
        let found = try await withCluster(broker.endpoint) { try await Admin($0).brokers() }
        #expect(found.map(\.address) == ["b4:9092", "b5:9092"])
        #expect(found.map(\.rack) == ["r", "r"])
        #expect(found.map(\.isFenced) == [false, version > 1])
    }
}
