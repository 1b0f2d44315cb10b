import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusMetadata
@testable import ApusRequests

/// Voter 1 of the recorded cluster, as far as it answers others: what it said then, in the epoch that it is
/// asked about.
private final class KafkaVoter {
    let port: UInt16
    private let network: EventLoopGroup

    init(_ recording: KafkaRecording) throws {
        let log = CollectedLog()
        network = try EventLoopGroup(count: 1, world: World.posix(log: log))
        let granted = try recording.exchanges.first { exchange in
            guard exchange.key == .vote else { return false }
            let answer = try exchange.response(as: VoteResponse.self)
            return answer.topics.first?.partitions.first?.voteGranted == true
        }
        let routes = [
            Route(Voting(recorded: try #require(granted).response(as: VoteResponse.self))),
            Route(
                Following(
                    recorded: try recording.first(BeginQuorumEpochRequest.self).exchange
                        .response(as: BeginQuorumEpochResponse.self))),
        ]
        let announced = RequestRouter.announced(routes, and: ApiVersionsHandler.self)
        let image = MetadataImage(clusterID: KafkaRecording.clusterID)
        let versions = Route(ApiVersionsHandler(image: { image }, announced: announced))
        let router = RequestRouter(
            routes + [versions], announced: announced, log: log,
            rules: AnswerRules(peerLog: RateLimitedLog(log)))
        let listener = try network.bind(
            to: Endpoint(host: "127.0.0.1", port: 0), name: "CONTROLLER", options: ListenerOptions()
        )
        port = listener.endpoint.port
        listener.accept { _ in router }
    }

    deinit { network.shutdown(drainMilliseconds: 0) }

    /// It knows no pre-votes.
    private struct Voting: RequestHandler {
        static let versions: ClosedRange<Int16> = 0...1
        let recorded: VoteResponse

        func handle(_ request: VoteRequest, _ call: Call<VoteResponse>) {
            var answer = recorded
            let epoch = request.topics[0].partitions[0].candidateEpoch
            answer.topics[0].partitions[0].leaderEpoch = epoch
            call.answer(answer)
        }
    }

    private struct Following: RequestHandler {
        static let versions: ClosedRange<Int16> = 0...1
        let recorded: BeginQuorumEpochResponse

        func handle(
            _ request: BeginQuorumEpochRequest, _ call: Call<BeginQuorumEpochResponse>
        ) {
            var answer = recorded
            let partition = request.topics[0].partitions[0]
            answer.topics[0].partitions[0].leaderId = partition.leaderId
            answer.topics[0].partitions[0].leaderEpoch = partition.leaderEpoch
            call.answer(answer)
        }
    }
}

@Suite("A voter of Kafka 4.0 beside ours")
struct KafkaVoterTests {
    @Test("it elects our controller, and what it has fetched is committed")
    func votes() throws {
        let recording = try KafkaRecording.all.get()
        let voter = try KafkaVoter(recording)
        let own = try ClusterFixture.freePort()
        // The third voter is never there: the system gives port 1 to nobody.
        let voters = "1@127.0.0.1:\(voter.port),2@127.0.0.1:\(own),3@127.0.0.1:1"
        let controller = try ControllerFixture(
            port: own, ["node.id=2", "controller.quorum.voters=\(voters)"],
            clusterID: KafkaRecording.clusterID, format: ["--release-version", "4.0-IV0"])

        var replica = try KafkaReplica(1, controller.connect(), recording)
        // The first records of the controller say that it leads.
        try eventually {
            _ = try replica.fetch(waiting: 10)
            return replica.image.metadataVersion.rawValue == 22
        }
        let client = try controller.connect()
        let registration = try recording.first(BrokerRegistrationRequest.self)
        let correlation = try client.send(
            registration.request, version: registration.exchange.version)
        // The answer comes once a majority has the record, so the voter has to ask for more.
        try eventually {
            _ = try replica.fetch(waiting: 10)
            return client.hasAnswer
        }
        let answer = try client.receive(
            BrokerRegistrationRequest.self, version: registration.exchange.version,
            correlation: correlation)
        #expect(answer.errorCode == 0)
        // The voter hears of the commit with its next fetch.
        try eventually {
            _ = try replica.fetch(waiting: 10)
            return replica.highWatermark > Offset(answer.brokerEpoch)
        }
        #expect(replica.image.broker(BrokerID(4))?.epoch.rawValue == answer.brokerEpoch)
    }
}
