import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("The producer batches records in bounded memory")
struct AccumulatorTests {
    @Test("a batch leaves when it has lingered, with the other partitions of its broker")
    func linger() throws {
        let rig = ProducerRig(leaders: [1, 1, 2]) { $0.linger = .milliseconds(5) }
        try rig.append("a", partition: 0)
        rig.pass(4)
        for partition in 0...2 { try rig.append("b", partition: partition) }
        #expect(rig.calls.isEmpty)
        rig.pass(1)
        #expect(try rig.calls.count == 1 && rig.sent.map(\.values) == [["a", "b"], ["b"]])
        rig.pass(4)
        #expect(rig.calls.map(\.broker) == [BrokerID(1), BrokerID(2)])
    }

    @Test("a full batch leaves at once, and a request keeps its size limit")
    func sizes() throws {
        let rig = ProducerRig(leaders: [1, 1]) {
            ($0.linger, $0.batchSize, $0.maxRequestSize) = (.seconds(10), 300, 300)
        }
        try rig.append("small", partition: 0)
        try rig.append(String(repeating: "x", count: 300), partition: 1)
        #expect(try rig.calls.map(ProducerRig.batches).map(\.count) == [1, 1])
    }

    @Test("keyless records are spread evenly over the partitions that have a leader")
    func sticky() throws {
        let rig = ProducerRig(leaders: [1, nil, 1, 1]) {
            ($0.linger, $0.batchSize) = (.seconds(10), 300)
        }
        for number in 0..<300 {
            try rig.append("\(number)")
            while !rig.calls.isEmpty { try rig.answer() }
        }
        let partitions = try rig.results.now.map { try $0.result.get().partition }
        let counts = (0..<4).map { index in partitions.count { $0 == index } }
        #expect(counts[1] == 0 && [0, 2, 3].allSatisfy { counts[$0] > 60 }, "\(counts)")
    }

    @Test("the record that does not fit into a batch does not leave with it")
    func overflow() throws {
        let rig = ProducerRig(leaders: [1, 1]) { ($0.linger, $0.batchSize) = (.seconds(10), 300) }
        for letter in ["a", "b"] { try rig.append(String(repeating: letter, count: 150)) }
        #expect(try rig.sent.map { $0.values.map(\.first) } == [["a"]])
    }

    @Test("round robin gives each record the next partition, whatever its key")
    func roundRobin() throws {
        let rig = ProducerRig(leaders: [1, 1, 1]) { $0.partitioner = .roundRobin }
        for _ in 0..<3 { try rig.append("a", key: "k") }
        #expect(try rig.sent.map(\.partition) == [1, 2, 0])
    }

    @Test("callers get room in the order in which they came; those that give up get none")
    func backPressure() throws {
        let rig = ProducerRig { ($0.bufferMemory, $0.maxBlock) = (1, .seconds(10)) }
        try rig.append("a")
        let large = try rig.append(String(repeating: "b", count: 1000))
        let cancelled = try #require(try rig.append("c"))
        try rig.append("d")
        let late = try rig.append("e")
        rig.step(.cancelled(cancelled))
        #expect(large != nil && rig.error(of: cancelled) is CancellationError)
        try rig.answer()
        #expect(try rig.sent.map { $0.values.map(\.first) } == [["b"]])
        try rig.answer()
        #expect(try rig.sent.map(\.values) == [["d"]])
        rig.pass(10_000)
        #expect((rig.error(of: late) as? KafkaError)?.isDefinite == true)
        try rig.answer()
        #expect(rig.calls.isEmpty && rig.machine.bufferedBytes == 0)
    }

    @Test("a batch that is too large is split until only the record that is too large fails")
    func splitting() throws {
        let rig = ProducerRig { ($0.linger, $0.compression) = (.seconds(10), .lz4) }
        for value in ["a", "b", "huge", "d"] { try rig.append(value) }
        _ = rig.flush()
        var offset: Int64 = 0
        var written: [ProducerRig.Batch] = []
        while let batch = try rig.sent.first {
            if batch.values.contains("huge") {
                try rig.answer(.messageTooLarge)
            } else {
                try rig.answer(offset: offset)
                offset += Int64(batch.values.count)
                written.append(batch)
            }
        }
        #expect(rig.outcomes == ["a at 0", "b at 1", "huge definite", "d at 2"])
        #expect(written.map(\.epoch) == [0, 1] && rig.machine.bufferedBytes == 0)
    }

    @Test("a flush waits for the records before it, and throws a failure once")
    func flush() throws {
        let rig = ProducerRig { $0.linger = .seconds(10) }
        try rig.append("a")
        let first = rig.flush()
        try rig.append("b")
        #expect(rig.resumed[first] == nil)
        try rig.answer(.invalidRecord)
        #expect(rig.error(of: first) != nil)
        let second = rig.flush()
        try rig.answer()
        try rig.append("reported to its caller", isWatchedByFlush: false)
        let third = rig.flush()
        try rig.answer(.invalidRecord)
        #expect([second, third].allSatisfy { rig.resumed[$0] != nil && rig.error(of: $0) == nil })
    }

    @Test("a topic that stays missing is looked up at a bounded rate, and then forgotten")
    func missingTopic() throws {
        let rig = ProducerRig(leaders: [])
        let id = try rig.append("a")
        rig.pass(7000)
        #expect("\(try #require(rig.error(of: id)))".contains("topic \"t\" does not exist"))
        #expect(rig.lookups < 15 && rig.machine.topics.isEmpty)
    }

    @Test("an idle producer stops waking up")
    func idle() throws {
        let rig = ProducerRig()
        try rig.warmUp()
        rig.pass(700_000)
        #expect(rig.wakeAt == nil && rig.lookups <= 2)
    }

    @Test("closing fails what is left, and later records")
    func closing() throws {
        let rig = ProducerRig()
        for value in ["a", "b"] { try rig.append(value) }
        rig.step(.closed)
        #expect(rig.outcomes == ["a unknown", "b definite"])
        #expect(throws: KafkaError.self) { try rig.append("c") }
    }
}
