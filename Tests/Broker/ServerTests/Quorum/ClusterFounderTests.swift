import ApusNetworking
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusCoordination
@testable import ApusRequests

@Suite("A controller that founds a cluster")
struct ClusterFounderTests {
    @Test("hears of a decision that another controller's question led to before the start")
    func askedBeforeStart() throws {
        let node = try NodeParts(
            ["listeners=PLAINTEXT://127.0.0.1:0"], clock: PosixClock(), files: PosixFileSystem())
        let random = node.world.random
        let voter = QuorumVoter(
            id: BrokerID(1), directoryID: .random(random), endpoints: [], kraftVersions: 0...1)
        let founder = ClusterFounder(
            FoundingCandidate(voter: voter, process: .random(random), controllers: []), among: [],
            isNamed: true, clusterID: nil, network: node.security.controllers(over: node.network),
            world: node.world)
        founder.answer(BrokerID(2)) { _ in }
        try eventually { founder.decision != nil }
        let isDone = Atomic(false)
        founder.start { isDone.store(true, ordering: .relaxed) }
        try eventually { isDone.load(ordering: .relaxed) }
    }
}
