import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A former leader's uncommitted records in an election that compares logs", .needsOptimiser)
struct StaleLeaderLogTests {
    private static let log = "/data/\(ClusterField.partition)"

    /// Broker 4 is down, with an uncommitted record of epoch 1. In epoch 2, broker 5 has committed two
    /// records of epoch 0 that 4 lacks. nil if one of the links that this cuts leads to the active controller.
    private func diverged(seed: UInt64, isSynced: Bool, _ sabotage: Sabotage) throws
        -> ClusterField?
    {
        let field = try ClusterField(
            of: 5, seed: seed, settings: [("acknowledge.after.flush", "\(isSynced)")],
            overrides: [
                "replica.lag.time.max.ms=30000",
                "replica.high.watermark.checkpoint.interval.ms=500",
            ], sabotage: sabotage)
        try field.insist(field.records(0..<1))
        for other in [3, 5].map(field.node) {
            field.scene.fabric.close(from: other.host, to: field.node(4).host)
        }
        _ = try field.produce(field.records(1..<3), to: 3, timeout: 300)
        field.node(3).kill()
        try field.leader(after: 3)
        try field.scene.pass(milliseconds: 1000)
        guard try field.partition().isr.map(\.rawValue) == [4, 5],
            try field.produce(field.records(9..<10), to: 4, acks: 1)?.code == .noError
        else { return nil }
        field.node(4).kill()
        #expect(try field.leader(after: 4) == 5)
        field.scene.fabric.openAll()
        try field.start([3])
        try field.requireRecords(0..<3)
        return field
    }

    private func afterPowerCut(_ sabotage: Sabotage, isSynced: Bool = true) throws -> (
        field: ClusterField, committed: [StoredLog.Batch]
    ) {
        var found: ClusterField?
        for seed in 1...30 as ClosedRange<UInt64> where found == nil {
            found = try diverged(seed: seed, isSynced: isSynced, sabotage)
        }
        let field = try #require(found)
        try field.scene.pass(milliseconds: 1000)
        let committed = StoredLog(Self.log, on: field.node(5).content).batches
        for id in field.replicas { field.node(id).losePower(.everything) }
        try field.start(field.replicas)
        try field.requireEqualReplicas()
        return (field, committed)
    }

    @Test("they lose against records of an earlier epoch that were committed later")
    func olderRecordsCommittedLater() throws {
        try afterPowerCut(.none).field.requireRecords(0..<3)
    }

    @Test("they lose on a topic that opts out of syncs, if the power cut has taken nothing")
    func unsyncedTopic() throws {
        let (field, committed) = try afterPowerCut(.none, isSynced: false)
        let kept = StoredLog(Self.log, on: field.node(5).content).batches
        #expect(kept.first == committed.first)
        withKnownIssue("such a topic notes no leader epochs, so the last record's epoch decides") {
            #expect(kept == committed)
        }
    }

    @Test(
        "without the notes they win, and the committed records are set aside",
        .enabled(if: Sabotage.rankWithoutNote.isCompiledIn))
    func withoutNotes() throws {
        let (field, committed) = try afterPowerCut(.rankWithoutNote)
        try field.requireRecords([0, 9])
        let disk = field.node(5).content
        let kept = disk.paths.filter { $0.hasPrefix(Self.log) && $0.hasSuffix(".log") }
            .flatMap { StoredLog.Batch.all(in: Bytes(disk.content($0) ?? [])) }
        #expect(committed.count == 2 && Set(kept).isSuperset(of: committed))
    }
}
