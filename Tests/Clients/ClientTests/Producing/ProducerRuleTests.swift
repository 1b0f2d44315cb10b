import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("The producer keeps the rules that other clients have broken")
struct ProducerRuleTests {
    private typealias Batch = ProducerRig.Batch

    @Test(
        "rule 1: a refusal is definite, unless an earlier attempt may have been written",
        arguments: [
            (ErrorCode.notEnoughReplicas, "a definite"), (.requestTimedOut, "a unknown"),
            (.notEnoughReplicasAfterAppend, "a unknown"), (.notLeaderOrFollower, "a unknown"),
        ])
    func refusedRetry(first: ErrorCode, outcome: String) throws {
        let rig = ProducerRig()
        try rig.append("a")
        try rig.answer(first)
        rig.pass(200)
        try rig.answer(.topicAuthorizationFailed)
        #expect(rig.outcomes == [outcome])
    }

    @Test("rule 1: at the delivery timeout, only a record that has left has an unknown outcome")
    func timeout() throws {
        let rig = ProducerRig()
        try rig.append("a")
        try rig.append("b")
        rig.pass(119_999)
        #expect(rig.outcomes.isEmpty)
        rig.pass(1)
        #expect(rig.outcomes == ["a unknown", "b definite"])
        try rig.answer()
        #expect(rig.outcomes.count == 2 && rig.machine.bufferedBytes == 0)
    }

    @Test("rule 1: a lost connection leaves the outcome unknown, and a refused one does not")
    func connections() throws {
        let rig = ProducerRig { $0.retries = 0 }
        try rig.append("a")
        try rig.loseConnection()
        try rig.append("b")
        try rig.reply(.notSent(.loginFailed(address: "broker", reason: "no")))
        #expect(rig.outcomes == ["a unknown", "b definite"])
    }

    @Test("rule 1: a partition that a response leaves out or names twice has an unknown outcome")
    func badResponse() throws {
        let rig = ProducerRig { $0.retries = 0 }
        try rig.append("a")
        try rig.reply(.response(ProduceResponse()))
        try rig.append("b")
        var twice = ProducerRig.response(to: try #require(rig.calls.first)) { _ in (.noError, 0) }
        twice.responses += twice.responses
        try rig.reply(.response(twice))
        #expect(rig.outcomes == ["a unknown", "b unknown"])
    }

    @Test("CONCURRENT_TRANSACTIONS is retried quickly for a second, and then like any other error")
    func lastingMarkers() throws {
        let rig = ProducerRig()
        try rig.append("a")
        var attempts = 0
        for _ in 0..<500 {
            if !rig.calls.isEmpty {
                attempts += 1
                try rig.answer(.concurrentTransactions)
            }
            rig.pass(20)
        }
        #expect((50...70).contains(attempts))
    }

    @Test("rule 2: a retried batch is the same batch, also at a new leader")
    func retry() throws {
        let rig = ProducerRig()
        try rig.warmUp()
        try rig.append("a")
        rig.leaders = [(2, 1)]
        try rig.loseConnection()
        try rig.append("b")
        rig.pass(500)
        #expect(try rig.sent == [Batch(sequence: 1, values: ["a"])])
        #expect(rig.calls.map(\.broker) == [BrokerID(2)])
        try rig.answer(.duplicateSequenceNumber)
        #expect(try rig.sent == [Batch(sequence: 2, values: ["b"])])
        #expect(rig.outcomes == ["a at -1"])
    }

    @Test("rule 2: five batches are in flight, and they complete in order")
    func window() throws {
        let rig = ProducerRig { $0.batchSize = 1 }
        try rig.warmUp()
        for value in ["a", "b", "c", "d", "e", "f"] { try rig.append(value) }
        #expect(try rig.sent.map(\.sequence) == [1, 2, 3, 4, 5])
        try rig.answer(.requestTimedOut)
        for offset: Int64 in 2...5 { try rig.answer(offset: offset) }
        #expect(rig.outcomes.isEmpty)
        rig.pass(200)
        #expect(try rig.sent.map(\.sequence) == [1], "a sixth would push it out of the window")
        try rig.answer(offset: 1)
        #expect(rig.outcomes == ["a at 1", "b at 2", "c at 3", "d at 4", "e at 5"])
    }

    @Test(
        "rule 2: one batch is in flight without idempotence, and until the broker knows the producer"
    )
    func single() throws {
        let plain = ProducerRig { $0.acks = .leader }
        try plain.warmUp()
        let new = ProducerRig()
        for rig in [plain, new] {
            for value in ["a", "b"] { try rig.append(value) }
        }
        #expect(try plain.sent == [Batch(id: -1, epoch: -1, sequence: -1, values: ["a"])])
        #expect(try new.sent == [Batch(sequence: 0, values: ["a"])])
    }

    @Test("rule 3: sequences go on after a topic was missing from the metadata, or long unused")
    func vanishing() throws {
        let rig = ProducerRig()
        try rig.warmUp()
        try rig.append("a")
        rig.leaders = []
        try rig.answer(.unknownTopicOrPartition)
        rig.pass(5000)
        rig.leaders = [(1, 0)]
        try rig.answer(offset: 1)
        rig.pass(3_600_000)
        try rig.append("b")
        #expect(try rig.sent == [Batch(sequence: 2, values: ["b"])])
        #expect(rig.outcomes == ["a at 1"])
    }

    @Test("rule 3: the sequence of a failed batch is not given to other records")
    func failedSequence() throws {
        let rig = ProducerRig()
        try rig.warmUp()
        try rig.append("a")
        try rig.answer(.unknownServerError)
        try rig.append("b")
        #expect(try rig.sent == [Batch(epoch: 1, sequence: 0, values: ["b"])])
    }

    @Test("rule 3: the highest sequence is followed by 0")
    func wraps() {
        let first = RecordBatchBuilder.Producer(
            id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: 0)
        #expect(first.advanced(by: Int(Int32.max)).baseSequence == .max)
        #expect(first.advanced(by: Int(Int32.max)).advanced(by: 3).baseSequence == 2)
    }

    @Test("rule 4: error 45 on a later batch is retried as it is")
    func laterBatch() throws {
        let rig = ProducerRig()
        try rig.warmUp()
        for value in ["a", "b"] { try rig.append(value) }
        try rig.answer(.notEnoughReplicas)
        try rig.answer(.outOfOrderSequenceNumber)
        rig.pass(200)
        try rig.answer(offset: 1)
        #expect(try rig.sent == [Batch(sequence: 2, values: ["b"])])
    }

    @Test("rule 4: error 45 on the oldest batch is reported, and the rest go on under a new epoch")
    func oldestBatch() throws {
        let rig = ProducerRig { $0.compression = .zstd }
        try rig.warmUp()
        for value in ["a", "b"] { try rig.append(value) }
        for _ in 0..<2 { try rig.answer(.outOfOrderSequenceNumber) }
        #expect(rig.outcomes == ["a definite"])
        #expect(try rig.sent == [Batch(epoch: 1, sequence: 0, values: ["b"])])
    }

    @Test("rule 4: a batch that may be in the log is not numbered again")
    func noRenumbering() throws {
        let rig = ProducerRig()
        try rig.warmUp()
        for value in ["a", "b"] { try rig.append(value) }
        try rig.answer(.unknownServerError)
        try rig.loseConnection()
        rig.pass(200)
        #expect(try rig.sent == [Batch(sequence: 2, values: ["b"])])
        try rig.answer(.outOfOrderSequenceNumber)
        #expect(rig.outcomes == ["a unknown", "b unknown"])
    }

    @Test("rule 4: after the last epoch, nothing is numbered until the new id has come")
    func lastEpoch() throws {
        let rig = ProducerRig()
        rig.givesIdentity = false
        try rig.append("a")
        rig.step(.identity(.success(ProducerIdentity(7, 32766))))
        try rig.answer(.invalidRecord)
        try rig.append("b")
        #expect(rig.calls.isEmpty && rig.machine.isRequestingIdentity)
        rig.step(.identity(.success(ProducerIdentity(8, 0))))
        #expect(try rig.sent == [Batch(id: 8, sequence: 0, values: ["b"])])
    }

    @Test("records that wait for a leader are a stall")
    func leaderless() throws {
        let rig = ProducerRig(leaders: [nil])
        try rig.append("a", key: "k")
        rig.pass(10_000)
        #expect(
            rig.machine.stalls(includesIdle: false).map { $0.cause.isRefusal(.leaderNotAvailable) }
                == [true])
    }

    @Test("rule 5: a key's partition is its hash modulo all partitions, with or without a leader")
    func keys() throws {
        let leaders: [Int32?] = (0..<12).map { $0 < 3 ? nil : 1 }
        let java = ProducerRig(leaders: leaders)
        let librdkafka = ProducerRig(leaders: leaders) { $0.partitioner = .crc32 }
        for rig in [java, librdkafka] { try rig.append("a", key: "order-17") }
        #expect(try java.sent.map(\.partition) == [9])
        #expect(try librdkafka.sent.map(\.partition) == [8])
    }

    @Test(
        "rule 5: keys land where Java's producer puts them, by the hashes in Kafka's tests",
        arguments: [
            ("21", -973_932_308), ("foobar", -790_332_482), ("abc", 479_470_107),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
        ] as [(String, Int32)])
    func javaKeys(key: String, hash: Int32) throws {
        let rig = ProducerRig(leaders: Array(repeating: 1, count: 997))
        try rig.append("a", key: key)
        #expect(try rig.sent.map(\.partition) == [(hash & .max) % 997])
    }

    @Test("rule 5: an empty key is hashed, and only null means no key")
    func emptyKey() throws {
        let rig = ProducerRig(leaders: Array(repeating: 1, count: 12))
        var partitions: [String?: Set<Int32>] = [:]
        for key in ["", "", "", nil, nil, nil] {
            try rig.append("a", key: key)
            partitions[key, default: []].formUnion(try rig.sent.map(\.partition))
            try rig.answer()
        }
        // The murmur2 of no bytes is 275646681, which leaves 9.
        #expect(partitions[""] == Set<Int32>([9]))
        #expect(partitions[nil]?.count == 3)
    }

    @Test(
        "rule 6: a producer notices added partitions within metadata.max.age.ms",
        arguments: [
            true, false,
        ])
    func addedPartitions(isBusy: Bool) throws {
        let rig = ProducerRig()
        try rig.warmUp()
        rig.pass(isBusy ? 0 : 300_000)
        rig.leaders = [(1, 0), (1, 0)]
        rig.pass(300_000)
        try rig.append("a", partition: 1)
        #expect(try rig.sent.map(\.partition) == [1])
    }

    @Test("rule 6: a producer ignores an older leader epoch, and a briefly missing partition")
    func staleMetadata() throws {
        let rig = ProducerRig(leaders: [1, 1])
        try rig.append("a", partition: 0)
        rig.leaders = [(1, 0)]
        try rig.answer(.notLeaderOrFollower, leader: (2, 5))
        #expect(rig.calls.map(\.broker) == [BrokerID(2)], "the hint is followed at once")
        rig.pass(1000)
        #expect(rig.lookups == 2)
        try rig.answer()
        for partition in 0...1 { try rig.append("b", partition: partition) }
        #expect(rig.calls.map(\.broker) == [BrokerID(2), BrokerID(1)])
    }

    @Test("rule 6: for a producer, a new topic id means a new topic")
    func recreated() throws {
        let rig = ProducerRig(leaders: [1, 1])
        rig.leaders = [(1, 9), (1, 9)]
        try rig.warmUp()
        for partition in 0...1 { try rig.append("p\(partition)", partition: partition) }
        (rig.leaders, rig.topicID) = ([(2, 0)], TopicID(high: 2, low: 2))
        // The new metadata comes before the second response.
        for _ in 0..<2 { try rig.answer(.unknownTopicId) }
        rig.pass(500)
        #expect(rig.outcomes == ["p1 unknown"])
        #expect(try rig.sent == [Batch(epoch: 1, sequence: 0, values: ["p0"])])
        #expect(rig.calls.first?.broker == BrokerID(2))
        #expect(rig.calls.first?.parts.first?.topicID == rig.topicID)
    }
}
