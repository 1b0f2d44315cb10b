import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusRequests
@testable import ApusServer

/// Tells a test when the broker is about to block.
private final class WaitingNetwork: Network {
    private let inner: any Network
    private let hook: Hook

    init(_ inner: any Network, _ hook: Hook) { (self.inner, self.hook) = (inner, hook) }

    func wait(for begin: (@escaping @Sendable () -> Void) -> Void) -> Bool {
        inner.wait { done in
            let isDone = Atomic(false)
            begin {
                isDone.store(true, ordering: .relaxed)
                done()
            }
            if !isDone.load(ordering: .relaxed) { hook.report("waits") }
        }
    }

    var loops: [any EventLoop] { inner.loops }
    func bind(
        to endpoint: Endpoint, name: String, options: ListenerOptions
    ) throws(NetworkError) -> any ApusNetworking.Listener {
        try inner.bind(to: endpoint, name: name, options: options)
    }
    func connect(
        to _: Endpoint, on _: any EventLoop, options _: ConnectionOptions,
        timeoutMilliseconds _: Int64, makeHandler _: @escaping HandlerFactory,
        failed _: @escaping @Sendable (NetworkError) -> Void
    ) {
        Issue.record("a single broker has tried to connect")
    }
    func shutdown(drainMilliseconds: Int64) { inner.shutdown(drainMilliseconds: drainMilliseconds) }
    func closeConnections(of listeners: Set<String>, _ reason: String) {
        inner.closeConnections(of: listeners, reason)
    }
    func companion(_ name: String) throws(NetworkError) -> any Network { try inner.companion(name) }
}

@Suite("A coordinator's step that is held up in the background")
struct HeldStepTests {
    private let lane = SteppedLane(.coordinating)
    private let clock = MovableClock()
    private let waits = Hook()
    private let fixture: BrokerFixture
    private let member: TestClient
    private let correlation: Int32
    private let step: @Sendable () -> Void

    init() throws {
        fixture = try BrokerFixture(
            ["offsets.topic.num.partitions=1"], background: lane, clock: clock)
        try fixture.restart(wrap: { [waits] in WaitingNetwork($0, waits) })
        member = try fixture.connect()
        try eventually { [member] in
            _ = try member.call(FindCoordinatorRequest.with { $0.coordinatorKeys = ["g"] })
            let response = try member.call(
                ConsumerGroupDescribeRequest.with { $0.groupIds = ["g"] })
            return response.groups.first?.errorCode == ErrorCode.groupIdNotFound.rawValue
        }
        var join = ConsumerGroupHeartbeatRequest()
        (join.groupId, join.memberId, join.rebalanceTimeoutMs) = ("g", "a", 60_000)
        (join.subscribedTopicNames, join.topicPartitions) = ((0..<128).map { "t\($0)" }, [])
        correlation = try member.send(join, version: 1)
        step = try lane.next()
    }

    private func response() throws -> ConsumerGroupHeartbeatResponse {
        try member.receive(ConsumerGroupHeartbeatRequest.self, version: 1, correlation: correlation)
    }

    @Test("is reported after half a minute, and the broker serves on")
    func reported() throws {
        func troubles() throws -> [String] {
            try fixture.connect().call(DescribeLogDirsRequest()).troubles.map(\.name)
        }
        try fixture.connect().createTopic("t")
        #expect(try troubles().isEmpty)
        clock.advance(milliseconds: 30_000)
        #expect(try troubles() == ["the coordinator for __consumer_offsets-0"])
        #expect(try fixture.connect().produce("t", batch(["served"])).errorCode == 0)
        step()
        #expect(try response().errorCode == 0)
        #expect(try troubles().isEmpty)
    }

    @Test("delays a stop, and its member gets a response")
    func stop() throws {
        let groups = fixture.broker.coordinators.groups
        let hasWaited = Mutex(false)
        waits.observe { [step] _ in
            if !groups.isHere("g"), !hasWaited.withLock({ exchange(&$0, with: true) }) { step() }
        }
        defer { waits.observe { _ in } }
        fixture.stop()
        try #require(hasWaited.withLock { $0 })
        _ = try response()
    }
}
