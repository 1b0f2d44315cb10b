import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

private let few = ["offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2"]

@Suite("Transactions over a socket")
struct TransactionTests {
    private let fixture: BrokerFixture
    private let client: TestClient

    init() throws {
        fixture = try BrokerFixture(
            few + ["transaction.abort.timed.out.transaction.cleanup.interval.ms=50"])
        client = try fixture.connect()
        try client.createTopic("t", partitions: 3)
    }

    private func producer(
        _ id: String = "transactional", timeout: Int32 = 60_000, generation: Int = 1
    ) -> TransactionalClient {
        TransactionalClient(id, timeout: timeout, isSecondGeneration: generation == 2) {
            [fixture] _ in try fixture.connect()
        }
    }

    @Test(
        "what commits is read in every partition, and nothing of what is aborted",
        arguments: [1, 2])
    func commitAndAbort(generation: Int) throws {
        let producer = producer(generation: generation)
        #expect(try producer.begin() == 0)
        for commit in [true, false, true] {
            for partition in 0..<3 as Range<Int32> {
                #expect(try producer.send(["\(commit)-\(partition)"], to: "t", partition) == 0)
            }
            #expect(try client.committedValues("t").values.allSatisfy { $0 == "true-0" })
            #expect(try producer.end(commit: commit) == 0)
        }
        for partition in 0..<3 as Range<Int32> {
            // Three records and their markers.
            try eventually { try client.committedValues("t", partition: partition).end == 6 }
            let values = try client.committedValues("t", partition: partition).values
            #expect(values == ["true-\(partition)", "true-\(partition)"])
        }
    }

    @Test(
        "a broker that is alone syncs the marker of an abort, and that of a commit if it is asked to",
        arguments: [true, false], [true, false])
    func markerSyncs(commit: Bool, flushes: Bool) throws {
        let disk = HeldDisk(holding: "t-0")
        let fixture = try BrokerFixture(
            few + ["log.acknowledge.after.flush=\(flushes)"], files: FaultyFileSystem(disk))
        try fixture.connect().createTopic(
            "t")
        let producer = TransactionalClient("id", timeout: 60_000, isSecondGeneration: false) { _ in
            try fixture.connect()
        }
        #expect(try producer.begin() == 0)
        #expect(try producer.send(["a"], to: "t") == 0)
        let before = disk.syncs.load(ordering: .relaxed)
        #expect(try producer.end(commit: commit) == 0)
        // The next transaction begins when the markers are acknowledged.
        try eventually { try producer.add("t", [0]) == 0 }
        let syncs = disk.syncs.load(ordering: .relaxed) - before
        #expect(syncs == (commit && !flushes ? 0 : 1))
    }

    @Test(
        "offsets or records that wait for their coordinator are not overtaken by the next request",
        arguments: [true, false])
    func inOrder(offsets: Bool) throws {
        let disk = HeldDisk(holding: "t-0")
        let fixture = try BrokerFixture(few, files: FaultyFileSystem(disk))
        let client = try fixture.connect()
        try client.createTopic("t")
        try client.createTopic("u", settings: [("message.timestamp.type", "LogAppendTime")])
        let producer = TransactionalClient(isSecondGeneration: true) { _ in try fixture.connect() }
        #expect(try producer.begin() == 0 && producer.send(["a"], to: "t") == 0)
        try client.commit("g", "t", [(0, 0)])
        disk.hold()
        defer { disk.release() }
        #expect(try producer.end(commit: false) == 0)
        disk.waitUntilReached()
        // The coordinator lets it wait 100 ms for the end of the last transaction.
        var commit = TxnOffsetCommitRequest()
        (commit.transactionalId, commit.groupId) = (producer.id, "g")
        (commit.producerId, commit.producerEpoch) = (producer.producer.id, producer.producer.epoch)
        let writer = RecordBatchBuilder.Producer(
            id: ProducerID(producer.producer.id), epoch: ProducerEpoch(producer.producer.epoch),
            baseSequence: 0)
        var builder = RecordBatchBuilder(producer: writer, isTransactional: true)
        builder.append(timestamp: PosixClock().wall(), key: nil, value: Bytes("b"))
        var produce = produceRequest("u", try builder.build())
        produce.transactionalId = producer.id
        let start = PosixClock().wall().rawValue
        _ = try offsets ? client.send(commit, version: 5) : client.send(produce, version: 12)
        let next = try client.send(produceRequest("u", batch(["x"])), version: 9)
        _ = try client.receiveFrame()
        let answer = try client.receive(ProduceRequest.self, version: 9, correlation: next)
        #expect(answer.responses[0].partitionResponses[0].logAppendTimeMs >= start + 50)
    }

    @Test("metrics show what a transaction holds back, and that it hangs")
    func hangingMetrics() throws {
        try fixture.restart(
            with: few + [
                "metrics.listener=127.0.0.1:0", "transaction.partition.verification.enable=false",
                "transaction.max.timeout.ms=10",
                "transaction.abort.timed.out.transaction.cleanup.interval.ms=10",
            ])
        let late = "kafka_server_replicamanager_partitionswithlatetransactionscount"
        #expect(try fixture.scrape()[late] == 0)
        let producer = producer(timeout: 10)
        #expect(try producer.begin() == 0 && producer.produce(["a", "b"], to: "t") == 0)
        try eventually { try fixture.scrape()[late] == 1 }
        let scrape = try fixture.scrape()
        #expect(
            scrape["kafka_cluster_partition_laststableoffsetlag", ["topic": "t", "partition": "0"]]
                == 2)
        #expect(scrape["kafka_server_replicamanager_produceridcount"] == 1)
    }

    @Test("a batch of a later epoch does not keep a transaction from ending")
    func laterEpoch() throws {
        let producer = producer()
        #expect(try producer.begin() == 0 && producer.add("t", [0]) == 0)
        let later = RecordBatchBuilder.Producer(
            id: ProducerID(producer.producer.id), epoch: ProducerEpoch(9), baseSequence: 0)
        #expect(try client.produce("t", batch(["x"], producer: later)).errorCode == 0)
        #expect(try producer.end(commit: true) == 0)
        try eventually { try producer.add("t", [1]) == 0 }
    }

    @Test("the markers of a wide transaction are all written, and other requests come between them")
    func wide() throws {
        try fixture.restart(with: few + ["num.network.threads=1"])
        let client = try fixture.connect()
        try client.createTopic("wide", partitions: 300)
        let producer = producer()
        #expect(try producer.begin() == 0)
        try eventually { try producer.add("wide", Array(0..<300)) == 0 }
        #expect(try producer.produce(["last"], to: "wide", 299) == 0)
        var end = EndTxnRequest()
        (end.transactionalId, end.committed) = (producer.id, true)
        (end.producerId, end.producerEpoch) = (producer.producer.id, producer.producer.epoch)
        var describe = DescribeTransactionsRequest()
        describe.transactionalIds = [producer.id]
        // In one piece, so that the second is there when the first has been read.
        let (first, second) = (client.frame(end, version: 0), client.frame(describe, version: 0))
        try client.send(raw: Bytes(first.bytes.array + second.bytes.array))
        _ = try client.receiveFrame()
        let next = try client.receive(
            DescribeTransactionsRequest.self, version: 0, correlation: second.correlation)
        #expect(next.transactionStates.map(\.transactionState) == ["PrepareCommit"])
        try eventually { try producer.add("t", [0]) == 0 }
        for partition in 0..<299 as Range<Int32> {
            #expect(try client.committedValues("wide", partition: partition).end == 1)
        }
        #expect(try client.committedValues("wide", partition: 299).values == ["last"])
    }

    @Test("a topic that takes no batch of any size takes the end of a transaction")
    func frozenTopic() throws {
        let producer = producer()
        #expect(try producer.begin() == 0 && producer.send(["a"], to: "t") == 0)
        #expect(try client.alter((2, "t"), [("max.message.bytes", "0")]).code == .noError)
        let tooLarge = ErrorCode.messageTooLarge.rawValue
        try eventually { try client.produce("t", batch(["x"]), partition: 1).errorCode == tooLarge }
        #expect(try producer.end(commit: true) == 0)
        try eventually { try client.committedValues("t").values == ["a"] }
    }

    @Test("of the batches in one request, those whose partitions were added are taken")
    func partlyAdded() throws {
        let producer = producer()
        #expect(try producer.begin() == 0 && producer.add("t", [2, 0, 2]) == 0)
        var builder = RecordBatchBuilder(
            producer: .init(
                id: ProducerID(producer.producer.id), epoch: ProducerEpoch(0), baseSequence: 0),
            isTransactional: true)
        builder.append(timestamp: PosixClock().wall(), key: nil, value: Bytes("x"))
        let records = try builder.build()
        var request = produceRequest("t", records, partition: 2)
        request.transactionalId = producer.id
        var rest = produceRequest("t", records, partition: 7).topicData[0]
        for index: Int32 in [1, 0] {
            rest.partitionData +=
                produceRequest("t", records, partition: index).topicData[0].partitionData
        }
        request.topicData.append(rest)
        let answers = try client.call(request, version: 9).responses.flatMap(\.partitionResponses)
        #expect(
            answers.map { ErrorCode(rawValue: $0.errorCode) } == [
                .noError, .unknownTopicOrPartition, .invalidTxnState, .noError,
            ])
    }

    @Test("a second producer with the same id ends the first one's transaction, and fences it")
    func zombie() throws {
        let (first, second) = (producer(), producer())
        #expect(try first.begin() == 0)
        #expect(try first.send(["lost"], to: "t") == 0)
        #expect(try second.begin() == 0)
        #expect(second.producer.id == first.producer.id)
        #expect(try first.end(commit: true) == ErrorCode.producerFenced.rawValue)
        #expect(try first.add("t", [1]) == ErrorCode.producerFenced.rawValue)
        #expect(try first.produce(["late"], to: "t") == ErrorCode.invalidProducerEpoch.rawValue)
        #expect(try second.send(["kept"], to: "t") == 0)
        #expect(try second.end(commit: true) == 0)
        try eventually { try client.committedValues("t").values == ["kept"] }
    }

    @Test(
        "offsets sent with a transaction count when it commits, and are unstable before",
        arguments: [1, 2])
    func offsets(generation: Int) throws {
        let producer = producer(generation: generation)
        #expect(try producer.begin() == 0)
        #expect(try producer.sendOffset(5, of: "t", group: "g") == 0)
        #expect(try client.stableOffset(of: "t", group: "g") == nil)
        #expect(try producer.end(commit: true) == 0)
        try eventually { try client.stableOffset(of: "t", group: "g") == 5 }
        #expect(try producer.sendOffset(9, of: "t", group: "g") == 0)
        #expect(try producer.end(commit: false) == 0)
        try eventually { try client.stableOffset(of: "t", group: "g") == 5 }
    }

    @Test(
        "partitions and offsets that come together just after an end are both in the next transaction",
        arguments: [false, true])
    func nextTransaction(offsetsFirst: Bool) throws {
        let producer = producer()
        let other = try fixture.connect()
        #expect(try producer.begin() == 0)
        for _ in 0..<10 {
            #expect(try producer.send(["a"], to: "t") == 0)
            #expect(try producer.sendOffset(5, of: "t", group: "g") == 0)
            #expect(try producer.end(commit: true) == 0)
            let (partitions, offsets) = producer.additions(of: "t", 0, group: "g")
            var second = offsetsFirst ? try other.send(offsets, version: 3) : 0
            let first = try client.send(partitions, version: 3)
            if !offsetsFirst { second = try other.send(offsets, version: 3) }
            let added = try client.receive(
                AddPartitionsToTxnRequest.self, version: 3, correlation: first)
            let announced = try other.receive(
                AddOffsetsToTxnRequest.self, version: 3, correlation: second)
            // Where the end took long, they are to come again.
            let busy = ErrorCode.concurrentTransactions.rawValue
            if added.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode == busy {
                #expect(try producer.add("t", [0]) == 0)
            }
            if announced.errorCode == busy {
                #expect(try producer.sendOffset(6, of: "t", group: "g") == 0)
            }
            #expect(try producer.produce(["b"], to: "t") == 0)
            #expect(try producer.commitOffset(6, of: "t", group: "g") == 0)
            #expect(try producer.end(commit: true) == 0)
        }
    }

    @Test("a transaction and its offsets go on after a restart of the broker")
    func restart() throws {
        let producer = producer()
        #expect(try producer.begin() == 0)
        #expect(try producer.send(["a"], to: "t") == 0)
        #expect(try producer.sendOffset(5, of: "t", group: "g") == 0)
        try fixture.restart()
        #expect(try producer.send(["b"], to: "t") == 0)
        #expect(try producer.end(commit: true) == 0)
        let client = try fixture.connect()
        try eventually { try client.committedValues("t").values == ["a", "b"] }
        try eventually { try client.stableOffset(of: "t", group: "g") == 5 }
    }

    @Test("a transaction that its producer forgot is aborted, and holds up consumers no longer")
    func timeout() throws {
        let forgetful = producer("forgetful", timeout: 100)
        #expect(try forgetful.begin() == 0)
        #expect(try forgetful.send(["forgotten"], to: "t") == 0)
        #expect(try client.produce("t", batch(["plain"])).errorCode == 0)
        try eventually { try client.committedValues("t").values == ["plain"] }
        #expect(try forgetful.end(commit: true) == ErrorCode.producerFenced.rawValue)
    }

    @Test("records and offsets that come after their transaction are refused, and hold up nobody")
    func late() throws {
        let producer = producer()
        #expect(try producer.begin() == 0)
        #expect(try producer.send(["a"], to: "t") == 0)
        #expect(try producer.sendOffset(5, of: "t", group: "g") == 0)
        #expect(try producer.end(commit: true) == 0)
        try eventually { try client.committedValues("t").values == ["a"] }
        let refused = ErrorCode.invalidTxnState.rawValue
        #expect(try producer.produce(["late"], to: "t") == refused)
        #expect(try producer.commitOffset(9, of: "t", group: "g") == refused)
        #expect(try client.produce("t", batch(["plain"])).errorCode == 0)
        #expect(try client.committedValues("t").values == ["a", "plain"])
        #expect(try client.stableOffset(of: "t", group: "g") == 5)
    }

    @Test("with the second generation, nothing that is late reaches the next transaction")
    func lateInSecondGeneration() throws {
        let producer = producer(generation: 2)
        #expect(try producer.begin() == 0)
        #expect(try producer.send(["a"], to: "t") == 0)
        let first = producer.producer
        #expect(try producer.end(commit: true) == 0)
        #expect(producer.producer == .init(id: first.id, epoch: first.epoch + 1))
        #expect(try producer.send(["b"], to: "t") == 0)
        // The end of the first one comes again, and a marker of it.
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (producer.id, true)
        (request.producerId, request.producerEpoch) = (first.id, first.epoch)
        #expect(
            try client.call(request, version: 5).errorCode == ErrorCode.producerFenced.rawValue)
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        (marker.producerId, marker.producerEpoch) = (first.id, first.epoch + 1)
        (marker.transactionResult, marker.transactionVersion) = (true, 2)
        marker.coordinatorEpoch = 100
        var topic = WriteTxnMarkersRequest.WritableTxnMarkerTopic()
        (topic.name, topic.partitionIndexes) = ("t", [0])
        marker.topics = [topic]
        var markers = WriteTxnMarkersRequest()
        markers.markers = [marker]
        let answer = try client.call(markers, version: 2).markers[0].topics[0].partitions[0]
        #expect(answer.errorCode == ErrorCode.invalidProducerEpoch.rawValue)
        #expect(try client.committedValues("t").values == ["a"])
        #expect(try producer.end(commit: false) == 0)
        #expect(try client.produce("t", batch(["plain"])).errorCode == 0)
        try eventually { try client.committedValues("t").values == ["a", "plain"] }
    }

    @Test("what a partition does not know has to begin at 0 in the second generation")
    func firstSequence() throws {
        let producer = producer(generation: 2)
        #expect(try producer.begin() == 0)
        var builder = RecordBatchBuilder(
            producer: .init(
                id: ProducerID(producer.producer.id), epoch: ProducerEpoch(0), baseSequence: 3),
            isTransactional: true)
        builder.append(timestamp: PosixClock().wall(), key: nil, value: Bytes("x"))
        var request = produceRequest("t", try builder.build())
        request.transactionalId = producer.id
        let answer = try client.call(request, version: 12).responses[0].partitionResponses[0]
        #expect(answer.errorCode == ErrorCode.outOfOrderSequenceNumber.rawValue)
    }

    @Test("operators see transactional ids and their transactions")
    func described() throws {
        let producer = producer()
        #expect(try producer.begin() == 0)
        #expect(try producer.send(["a"], to: "t", 2) == 0)
        var request = DescribeTransactionsRequest()
        request.transactionalIds = [producer.id, "unknown"]
        let states = try client.call(request).transactionStates
        #expect(states.map(\.transactionState) == ["Ongoing", ""])
        #expect(states[0].topics.map(\.partitions) == [[2]])
        #expect(states[1].errorCode == ErrorCode.transactionalIdNotFound.rawValue)
        var list = ListTransactionsRequest()
        list.stateFilters = ["Ongoing", "Sleeping"]
        let listed = try client.call(list)
        #expect(listed.transactionStates.map(\.transactionalId) == [producer.id])
        #expect(listed.unknownStateFilters == ["Sleeping"])
        list.transactionalIdPattern = "("
        #expect(
            try client.call(list).errorCode == ErrorCode.invalidRegularExpression.rawValue)
    }

    /// The leader that asks may know the topic recreated, and the coordinator would write no marker there.
    @Test(
        "a coordinator does not confirm a partition of a transaction while it knows it as deleted")
    func deletedPartition() throws {
        let producer = producer()
        #expect(try producer.begin() == 0 && producer.add("t", [0]) == 0)
        var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        (topic.name, topic.partitions) = ("t", [0])
        var question = AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction()
        (question.transactionalId, question.topics) = (producer.id, [topic])
        question.producerId = producer.producer.id
        question.producerEpoch = producer.producer.epoch
        question.verifyOnly = true
        var request = AddPartitionsToTxnRequest()
        request.transactions = [question]
        func answer() throws -> ErrorCode? {
            let result = try client.call(request, version: 4).resultsByTransaction[0]
            return ErrorCode(
                rawValue: result.topicResults[0].resultsByPartition[0].partitionErrorCode)
        }
        #expect(try answer() == .noError)
        var deletion = DeleteTopicsRequest()
        (deletion.topicNames, deletion.timeoutMs) = (["t"], HangDeadline.requestMilliseconds)
        #expect(try client.call(deletion, version: 5).responses.map(\.errorCode) == [0])
        try eventually { try answer() == .coordinatorNotAvailable }
        try client.createTopic("t")
        try eventually { try answer() == .noError }
    }

    @Test("no client brings the brokers' own topics into its transaction", arguments: [1, 2])
    func internalTopic(generation: Int) throws {
        let producer = producer(generation: generation)
        #expect(try producer.begin() == 0)
        let code: ErrorCode = generation == 1 ? .topicAuthorizationFailed : .invalidTopicException
        #expect(try producer.send(["x"], to: "__transaction_state") == code.rawValue)
        #expect(try producer.end(commit: true) == ErrorCode.invalidTxnState.rawValue)
    }

    @Test("a partition that does not exist keeps the others out, too")
    func unknownPartition() throws {
        let producer = producer()
        #expect(try producer.begin() == 0)
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalId = producer.id
        request.v3AndBelowProducerId = producer.producer.id
        request.v3AndBelowProducerEpoch = producer.producer.epoch
        var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        (topic.name, topic.partitions) = ("t", [0, 7])
        request.v3AndBelowTopics = [topic]
        let results = try client.call(request, version: 3).resultsByTopicV3AndBelow
        #expect(
            results[0].resultsByPartition.map(\.partitionErrorCode) == [
                ErrorCode.operationNotAttempted.rawValue,
                ErrorCode.unknownTopicOrPartition.rawValue,
            ])
        #expect(try producer.end(commit: true) == ErrorCode.invalidTxnState.rawValue)
    }
}

@Suite("Transactions in a cluster", .serialized)
struct ClusterTransactionTests {
    /// A partition whose last replica in sync stops has no leader.
    private func awaitReplicas(in cluster: ClusterFixture, at node: Int) throws {
        let client = try cluster.connect(to: node)
        for topic in ["t", "__consumer_offsets", "__transaction_state"] {
            try eventually {
                try client.partitions(of: topic).allSatisfy { $0.isrNodes.count > 1 }
            }
        }
    }

    @Test(
        "transactions over three brokers go on while each of them is away in turn",
        arguments: [1, 2])
    func leadersStop(generation: Int) throws {
        let cluster = try ClusterFixture(of: 3, few)
        try cluster.start([1, 2, 3])
        try cluster.connect(to: 1).createTopic("t", partitions: 3, replicas: 3)
        let producer = TransactionalClient(
            isSecondGeneration: generation == 2,
            anyNode: { Int32(cluster.nodes.keys.min() ?? 1) },
            connect: { try cluster.connect(to: Int($0)) })
        var hasEnded = false
        // It has stalled in runs of the whole suite, and never alone.
        defer {
            let lines = cluster.log.all.joined(separator: "\n")
            #expect(hasEnded, "the last produce got \(producer.lastProduced); the nodes:\n\(lines)")
        }
        #expect(try producer.begin() == 0)
        var expected: [String] = []
        for round in 1...3 {
            for commit in [true, false] {
                let value = "\(round)-\(commit)"
                #expect(try producer.send([value], to: "t", 0) == 0)
                #expect(try producer.sendOffset(Int64(round), of: "t", group: "g") == 0)
                // In the middle of a transaction.
                if commit {
                    try awaitReplicas(in: cluster, at: round)
                    cluster.stop(round)
                } else {
                    try cluster.start([round])
                }
                #expect(try producer.send([value], to: "t", 1) == 0)
                #expect(try producer.send([value], to: "t", 2) == 0)
                #expect(try producer.end(commit: commit) == 0)
                if commit { expected.append(value) }
            }
        }
        hasEnded = true
        for partition in 0..<3 {
            try eventually {
                let leader = try cluster.connect(to: 1).partitions(of: "t")[partition].leaderId
                guard let client = try? cluster.connect(to: Int(leader)) else { return false }
                // Six records and their markers.
                let read = try client.committedValues("t", partition: Int32(partition))
                return read.end >= 12 && read.values == expected
            }
        }
    }
}
