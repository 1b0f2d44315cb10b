import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("The checker of an archive's sequence numbers", .needsOptimiser) struct ArchivedLogTests {
    /// What it says of the last of these batches of one record. nil among them is a gap.
    private func problem(of sequences: [Int32?], isTransactional: Bool = false) throws -> String? {
        var log = ArchivedLog()
        var problem: String?
        for sequence in sequences {
            var bytes = try OffsetGap.batch(of: OffsetGap.unit)
            if let sequence {
                var builder = RecordBatchBuilder(
                    producer: .init(
                        id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: sequence),
                    isTransactional: isTransactional)
                builder.append(timestamp: Timestamp(1), key: nil, value: nil)
                bytes = try builder.build()
            }
            var writer = ByteWriter(capacity: bytes.count)
            writer.write(log.batches.last?.end ?? 0)
            writer.write(raw: Bytes(Array(bytes.array.dropFirst(8))))
            let batch = try #require(ArchivedLog.Batch.all(in: writer.finish()).first)
            problem = log.add(batch, start: 0)
        }
        return problem
    }

    @Test(
        "an idempotent producer may skip some across a gap",
        arguments: [[0, 1], [0, nil, 1], [0, nil, 5], [0, nil, 5, 6]] as [[Int32?]])
    func legal(sequences: [Int32?]) throws { #expect(try problem(of: sequences) == nil) }

    @Test(
        "it skips none elsewhere, and never goes back",
        arguments: [[0, 5], [nil, 0, 5], [0, nil, 1, 5], [0, 1, nil, 1]] as [[Int32?]])
    func illegal(sequences: [Int32?]) throws {
        #expect(try problem(of: sequences)?.contains("do not continue") == true)
    }

    @Test("a transaction does not go on without its lost records")
    func transaction() throws {
        #expect(try problem(of: [0, nil, 5], isTransactional: true) != nil)
    }
}
