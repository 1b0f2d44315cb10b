import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// docs/reference/limits.md has each of these.
@Suite("Defects for which a seed can fail") struct KnownDefectTests {
    private func send(to log: Log) throws {
        var builder = RecordBatchBuilder(
            producer: .init(id: ProducerID(1), epoch: ProducerEpoch(0), baseSequence: 0))
        builder.append(timestamp: Timestamp(1), key: nil, value: Bytes("once"))
        try log.append(try builder.build(), leaderEpoch: .zero, now: Timestamp(1))
    }

    /// An archive seed says that offsets "do not continue their producer's sequence".
    @Test(
        "a retry is recognized after retention of the last segment and a power cut",
        arguments: [false, true])
    func emptySnapshot(isFull: Bool) throws {
        let scene = try JournalScene(logs: 1)
        let log = scene.logs[0]
        try send(to: log)
        try log.flush()
        let end = try log.logEndOffset
        if isFull { scene.disk.faults.capacity = 0 }
        log.configuration.retentionBytes = 0
        try log.applyRetention(now: ClusterTime(soleClock: Timestamp(1)))
        #expect(try log.logStartOffset == end)
        scene.disk.faults.capacity = nil
        try log.flush()

        let restarted = try JournalScene.open(SimulatedDisk(scene.disk.state.after(.nothing)))
        try send(to: restarted.logs[0])
        let endAfterRetry = try restarted.logs[0].logEndOffset
        withKnownIssue("a full disk leaves the producer snapshot empty") {
            #expect(endAfterRetry == end)
        } when: {
            isFull
        }
    }

    /// An archive seed says that "writers wait for the bucket".
    @Test("a new leader takes the batch after one that it refused as a follower, also after a gap")
    func refusalAsFollower() throws {
        let field = try ClusterField(of: 5, settings: [("min.insync.replicas", "1")])
        func stop(_ id: Int32) throws {
            field.node(id).stop()
            try field.until("\(id) is down") { field.node(id).isDown }
        }
        func batch(_ sequence: Int32) throws -> Bytes {
            try field.records(
                sequence..<sequence + 1,
                producer: .init(id: ProducerID(1), epoch: ProducerEpoch(0), baseSequence: sequence))
        }
        try field.insist(field.records(0..<3))
        for id in [3, 4] as [Int32] { try stop(id) }
        try field.insist(field.records(3..<6))
        try stop(5)
        field.node(5).change { disk in
            for path in disk.paths where path.hasPrefix("/data/\(ClusterField.partition)/") {
                disk.remove(path)
            }
        }
        try field.start([3, 4, 5])
        try field.requireEqualReplicas()
        #expect(try field.insist(batch(0)) >= OffsetGap.unit)

        let first = try field.leader()
        for id in field.replicas where id != first {
            #expect(try field.produce(batch(1), to: id)?.code == .notLeaderOrFollower)
        }
        try field.insist(batch(1))
        try stop(first)
        let second = try field.leader(after: first)
        try field.insist(field.records(6..<7))
        let code = try field.produce(batch(2), to: second)?.code
        withKnownIssue("the refusal is remembered, although the batch has been copied since") {
            #expect(code == .noError)
        }
        try field.scene.pass(milliseconds: 10_000)
        #expect(try field.produce(batch(2), to: second)?.code == .noError)
    }

    /// An interleaved seed makes no progress "with two nodes after a power cut".
    @Test("the other logs stay listed as synced when one leaves their directory")
    func movedReplica() throws {
        let scene = try JournalScene()
        let life = UUID128(high: 3, low: 4)
        func listed() -> Set<TopicPartition> {
            SyncedLogs(of: scene.directory, incarnation: UUID128(high: 5, low: 6))
                .logs(listedBy: life)
        }
        let (moved, kept) = (scene.logs[0].topicPartition, scene.logs[1].topicPartition)
        let synced = SyncedLogs(of: scene.directory, incarnation: life)
        for log in scene.logs { synced.add(log) }
        synced.store()
        #expect(listed() == [moved, kept])
        synced.withdraw([moved])
        withKnownIssue("a withdrawal removes the whole list until it is stored again") {
            #expect(listed() == [kept])
        }
        synced.store()
        #expect(listed() == [kept])
    }
}
