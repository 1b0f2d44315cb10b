import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusSettings

@Suite("Copying of replicas is held to a rate (KIP-73)", .serialized)
struct ReplicationThrottleTests {
    private func time(_ milliseconds: Int64) -> MonotonicTime {
        MonotonicTime(nanoseconds: 0).adding(milliseconds: milliseconds)
    }

    @Test("what was copied is paid for with time; another rate starts over")
    func debt() {
        let throttle = ReplicationThrottle()
        throttle.spend(1 << 40, at: time(0))
        #expect(throttle.debtEnd(at: time(1)) == nil)
        throttle.use(bytesPerSecond: 1000)
        throttle.spend(500, at: time(10))
        throttle.spend(500, at: time(20))
        #expect(throttle.debtEnd(at: time(30)) == time(910))
        #expect(throttle.debtEnd(at: time(910)) == nil)
        throttle.spend(1 << 40, at: time(2000))
        throttle.use(bytesPerSecond: 0)
        #expect(throttle.debtEnd(at: time(2000)) == nil)
    }

    @Test("small fetches count, but a follower that stays below the rate never waits")
    func smallFetches() {
        let throttle = ReplicationThrottle()
        throttle.use(bytesPerSecond: 1_000_000)
        for now: Int64 in 0..<100 {
            throttle.spend(9000, at: time(10 * now))
            #expect(throttle.debtEnd(at: time(10 * now)) == nil)
        }
        for _ in 0..<1000 { throttle.spend(500, at: time(1000)) }
        #expect(throttle.debtEnd(at: time(1399)) != nil)
    }

    @Test("a topic lists single replicas or all")
    func listed() throws {
        let some = try #require(ThrottledReplicas("0:1, 2:1"))
        #expect(some.contains(PartitionIndex(2), on: BrokerID(1)))
        #expect(!some.contains(PartitionIndex(2), on: BrokerID(2)))
        #expect(try !#require(ThrottledReplicas("")).contains(PartitionIndex(0), on: BrokerID(1)))
        #expect(try #require(ThrottledReplicas(" *")).contains(PartitionIndex(9), on: BrokerID(9)))
        for wrong in [
            "0", "0:", ":1", "0:1,", ",0:1", "0:1:2", "0 :1", "0:1 2", "*,0:1", "+1:2",
            "0:2147483648",
        ] {
            #expect(ThrottledReplicas(wrong) == nil, "\(wrong)")
        }
    }

    @Test(
        "a replica that comes back copies no faster than it may, and gets everything",
        arguments: ["leader", "follower"])
    func slowly(side: String) throws {
        let cluster = try ClusterFixture(of: 3, ["\(side).replication.throttled.rate=1000000"])
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill(
            "t", ["x"], settings: [("\(side).replication.throttled.replicas", "*")])
        let follower = leader % 3 + 1
        func inSync() throws -> Int {
            try cluster.connect(to: leader).partitions(of: "t")[0].isrNodes.count
        }
        cluster.stop(follower)
        try eventually { try inSync() == 2 }
        let client = try cluster.connect(to: leader)
        // Each of them is an answer of its own.
        let large = String(repeating: "x", count: 900_000)
        for _ in 0..<4 { #expect(try client.produce("t", batch([large])).errorCode == 0) }
        let clock = PosixClock()
        let start = clock.monotonic()
        try cluster.start([follower])
        try eventually { try inSync() == 3 }
        // The last one is paid for afterwards.
        #expect(clock.monotonic().milliseconds(since: start) >= 2500)
        #expect(
            try cluster.content(of: "t", on: follower) == cluster.content(of: "t", on: leader))
    }

    @Test("what one partition has copied holds up those that have not begun")
    func shared() throws {
        let cluster = try ClusterFixture(of: 3, ["follower.replication.throttled.rate=6000000"])
        try cluster.start([1, 2, 3])
        let count: Int32 = 26
        try cluster.connect(to: 1).createTopic(
            "t", partitions: count, replicas: 3,
            settings: [("follower.replication.throttled.replicas", "*")])
        func partitions() throws -> [MetadataResponse.MetadataResponsePartition] {
            try cluster.connect(to: 1).partitions(of: "t")
        }
        func inSync(_ wanted: Int) throws {
            try eventually {
                let all = try partitions()
                return all.count == count && all.allSatisfy { $0.isrNodes.count == wanted }
            }
        }
        try inSync(3)
        cluster.stop(3)
        try inSync(2)
        let records = try batch([String(repeating: "x", count: 900_000)])
        for partition in try partitions() {
            let leader = try cluster.connect(to: Int(partition.leaderId))
            #expect(
                try leader.produce("t", records, partition: partition.partitionIndex).errorCode == 0
            )
        }
        let clock = PosixClock()
        let start = clock.monotonic()
        try cluster.start([3])
        try inSync(3)
        // Both leaders send 10 MiB at once; the rest waits until these are paid for.
        #expect(clock.monotonic().milliseconds(since: start) >= 3000)
    }
}
