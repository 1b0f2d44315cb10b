import ApusHealth
import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A replica counts only while its log is whole", .needsOptimiser)
struct WholeReplicaTests {
    private static func kind(_ name: String) -> FileKind { FileKind("/data/watched-0/\(name)") }

    private func harmLeader(
        _ name: String, _ harm: FileBreakage.Harm, _ ending: FileBreakage.Ending,
        _ outage: FileBreakage.Outage
    ) throws {
        try BreakageCase(
            target: BreakageTarget(layout: .combined, role: .leader),
            breakage: FileBreakage(
                ending: ending, outage: outage, kind: Self.kind(name), harm: harm)
        ).run()
    }

    private func start(_ nodes: [SimulatedNode], of cluster: WatchedCluster) throws {
        for node in nodes { node.start() }
        try cluster.scene.within(30_000, "the nodes start") { nodes.allSatisfy(\.isUp) }
    }

    /// Whether a replica has set its log aside, or reports a loss.
    private func isAlarmed(_ cluster: WatchedCluster) throws -> Bool {
        try !cluster.findings().isEmpty
            || cluster.brokers.contains { $0.content.paths.contains { $0.contains("-stray/") } }
    }

    @Test(
        "the others keep the records of an oldest segment that was removed",
        arguments: FileBreakage.Ending.allCases, FileBreakage.Outage.allCases)
    func oldestSegment(ending: FileBreakage.Ending, outage: FileBreakage.Outage) throws {
        try harmLeader("oldest.*", .removed, ending, outage)
    }

    @Test(
        "consumers skip no record of a middle segment",
        arguments: [FileBreakage.Harm.removed, .emptied, .shortened])
    func middleSegment(harm: FileBreakage.Harm) throws {
        try harmLeader("middle.log", harm, .stop, .alone)
    }

    @Test(
        "a log whose end is gone does not lead after all nodes were down",
        arguments: [FileBreakage.Harm.emptied, .zeroed, .older], FileBreakage.Ending.allCases)
    func end(harm: FileBreakage.Harm, ending: FileBreakage.Ending) throws {
        try harmLeader("newest.log", harm, ending, .all)
    }

    @Test("an old copy of the leader epoch checkpoint makes no follower truncate")
    func oldEpochs() throws { try harmLeader("leader-epoch-checkpoint", .older, .stop, .all) }

    @Test(
        "the only replica with the newest records leads until the others have them, and is refilled",
        arguments: ["oldest.*", "middle.*"])
    func onlyInSync(name: String) throws {
        let cluster = try WatchedCluster(.dedicated)
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers, minimumInSync: 1)
        try topic.write(14)
        try cluster.stop(Array(cluster.brokers[1...]))
        try topic.write(2)
        try cluster.stop([cluster.brokers[0]])
        cluster.brokers[0].change { Self.kind(name).suffer(.removed, on: &$0) }
        try start(cluster.brokers, of: cluster)
        try cluster.waitUntilHealthy()
        for broker in cluster.brokers { try topic.requireRecords(on: broker) }
    }

    @Test("nothing is copied again if every replica has lost the same oldest segment")
    func sameLossEverywhere() throws {
        let cluster = try WatchedCluster()
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        try topic.write(14)
        try cluster.stop(cluster.brokers)
        for node in cluster.brokers {
            node.change { Self.kind("oldest.*").suffer(.removed, on: &$0) }
        }
        try start(cluster.brokers, of: cluster)
        try topic.write()
        try cluster.waitUntilHealthy()
        for broker in cluster.brokers { try topic.requireRecords(on: broker, from: 4) }
        #expect(try !isAlarmed(cluster))
    }

    @Test(
        "a sole replica serves what it has, and reports the loss once",
        arguments: ["oldest.*", "middle.*", "newest.log"])
    func soleReplica(name: String) throws {
        let cluster = try WatchedCluster(settings: ["log.retention.check.interval.ms=1000"])
        let node = cluster.brokers[0]
        let topic = try WatchedTopic(in: cluster, on: [node], minimumInSync: 1)
        try topic.write(18)
        try cluster.stop([node])
        node.change { Self.kind(name).suffer(.removed, on: &$0) }
        try start([node], of: cluster)
        try cluster.scene.pass(milliseconds: 2500)
        #expect(try cluster.problems().map(\.label) == ["records lost"])
        #expect(try topic.read(from: 12, on: node) == 16)
        #expect(try topic.fetch(from: 8, on: node)?.errorCode == 0)
        try cluster.stop([node])
        try start([node], of: cluster)
        try cluster.waitUntilHealthy()
    }

    @Test("a sole replica keeps files that are restored after it has reported their loss")
    func restored() throws {
        let cluster = try WatchedCluster(settings: ["log.retention.check.interval.ms=1000"])
        let node = cluster.brokers[0]
        let topic = try WatchedTopic(in: cluster, on: [node], minimumInSync: 1)
        try topic.write(18)
        try cluster.stop([node])
        let whole = node.content
        node.change { Self.kind("oldest.*").suffer(.removed, on: &$0) }
        try start([node], of: cluster)
        try cluster.scene.pass(milliseconds: 2500)
        try cluster.stop([node])
        // The log's files are back, beside what the second run has noted of them.
        node.change { disk in
            let later = exchange(&disk, with: whole)
            for path in ["/data/log-start-offset-checkpoint", "/data/apus-inventory"] {
                disk.replace(path, with: later.content(path) ?? [])
            }
        }
        try start([node], of: cluster)
        try cluster.waitUntilHealthy()
        try topic.requireRecords(on: node)
    }

    @Test(
        "a replica with a gap serves no committed read before it, for the gap may hold an abort marker"
    )
    func committedBeforeGap() throws {
        let cluster = try WatchedCluster(.dedicated)
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        let node = cluster.brokers[0]
        try topic.write(18)
        for broker in cluster.brokers.reversed() { try cluster.stop([broker]) }
        node.change { Self.kind("middle.*").suffer(.removed, on: &$0) }
        try start([node], of: cluster)
        #expect(try topic.fetch(from: 0, on: node)?.errorCode == 0)
        let committed = try topic.fetch(from: 0, on: node, isolation: 1)
        #expect(committed?.errorCode == ErrorCode.kafkaStorageError.rawValue)
    }

    @Test("a coordinator does not load a log with a gap")
    func coordinatorWithGap() throws {
        let cluster = try WatchedCluster(
            .dedicated,
            settings: ["offsets.topic.num.partitions=1", "log.roll.ms=50", "min.insync.replicas=1"])
        _ = try WatchedTopic(in: cluster, on: cluster.brokers)
        var node: SimulatedNode?
        func commit(_ group: String) throws(Violation) {
            try cluster.until { () throws(Violation) in
                let search = FindCoordinatorRequest.with { $0.key = group }
                let id = try cluster.call(cluster.anyBroker, search, version: 3)?.nodeId
                node = cluster.brokers.first { Int32($0.id) == id }
                let request = OffsetCommitRequest(7, of: WatchedTopic.name, for: group)
                let code = try cluster.call(node, request, version: 8)?.topics.first?.partitions
                    .first?.errorCode
                return code == 0 ? nil : "no commit"
            }
        }
        for number in 0..<5 {
            try commit("group-\(number)")
            try cluster.scene.pass(milliseconds: 100)
        }
        let leader = try #require(node)
        let others = cluster.brokers.filter { $0 !== leader }
        try cluster.stop(others)
        try commit("last")
        try cluster.stop([leader])
        leader.change { FileKind("/data/__consumer_offsets-0/oldest.*").suffer(.removed, on: &$0) }
        // The followers cannot catch up, so it goes on leading. It cannot refill its log from them either.
        for other in others {
            cluster.scene.fabric.close(from: leader.host, to: other.host, port: 9092)
            cluster.scene.fabric.close(from: other.host, to: leader.host, port: 9092)
        }
        try start(cluster.brokers, of: cluster)
        var question = OffsetFetchRequest()
        (question.groupId, question.topics) = ("group-0", nil)
        func offsets(at broker: SimulatedNode) throws(Violation) -> [Int64]? {
            guard let response = try cluster.call(broker, question, version: 7),
                response.errorCode == 0
            else { return nil }
            return response.topics.flatMap(\.partitions).map(\.committedOffset)
        }
        for _ in 0..<10 {
            try cluster.scene.pass(milliseconds: 300)
            #expect(try offsets(at: leader) == nil)
        }
        cluster.scene.fabric.openAll()
        try cluster.until { () throws(Violation) in
            for broker in cluster.brokers where try offsets(at: broker) == [7] { return nil }
            return "no coordinator has the offset"
        }
    }

    @Test("a replica that cannot be refilled yet stays incomplete over restarts, and is reported")
    func remembered() throws {
        let cluster = try WatchedCluster(.dedicated)
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        let node = cluster.brokers[0]
        try topic.write(14)
        for broker in cluster.brokers.reversed() { try cluster.stop([broker]) }
        node.change { Self.kind("oldest.*").suffer(.removed, on: &$0) }
        for _ in 0..<2 {
            try start([node], of: cluster)
            try cluster.until { () throws(Violation) in
                try cluster.problems().contains { $0.label == "incomplete" } ? nil : "no report"
            }
            #expect(topic.leader == nil)
            try cluster.stop([node])
        }
        try start(cluster.brokers, of: cluster)
        try cluster.waitUntilHealthy()
        for broker in cluster.brokers { try topic.requireRecords(on: broker) }
    }

    @Test(
        "retention, DeleteRecords, compaction and crashes raise no alarm",
        arguments: ["delete", "compact,delete"])
    func noFalseAlarm(policy: String) throws {
        let cluster = try WatchedCluster(settings: [
            "log.retention.check.interval.ms=1000", "log.cleaner.backoff.ms=300",
        ])
        let topic = try WatchedTopic(
            in: cluster, on: cluster.brokers,
            settings: [("cleanup.policy", policy), ("retention.bytes", "4000")])
        var deletion = DeleteRecordsRequest.with { $0.timeoutMs = 1000 }
        deletion.topics = [.with { ($0.name, $0.partitions) = (WatchedTopic.name, [.init()]) }]
        for round in 0..<6 {
            try topic.write(13)
            deletion.topics[0].partitions[0].offset = Int64(round * 7)
            _ = try cluster.call(topic.leader, deletion, version: 2)
            try cluster.scene.pass(milliseconds: 700 + Int64(round) * 130)
            let node = cluster.brokers[round % 3]
            switch round / 2 {
            case 0: try cluster.stop([node])
            case 1: node.kill()
            default: node.losePower(.nothing)
            }
            try start([node], of: cluster)
            try cluster.waitUntilHealthy()
            #expect(try !isAlarmed(cluster))
        }
    }
}
