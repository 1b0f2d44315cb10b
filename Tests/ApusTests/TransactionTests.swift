internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import Testing

@testable internal import apus

@Suite("apus transaction, against a broker") struct TransactionTests {
    private let broker: TestBroker
    private let cluster: Cluster
    private let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))
    private var address: String { broker.address }

    init() throws {
        broker = try TestBroker([
            "transaction.partition.verification.enable=false",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
        ])
        cluster = try Cluster.of(broker)
    }

    /// The only broker is the leader and every coordinator.
    private func ask<Request: RequestMessage>(
        _ request: Request, version: Int16 = .max
    ) async throws -> Request.Response {
        try await cluster.callLeader(of: partition, request, atMost: version)
    }

    /// Opens a transaction, and leaves it open.
    ///
    /// - Parameter isKnown: whether its coordinator hears of it.
    private func open(_ id: String, isKnown: Bool) async throws {
        var find = FindCoordinatorRequest()
        (find.key, find.keyType) = (id, 1)
        #expect(try await ask(find, version: 3).errorCode == 0)
        var initialize = InitProducerIdRequest()
        (initialize.transactionalId, initialize.transactionTimeoutMs) = (id, 60_000)
        let producer = try await ask(initialize)
        #expect(producer.errorCode == 0)
        if isKnown {
            var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
            (topic.name, topic.partitions) = ("t", [0])
            var addition = AddPartitionsToTxnRequest()
            addition.v3AndBelowTransactionalId = id
            addition.v3AndBelowProducerId = producer.producerId
            addition.v3AndBelowProducerEpoch = producer.producerEpoch
            addition.v3AndBelowTopics = [topic]
            _ = try await ask(addition, version: 3)
        }
        var builder = RecordBatchBuilder(
            producer: .init(
                id: ProducerID(producer.producerId), epoch: ProducerEpoch(producer.producerEpoch),
                baseSequence: 0), isTransactional: true)
        builder.append(timestamp: Timestamp(1_700_000_000_000), key: nil, value: Bytes("x"))
        var data = ProduceRequest.PartitionProduceData()
        data.records = .bytes(try builder.build())
        var topic = ProduceRequest.TopicProduceData()
        (topic.name, topic.partitionData) = ("t", [data])
        var produce = ProduceRequest()
        (produce.transactionalId, produce.acks, produce.timeoutMs) = (id, -1, 10_000)
        produce.topicData = [topic]
        let answer = try await ask(produce, version: 9)
        #expect(answer.responses[0].partitionResponses[0].errorCode == 0)
    }

    @Test("a transaction whose id the user may not describe is not aborted as a hanging one")
    func hiddenTransaction() async throws {
        _ = await apus("topic", "create", "t", at: address)
        try await open("a", isKnown: true)
        await cluster.close()
        let denied = await apus(
            "acl", "add", "--deny", "User:*", "--transactional-id", "a", "--operation", "All",
            at: address)
        try #require(denied.code == .success, "\(denied.errors)")
        let ended = await apus("transaction", "abort", "--hanging", "--execute", at: address)
        #expect(ended.code == .success && ended.lines.last == "0 aborted")
    }

    @Test("open transactions are listed, described and aborted; hanging ones are found")
    func all() async throws {
        _ = await apus("topic", "create", "t", at: address)
        try await open("a", isKnown: true)
        try await open("b", isKnown: false)
        await cluster.close()

        let listed = await apus("transaction", "list", "--state", "Ongoing", at: address)
        #expect(listed.lines.count == 2 && listed.lines[1].hasPrefix("a   Ongoing"))
        #expect(try await apus("transaction", "list", "--json", at: address).objects().count == 2)
        let described = await apus("transaction", "describe", "a", at: address)
        #expect(described.lines[0].hasPrefix("transaction a  state Ongoing"))
        #expect(described.lines.last == "t              0")
        #expect(await apus("transaction", "describe", "c", at: address).code == .failed)

        _ = await apus(
            "group", "reset-offsets", "g", "--topic", "t", "--to-earliest", "--execute", at: address
        )
        #expect(
            await apus("group", "describe", "g", at: address).lines.last
                == "t-0: an open transaction blocks read_committed consumers at 0")

        let planned = await apus("transaction", "abort", "a", at: address)
        #expect(planned.output.contains("would be aborted"))
        let aborted = await apus("transaction", "abort", "a", "--execute", at: address)
        #expect(aborted.code == .success && aborted.output.contains("  aborted"))

        let hanging = try await apus("transaction", "list", "--hanging", "--json", at: address)
            .objects()
        #expect(hanging.map { $0["from"] as? Int } == [1])
        let ended = await apus("transaction", "abort", "--hanging", "--execute", at: address)
        #expect(ended.code == .success && ended.errors.isEmpty && ended.lines.last == "1 aborted")
        let left = await apus("transaction", "list", "--hanging", "--json", at: address)
        #expect(left.output.isEmpty && left.code == .success)
    }
}
