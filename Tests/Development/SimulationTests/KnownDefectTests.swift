import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusSimulation

/// docs/reference/rare-cases.md has each of these.
@Suite("Defects for which a seed can fail", .needsOptimiser) struct KnownDefectTests {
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
}
