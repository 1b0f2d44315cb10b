import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusSimulation

@Suite("Replication over links with a round trip of 40 ms", .needsOptimiser)
struct LongLinkTests {
    private final class Times: Sendable { let all = Mutex<[Int64]>([]) }

    private static let roundTrip: Int64 = 40

    /// Writes a record every 3 ms. Returns how long each one that is acknowledged by then waited for the followers.
    private func write(_ count: Int32, to field: ClusterField) throws -> [Int64] {
        let caller = Caller(field.scene, to: field.node(try field.leader()))
        caller.start()
        defer { caller.stop() }
        try field.insist(field.records(0..<1))
        field.scene.fabric.weather.latency = Self.roundTrip * 500...Self.roundTrip * 500
        try field.scene.pass(milliseconds: 600)
        let (times, clock) = (Times(), field.scene.agenda.clock)
        for number in 1...count {
            var request = ProduceRequest(
                try field.records(number..<number + 1), to: ClusterField.topicName)
            (request.acks, request.timeoutMs) = (-1, 5000)
            let start = clock.monotonic()
            caller.send(request, version: 9) { response in
                guard response?.responses.first?.partitionResponses.first?.errorCode == 0 else {
                    return
                }
                // The client's link is as long.
                let time = clock.monotonic().milliseconds(since: start) - Self.roundTrip
                times.all.withLock { $0.append(time) }
            }
            try field.scene.pass(milliseconds: 3)
        }
        return times.all.withLock { $0 }
    }

    @Test(
        "a busy partition commits in one round trip, unless streaming is off",
        arguments: [true, false])
    func oneRoundTrip(streams: Bool) throws {
        let field = try ClusterField(overrides: streams ? [] : ["replica.stream.window.bytes=0"])
        let times = try write(300, to: field).sorted()
        try #require(times.count > 250)
        let median = Double(times[times.count / 2]) / Double(Self.roundTrip)
        #expect(streams ? median <= 1.1 : median > 1.4, "\(median)")
        try field.requireEqualReplicas()
    }

    @Test("followers that are always a round trip behind stay in sync")
    func staysInSync() throws {
        let field = try ClusterField()
        let before = try field.partition().partitionEpoch
        #expect(try write(1000, to: field).count > 950)
        #expect(try field.partition().partitionEpoch == before)
    }

    @Test("partitions take turns under a leader's throttle")
    func throttledTurns() throws {
        let field = try ClusterField(overrides: ["leader.replication.throttled.rate=50000"])
        let indices: Range<Int32> = 0..<4
        var topic = CreateTopicsRequest(
            "slow", partitions: -1, replicas: -1, configuration: [("min.insync.replicas", "1")])
        topic.topics[0].assignments = indices.map { index in
            .with { ($0.partitionIndex, $0.brokerIds) = (index, [1, 2]) }
        }
        topic.topics[0].configs.append(
            .with { ($0.name, $0.value) = ("leader.replication.throttled.replicas", "*") })
        try #require(try field.call(1, topic, version: 5)?.topics.first?.errorCode == 0)
        try field.scene.pass(milliseconds: 1000)
        field.node(2).kill()
        try field.scene.pass(milliseconds: 3000)
        var request = ProduceRequest(try field.records(0..<1000), to: "slow", partitions: indices)
        request.acks = 1
        for _ in 0..<60 { _ = try field.call(1, request, version: 9) }
        try field.start([2])
        try field.scene.pass(milliseconds: 15_000)
        let sizes = indices.map {
            field.node(2).content.size("/data/slow-\($0)/00000000000000000000.log") ?? 0
        }
        #expect(sizes.allSatisfy { (70_000...400_000).contains($0) }, "\(sizes)")
    }

    @Test("records that arrive during a follower's flush wait for the next one")
    func synced() throws {
        let field = try ClusterField(of: 5, settings: [("acknowledge.after.flush", "true")])
        let leader = try field.leader()
        let followers = field.replicas.filter { $0 != leader }
        for id in followers { field.node(id).trouble(spare: nil, slowSyncs: 60...60) }
        let times = try write(300, to: field)
        #expect(try #require(times.min()) >= Self.roundTrip + 60)
        try field.requireEqualReplicas()
    }
}
