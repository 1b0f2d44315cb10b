import ApusHealth
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A replica fetches only what it lacks, from whichever replica has it", .needsOptimiser)
struct RefillTests {
    /// Removes the segments at these places of the node's log.
    private func remove(_ places: [Int], on node: SimulatedNode) {
        node.change { disk in
            let segments = disk.segments(in: WatchedTopic.directory)
            for place in places { disk.remove(segments[place]) }
        }
    }

    private func start(_ nodes: [SimulatedNode], of cluster: WatchedCluster) throws {
        for node in nodes { node.start() }
        try cluster.scene.within(30_000, "the nodes start") { nodes.allSatisfy(\.isUp) }
    }

    private func waitFor(_ label: String, in cluster: WatchedCluster) throws {
        try cluster.until { () throws(Violation) in
            try cluster.findings().contains { $0.label == label } ? nil : "no finding \"\(label)\""
        }
    }

    private func waitForOnlyLoss(in cluster: WatchedCluster) throws {
        try cluster.until { () throws(Violation) in
            let labels = try cluster.problems().map(\.label)
            return Set(labels) == ["records lost"] ? nil : "the problems are \(labels)"
        }
    }

    private func hasStray(_ cluster: WatchedCluster) -> Bool {
        cluster.brokers.contains { $0.content.paths.contains { $0.contains("-stray/") } }
    }

    @Test(
        "all replicas become whole when each lacks other segments",
        arguments: [[[0], [1], [2]], [[0, 2], [0, 1], [1, 2]]], [false, true])
    func eachLacksAnother(lost: [[Int]], isKilled: Bool) throws {
        let cluster = try WatchedCluster(settings: [WatchedTopic.transactionSetting])
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        for _ in 0..<4 {
            try topic.write(3)
            try topic.writeInTransaction()
        }
        // A killed node keeps only the segments after a gap that a checkpoint knows to be flushed.
        try cluster.stop(cluster.brokers)
        if isKilled {
            try start(cluster.brokers, of: cluster)
            try topic.write()
            for node in cluster.brokers { node.kill() }
        }
        for (node, places) in zip(cluster.brokers, lost) { remove(places, on: node) }
        try start(cluster.brokers, of: cluster)
        try topic.write()
        try cluster.waitUntilHealthy()
        for broker in cluster.brokers { try topic.requireCommittedRecords(on: broker) }
        #expect(!hasStray(cluster))
    }

    @Test("writes go on, and no gap is given up, while the replica that has the records is down")
    func sourceIsDown() throws {
        let cluster = try WatchedCluster(.dedicated)
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        let (harmed, whole) = (Array(cluster.brokers[..<2]), cluster.brokers[2])
        try topic.write(14)
        try cluster.stop([whole])
        try cluster.stop([harmed[0]])
        // Together, or the first could fill its gap from the second.
        for node in harmed { remove([1], on: node) }
        try waitFor("incomplete", in: cluster)
        try start([harmed[0]], of: cluster)
        try topic.write()
        try cluster.stop([harmed[1]])
        try start([harmed[1]], of: cluster)
        try topic.write()
        try cluster.scene.pass(milliseconds: 12_000)
        for node in harmed {
            let code = try topic.fetch(from: 4, on: node)?.errorCode
            #expect(code == ErrorCode.kafkaStorageError.rawValue)
        }
        try start([whole], of: cluster)
        try cluster.waitUntilHealthy()
        for broker in cluster.brokers { try topic.requireRecords(on: broker) }
    }

    @Test("a follower that lags does not copy its leader's gap", arguments: [0, 1])
    func laggingFollower(place: Int) throws {
        let cluster = try WatchedCluster(.dedicated)
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers, minimumInSync: 1)
        let (leader, lagging, whole) = (cluster.brokers[0], cluster.brokers[1], cluster.brokers[2])
        try topic.write(2)
        try cluster.stop([lagging])
        try topic.write(12)
        try cluster.stop([whole])
        remove([place], on: leader)
        try waitFor("incomplete", in: cluster)
        try start([lagging], of: cluster)
        try topic.write()
        try cluster.scene.pass(milliseconds: 12_000)
        #expect(topic.partition?.isr.count == 1)
        try start([whole], of: cluster)
        try cluster.waitUntilHealthy()
        for broker in cluster.brokers { try topic.requireRecords(on: broker) }
    }

    @Test("a middle segment that every replica lacks is given up, and reported")
    func lostEverywhere() throws {
        let cluster = try WatchedCluster()
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        try topic.write(14)
        try cluster.stop(cluster.brokers)
        for node in cluster.brokers { remove([1], on: node) }
        try start(cluster.brokers, of: cluster)
        try waitForOnlyLoss(in: cluster)
        for broker in cluster.brokers {
            #expect(try topic.read(from: 0, on: broker) == 4)
            try topic.requireRecords(on: broker, from: 8)
        }
        #expect(!hasStray(cluster))
    }

    @Test("the oldest segment of a compacted topic is reported too if every replica lacks it")
    func compactedStartLost() throws {
        let cluster = try WatchedCluster()
        let topic = try WatchedTopic(
            in: cluster, on: cluster.brokers, settings: [("cleanup.policy", "compact")])
        try topic.write(6)
        try cluster.stop(cluster.brokers)
        for node in cluster.brokers { remove([0], on: node) }
        try start(cluster.brokers, of: cluster)
        try waitForOnlyLoss(in: cluster)
        for broker in cluster.brokers { try topic.requireRecords(on: broker, from: 4) }
    }

    @Test("of a segment that is torn on every replica, all keep the longest part")
    func tornEverywhere() throws {
        let cluster = try WatchedCluster()
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        try topic.write(14)
        try cluster.stop(cluster.brokers)
        for (node, eighths) in zip(cluster.brokers, [3, 7, 1]) {
            node.change { disk in
                let path = disk.segments(in: WatchedTopic.directory)[1]
                let content = disk.content(path) ?? []
                disk.replace(path, with: Array(content.prefix(content.count * eighths / 8)))
            }
        }
        try start(cluster.brokers, of: cluster)
        try waitForOnlyLoss(in: cluster)
        for broker in cluster.brokers {
            for offset in Int64(4)...6 {
                let data = try topic.fetch(from: offset, on: broker)
                var first: RecordBatchHeader?
                if case .bytes(let bytes)? = data?.records {
                    first = try RecordBatchHeader(reading: bytes)
                }
                #expect(first?.baseOffset == Offset(offset) && first?.recordCount == 1)
            }
            try topic.requireRecords(on: broker, from: 8)
            #expect(try topic.fetch(from: 7, on: broker)?.errorCode == 0)
        }
    }

    @Test("a repair without room waits and says so", arguments: [false, true])
    func noRoom(isUnreadable: Bool) throws {
        let cluster = try WatchedCluster(.dedicated)
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        let node = cluster.brokers[2]
        try topic.write(14)
        try cluster.stop([node])
        if isUnreadable {
            node.change { FileKind("/data/watched-0/newest.log").suffer(.zeroed, on: &$0) }
        } else {
            remove([1], on: node)
        }
        // Enough to run, but less than a twentieth of the disk.
        let disk = SimulatedDisk(node.content)
        let ballast = Bytes([UInt8](repeating: 1, count: 4 << 20))
        try disk.replaceDurably("/data/ballast", with: ballast, directory: "/data")
        node.change { $0 = disk.state }
        node.trouble(spare: 200_000, slowSyncs: nil)
        try start([node], of: cluster)
        try waitFor("no room to repair", in: cluster)
        #expect(!node.hasRunOutOfRoom && !hasStray(cluster))
        node.change { $0.remove("/data/ballast") }
        try cluster.waitUntilHealthy()
        try topic.requireRecords(on: node)
        let strays = try cluster.findings().filter { $0.label == "stray log" }
        #expect(
            strays.map { $0.sentence.contains("/data/watched-0.") } == (isUnreadable ? [true] : []))
    }

    @Test("a replica that has compacted past its gap copies the whole log")
    func compacted() throws {
        let cluster = try WatchedCluster(settings: ["log.cleaner.backoff.ms=300"])
        let topic = try WatchedTopic(
            in: cluster, on: cluster.brokers,
            settings: [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")])
        let node = cluster.brokers[2]
        try topic.write(18)
        try cluster.scene.pass(milliseconds: 1000)
        try cluster.stop([node])
        remove([1], on: node)
        try start([node], of: cluster)
        try waitFor("stray log", in: cluster)
        try cluster.waitUntilHealthy()
        try topic.requireRecords(on: node)
    }

    @Test(
        "a follower that ends inside its leader's gap gives what it has, and catches up",
        arguments: [0, 1], [false, true])
    func followerEndsInGap(place: Int, isKilled: Bool) throws {
        let cluster = try WatchedCluster(.dedicated)
        let (leader, lagging) = (cluster.brokers[0], cluster.brokers[1])
        let topic = try WatchedTopic(in: cluster, on: [leader, lagging], minimumInSync: 1)
        try topic.write(4 * place + 2)
        if isKilled {
            // It does not know that its records are committed.
            lagging.kill()
            // Otherwise the next write may time out, and leave a record that was never acknowledged.
            try cluster.scene.within(30_000, "it leaves the ISR") {
                topic.partition?.isr.count == 1
            }
        } else {
            try cluster.scene.pass(milliseconds: 600)
            try cluster.stop([lagging])
        }
        try topic.write(8)
        remove([place], on: leader)
        try waitFor("incomplete", in: cluster)
        try start([lagging], of: cluster)
        try waitForOnlyLoss(in: cluster)
        let lost = Int64(4 * place + 2)..<Int64(4 * place + 4)
        for node in [leader, lagging] { #expect(topic.offsets(missingOn: node) == Set(lost)) }
    }

    /// Leaves the first broker down with `count` records from offset 1 on that an unclean election has dropped.
    /// The second one leads, and the third is down with all records.
    private func diverge(by count: Int, policy: String, in cluster: WatchedCluster) throws
        -> WatchedTopic
    {
        let (former, others) = (cluster.brokers[0], Array(cluster.brokers[1...]))
        let topic = try WatchedTopic(
            in: cluster, on: cluster.brokers, minimumInSync: 1,
            settings: [("cleanup.policy", policy), ("unclean.leader.election.enable", "true")])
        try topic.write()
        try cluster.stop(others)
        // The unclean election loses these, so the topic is not told of them.
        for _ in 0..<count { _ = try cluster.call(former, topic.nextRequest().request, version: 9) }
        try cluster.stop([former])
        try start(others, of: cluster)
        try topic.write(9)
        try cluster.until { topic.partition?.isr.count == 2 ? nil : "two are not in sync" }
        try cluster.stop([others[1]])
        return topic
    }

    @Test(
        "a leader waits for a replica that is down rather than take a former leader's records",
        arguments: [(2, "compact"), (3, "delete"), (6, "delete")])
    func divergedFollower(count: Int, policy: String) throws {
        let cluster = try WatchedCluster(.dedicated)
        let (former, others) = (cluster.brokers[0], Array(cluster.brokers[1...]))
        let topic = try diverge(by: count, policy: policy, in: cluster)
        try cluster.stop([others[0]])
        remove([0], on: others[0])
        try start([others[0]], of: cluster)
        try topic.write()
        try start([former], of: cluster)
        try cluster.scene.pass(milliseconds: 17_000)
        try start([others[1]], of: cluster)
        try cluster.until { topic.partition?.isr.count == 3 ? nil : "not all are in sync" }
        for node in cluster.brokers { try topic.requireRecords(on: node) }
    }

    @Test("a gap is given up where only a former leader has records", arguments: [2, 6])
    func onlyDivergedFollower(count: Int) throws {
        let cluster = try WatchedCluster(.dedicated)
        let topic = try diverge(by: count, policy: "delete", in: cluster)
        // The first segment also has the offsets that the unclean election has skipped.
        let second = cluster.brokers[1].content.segments(in: WatchedTopic.directory)[1]
        let kept = try #require(Int64(second.dropLast(".log".count).suffix(20)))
        for node in cluster.brokers[1...] { remove([0], on: node) }
        try waitFor("incomplete", in: cluster)
        try start([cluster.brokers[0], cluster.brokers[2]], of: cluster)
        try cluster.until { topic.partition?.isr.count == 3 ? nil : "not all are in sync" }
        for node in cluster.brokers {
            try topic.requireRecords(on: node, from: kept)
            let data = try #require(try topic.fetch(from: 0, on: node))
            #expect(try CommittedRecords(data, from: 0).offsets.filter { $0 < kept } == [0])
        }
    }
}
