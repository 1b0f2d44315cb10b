import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("The transactions' log that Kafka 3.9 wrote")
struct KafkaTransactionLogTests {
    private func records(_ partition: Int) throws -> [EncodedRecord] {
        try KafkaDirectories.batches(
            of: "__transaction_state-\(partition)/00000000000000000000.log"
        ).flatMap(\.records).map { EncodedRecord(key: try #require($0.key), value: $0.value) }
    }

    @Test("says the same again in our words", arguments: [0, 1])
    func sameStates(partition: Int) throws {
        let all = try records(partition)
        #expect(!all.isEmpty)
        for entry in all {
            let record = try #require(try TransactionRecord(key: entry.key, value: entry.value))
            guard case .transactionLog(_, let value?) = record else { continue }
            let producer = try #require(TransactionalProducer(value))
            #expect(producer.value.versionPrefixed(0) == entry.value)
        }
    }

    @Test("has three ids whose transactions ended, and one that was left open")
    func replayed() throws {
        var counts: [ExactString: Int] = [:]
        for partition in 0...1 {
            let world = TransactionScenario()
            try world.load(try records(partition))
            for (state, count) in world.shard.overview.counts {
                counts[state, default: 0] += count
            }
        }
        #expect(counts["Ongoing"] == 1)
        #expect(counts.values.reduce(0, +) == 4)
    }
}
