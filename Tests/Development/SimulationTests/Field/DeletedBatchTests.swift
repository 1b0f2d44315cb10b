import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A retry of a batch that was deleted before a restart", .needsOptimiser)
struct DeletedBatchTests {
    /// Each batch has two records, and a segment of its own.
    private let field: ClusterField

    init() throws {
        field = try ClusterField(
            settings: [("internal.segment.bytes", "120")],
            overrides: ["log.retention.check.interval.ms=200"])
    }

    private func batch(_ number: Int32, by id: Int64 = 7) throws -> Bytes {
        let producer = RecordBatchBuilder.Producer(
            id: ProducerID(id), epoch: ProducerEpoch(0), baseSequence: 2 * number)
        return try field.records(2 * number..<2 * number + 2, producer: producer)
    }

    /// Deletes the first batches from all disks, and restarts all nodes.
    private func deleteAndRestart(_ count: Int32) throws {
        let start = Int64(2 * count)
        var request = DeleteRecordsRequest.with { $0.timeoutMs = 5000 }
        request.topics = [
            .with {
                ($0.name, $0.partitions) = (ClusterField.topicName, [.with { $0.offset = start }])
            }
        ]
        let response = try field.call(field.leader(), request, version: 2)
        try #require(response?.topics.first?.partitions.first?.errorCode == 0)
        let nodes = field.scene.nodes
        try field.until("the segments are gone") {
            nodes.allSatisfy {
                StoredLog(of: "\(ClusterField.partition)", on: $0.content).batches.first?.start
                    == start
            }
        }
        for node in nodes {
            node.stop()
            try field.scene.within(ClusterField.patience, "node \(node.id) stops") { node.isDown }
            try field.start([Int32(node.id)])
            try field.until("all are in sync") { try field.partition().isr.count == 3 }
        }
    }

    /// The first response that does not ask for another attempt.
    private func retry(_ records: Bytes) throws -> (code: ErrorCode?, offset: Int64) {
        var answer: (code: ErrorCode?, offset: Int64)?
        try field.until("the retry is decided") {
            answer = try field.produce(records, to: field.leader())
            return answer?.code?.mayHaveMoved == false
        }
        return try #require(answer)
    }

    @Test("is recognised, and nothing is written again", arguments: [1, 4] as [Int32])
    func lastFive(deleted: Int32) throws {
        for number: Int32 in 0..<5 { try field.insist(batch(number)) }
        try deleteAndRestart(deleted)
        for number: Int32 in [0, 1, 2, 3, 4, 0] {
            let answer = try retry(batch(number))
            if number < deleted - 1 {
                #expect(answer.code == .duplicateSequenceNumber, "batch \(number)")
            } else {
                #expect(answer.code == .noError && answer.offset == 2 * number, "batch \(number)")
            }
        }
        #expect(try field.insist(batch(5)) == 10)
    }

    @Test("is refused if only another producer's batches were deleted")
    func neverWritten() throws {
        for number: Int32 in 0..<2 { try field.insist(batch(number, by: 8)) }
        for number: Int32 in 2..<4 { try field.insist(batch(number)) }
        try deleteAndRestart(2)
        for number: Int32 in 0..<2 {
            #expect(try retry(batch(number)).code == .outOfOrderSequenceNumber)
        }
    }
}
