import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A share group that reads records which no producer waits for", .needsOptimiser)
struct ShareFlushTests {
    /// The case without the setting shows that nothing else flushes the record meanwhile.
    @Test(
        "with acknowledge.after.flush, a power cut leaves every record that the group has finished",
        arguments: [true, false])
    func unflushedRecord(flushes: Bool) throws {
        let script = try RaceScript(sabotage: .none)
        let (node, caller) = (script.field.node(1), script.field.caller(1))
        func end(on disk: DiskState) -> Int { StoredLog(of: "\(RaceScript.topic)-0", on: disk).end }
        try script.createTopic(
            replicas: [[1]], settings: [("acknowledge.after.flush", "\(flushes)")])
        let topic = try script.joinShareGroup()
        var fetch = ShareFetchRequest(opening: topic)
        _ = try script.call(fetch, version: 1, over: caller)

        let now = script.scene.agenda.clock.wall()
        var produce = ProduceRequest(
            RecordBatchBuilder.batch([(nil, .empty)], at: now), to: RaceScript.topic)
        produce.acks = 0
        caller.tell(produce, version: 9)
        fetch.shareSessionEpoch = 1
        let fetched = try script.call(fetch, version: 1, over: caller).responses
        try #require(fetched.flatMap(\.partitions).flatMap(\.acquiredRecords).count == 1)
        #expect(end(on: node.content.after(.nothing)) == (flushes ? 1 : 0))

        let acceptance = ShareAcknowledgeRequest(epoch: 2, accepting: 0, of: topic)
        let results = try script.call(acceptance, version: 1, over: caller).responses
        try #require(results.flatMap(\.partitions).map(\.errorCode) == [0])
        node.losePower(.nothing)
        #expect(end(on: node.content) == (flushes ? 1 : 0))
    }
}
