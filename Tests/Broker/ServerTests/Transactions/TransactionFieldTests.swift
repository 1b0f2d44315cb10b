import ApusTestSupport
import ApusWireProtocol
import Testing

/// What went wrong with transactions of systems like this one, each as a scenario. Those that need a
/// moved coordinator are in `ClusterTransactionTests`, and all of them with everything else that goes wrong in
/// the simulator's `TransactionSeed`.
@Suite("What went wrong with transactions elsewhere")
struct TransactionFieldTests {
    private let fixture: BrokerFixture
    private let client: TestClient

    init() throws {
        fixture = try BrokerFixture([
            "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=50",
        ])
        client = try fixture.connect()
        try client.createTopic("t", partitions: 2)
    }

    private func begin(
        timeout: Int32 = 60_000, generation: Int
    ) throws -> TransactionalClient {
        let producer = TransactionalClient(
            timeout: timeout, isSecondGeneration: generation == 2
        ) { [fixture] _ in try fixture.connect() }
        #expect(try producer.begin() == 0)
        return producer
    }

    private func lateEnd(
        of producer: TransactionalClient, by writer: TransactionalClient.TransactionalProducerID
    ) throws -> Int16 {
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (producer.id, true)
        (request.producerId, request.producerEpoch) = (writer.id, writer.epoch)
        return try client.call(request, version: producer.isSecondGeneration ? 5 : 3).errorCode
    }

    @Test("KAFKA-17754: a delayed EndTxn does not commit a part of the next transaction")
    func delayedEnd() throws {
        let producer = try begin(generation: 2)
        let first = producer.producer
        #expect(try producer.send(["a"], to: "t", 0) == 0)
        #expect(try producer.end(commit: true) == 0)
        #expect(try producer.send(["b"], to: "t", 0) == 0)
        #expect(try lateEnd(of: producer, by: first) == ErrorCode.producerFenced.rawValue)
        #expect(try producer.send(["b"], to: "t", 1) == 0)
        #expect(try client.committedValues("t").values == ["a"])
        #expect(try producer.end(commit: false) == 0)
        try eventually { try client.committedValues("t").end == 4 }
        #expect(try client.committedValues("t").values == ["a"])
    }

    @Test("KAFKA-17754 with the first generation: nothing tells a delayed EndTxn from the next one")
    func delayedEndOfFirstGeneration() throws {
        let producer = try begin(generation: 1)
        #expect(try producer.send(["a"], to: "t") == 0)
        #expect(try producer.end(commit: true) == 0)
        #expect(try producer.send(["b"], to: "t") == 0)
        // docs/operating/transactions.md warns of it. What follows is refused, not committed by itself.
        #expect(try lateEnd(of: producer, by: producer.producer) == 0)
        try eventually { try client.committedValues("t").values == ["a", "b"] }
        #expect(try producer.produce(["c"], to: "t") == ErrorCode.invalidTxnState.rawValue)
        #expect(try producer.end(commit: false) == ErrorCode.invalidTxnState.rawValue)
    }

    @Test("a delayed Produce does not come into the next transaction")
    func delayedProduce() throws {
        let late = try begin(generation: 2)
        let producer = try begin(generation: 2)
        #expect(late.producer.epoch < producer.producer.epoch)
        #expect(try producer.send(["a"], to: "t") == 0)
        #expect(try late.produce(["late"], to: "t") == ErrorCode.invalidProducerEpoch.rawValue)
        #expect(try producer.end(commit: true) == 0)
        try eventually { try client.committedValues("t").values == ["a"] }
    }

    @Test(
        "an end whose answer was lost is asked for again, and nothing is done twice",
        arguments: [1, 2])
    func ambiguousEnd(generation: Int) throws {
        let producer = try begin(generation: generation)
        #expect(try producer.send(["a"], to: "t") == 0)
        #expect(try producer.sendOffset(5, of: "t", group: "g") == 0)
        #expect(try lateEnd(of: producer, by: producer.producer) == 0)
        // It heard nothing of that.
        #expect(try producer.end(commit: true) == 0)
        #expect(try producer.send(["b"], to: "t") == 0)
        #expect(try producer.end(commit: true) == 0)
        try eventually { try client.committedValues("t").values == ["a", "b"] }
        #expect(try client.committedValues("t").end == 4)
        #expect(try client.stableOffset(of: "t", group: "g") == 5)
    }

    @Test(
        "offsets of a producer that is gone do not stay unstable, and go back to what was committed",
        arguments: [1, 2])
    func unstableOffsets(generation: Int) throws {
        let first = try begin(generation: generation)
        #expect(try first.sendOffset(5, of: "t", group: "g") == 0)
        #expect(try first.end(commit: true) == 0)
        try eventually { try client.stableOffset(of: "t", group: "g") == 5 }
        let second = try begin(timeout: 1000, generation: generation)
        #expect(try second.sendOffset(9, of: "t", group: "g") == 0)
        try fixture.restart()
        let reader = try fixture.connect()
        var offset: Int64?
        try eventually {
            offset = try reader.stableOffset(of: "t", group: "g")
            return offset != nil
        }
        // Neither 0 nor 4, 6 or 9.
        #expect(offset == 5)
    }
}
