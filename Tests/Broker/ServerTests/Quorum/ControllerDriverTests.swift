import ApusNetworking
import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import ApusWireProtocol
import Dispatch
import Synchronization
import Testing

@testable import ApusCoordination
@testable import ApusMetadata
@testable import ApusServer

/// A controller whose driver the test calls directly.
private final class DrivenController {
    let disk = HeldDisk(holding: "__cluster_metadata-0")
    let node: NodeParts
    let member: MetadataMember

    /// - Parameter ports: of the voters, whose ids count from 1.
    init(_ id: Int, among ports: [UInt16], clock: MovableClock) throws {
        let voters = ports.enumerated().map { "\($0 + 1)@127.0.0.1:\($1)" }.joined(separator: ",")
        node = try NodeParts(
            [
                "process.roles=controller", "node.id=\(id)", "controller.quorum.voters=\(voters)",
                "listeners=CONTROLLER://127.0.0.1:\(ports[id - 1])",
                "broker.session.timeout.ms=3600000",
            ], clock: clock, files: FaultyFileSystem(disk))
        member = try MetadataMember(
            node.configuration, node.storage, clusterID: NodeParts.clusterID, network: node.network,
            security: node.security
        ) { _ in }
        member.start()
    }

    deinit {
        node.network.shutdown(drainMilliseconds: 0)
        member.stop()
    }

    func ask<Request: ControllerRequest>(_ request: Request) throws -> Request.Response {
        let result = Mutex<Result<Request.Response, Refusal>?>(nil)
        member.controller.ask(request) { answer in result.withLock { $0 = answer } }
        try eventually { result.withLock { $0 != nil } }
        return try #require(result.withLock { $0 }).get()
    }
}

@Suite("A controller whose append goes wrong")
struct ControllerDriverTests {
    private let clock = MovableClock()

    @Test("refuses a request if the append itself ends its leadership")
    func deposed() throws {
        var ports: Set<UInt16> = []
        while ports.count < 2 { ports.insert(try ClusterFixture.freePort()) }
        let nodes = try [1, 2].map { try DrivenController($0, among: ports.sorted(), clock: clock) }
        let wasDecided = Atomic(false)
        let result = Mutex<Result<Void, Refusal>?>(nil)
        // If another event ends the leadership first, nothing is decided, and the next leader is tried.
        try eventually {
            guard let member = nodes.first(where: \.member.controller.isActive)?.member else {
                return false
            }
            result.withLock { $0 = nil }
            // The loop stalls past the quorum's timeout. Then it runs jobs before timers.
            let (stalled, resumed) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
            member.quorum.loop.execute {
                stalled.signal()
                resumed.wait()
            }
            stalled.wait()
            clock.advance(milliseconds: 10_000)
            member.controller.submit { _, _ in
                wasDecided.store(true, ordering: .relaxed)
                return Decision((), records: [.noOp(NoOpRecord())])
            } answer: { answer in
                result.withLock { $0 = answer }
            }
            resumed.signal()
            try eventually { result.withLock { $0 != nil } }
            return wasDecided.load(ordering: .relaxed)
        }
        let refusal = #expect(throws: Refusal.self) { try result.withLock { $0 }?.get() }
        #expect(refusal?.code == .notController)
        withExtendedLifetime(nodes) {}
    }

    @Test("fences a silent broker one session later if its disk was full")
    func refusedFencing() throws {
        let port = try ClusterFixture.freePort()
        let controller = try DrivenController(1, among: [port], clock: clock)
        let member = controller.member
        try eventually { member.controller.isActive }
        // The controller connects to the broker's address, so that is its own.
        var registration = BrokerRegistrationRequest()
        (registration.brokerId, registration.clusterId) = (7, NodeParts.clusterID)
        registration.listeners = [BrokerRegistrationRequest.Listener()]
        (registration.listeners[0].host, registration.listeners[0].port) = ("127.0.0.1", port)
        registration.logDirs = [UUID128(high: 7, low: 7)]
        registration.features = SupportedFeatures.all.map { range in
            var feature = BrokerRegistrationRequest.Feature()
            (feature.name, feature.maxSupportedVersion) = (range.name, range.maximum)
            return feature
        }
        var heartbeat = BrokerHeartbeatRequest()
        (heartbeat.brokerId, heartbeat.currentMetadataOffset) = (7, .max)
        heartbeat.brokerEpoch = try controller.ask(registration).brokerEpoch
        try #require(try !controller.ask(heartbeat).isFenced)
        func isFenced() -> Bool? { member.feed.image.broker(BrokerID(7))?.isFenced }
        try eventually { isFenced() == false }

        let attempts = Atomic(0)
        controller.node.log.observe {
            if $0.hasPrefix("broker 7 is silent") { attempts.add(1, ordering: .relaxed) }
        }
        func endSession() {
            clock.advance(milliseconds: 3_600_001)
            member.quorum.loop.settle()
        }
        controller.disk.refuseWrites(1000)
        endSession()
        controller.disk.refuseWrites(0)
        #expect(attempts.load(ordering: .relaxed) == 1 && isFenced() == false)
        endSession()
        try #require(attempts.load(ordering: .relaxed) == 2)
        try eventually { isFenced() == true }
    }
}
