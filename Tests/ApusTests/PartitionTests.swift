internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusSecurity
internal import Testing

@testable internal import apus

@Suite("Who gets a replica") struct ReplicaSpreadTests {
    private func brokers(_ numbers: Int32...) -> [BrokerID] { numbers.map { BrokerID($0) } }

    private func spread(
        _ candidates: [Int32], settled: [Int32] = [], racks: [Int32: String] = [:],
        load: [Int32: Int] = [:]
    ) -> ReplicaSpread {
        func keyed<Value>(_ values: [Int32: Value]) -> [BrokerID: Value] {
            Dictionary(uniqueKeysWithValues: values.map { (BrokerID($0), $1) })
        }
        return ReplicaSpread(
            candidates: Set(candidates.map { BrokerID($0) }),
            settled: Set(settled.map { BrokerID($0) }), racks: keyed(racks), load: keyed(load))
    }

    @Test("whoever takes the place of a drained broker leads where that one did; others stay")
    func drain() {
        var spread = spread([1, 2, 4], load: [1: 5, 2: 5, 3: 5, 4: 0])
        #expect(spread.place(brokers(3, 1, 2), count: 3) == brokers(4, 1, 2))
        #expect(spread.place(brokers(1, 3), count: 2) == brokers(1, 4))
        #expect(spread.place(brokers(1, 2, 3), count: 4) == nil)
    }

    @Test("new replicas go to other racks first, then to who has the fewest")
    func racks() {
        let racks: [Int32: String] = [1: "a", 2: "a", 3: "b", 4: "b"]
        var spread = spread([1, 2, 3, 4], racks: racks, load: [1: 9, 2: 0, 3: 7, 4: 8])
        #expect(spread.place(brokers(1), count: 2) == brokers(1, 3))
        // Both have eight by now: the one with the lower number.
        #expect(spread.place(brokers(1), count: 2) == brokers(1, 3))
        #expect(spread.place(brokers(1), count: 3) == brokers(1, 4, 2))
    }

    @Test("fewer replicas leave out those that have to go, then the last")
    func fewer() {
        var spread = spread([1, 2], settled: [5])
        #expect(spread.place(brokers(3, 1, 2), count: 2) == brokers(1, 2))
        #expect(spread.place(brokers(1, 2), count: 1) == brokers(1))
        // One that is silent keeps what it has.
        #expect(spread.place(brokers(5, 3), count: 2) == brokers(5, 2))
    }
}

@Suite("Balance among brokers") struct ReplicaBalanceTests {
    private func even(
        _ partitions: [[Int32]], among candidates: [Int32], racks: [Int32: String] = [:]
    ) -> [[Int32]] {
        var replicas = partitions.map { $0.map { BrokerID($0) } }
        var balance = ReplicaBalance(
            candidates: Set(candidates.map { BrokerID($0) }),
            racks: Dictionary(uniqueKeysWithValues: racks.map { (BrokerID($0), $1) }),
            partitions: replicas)
        balance.even(&replicas)
        return replicas.map { $0.map(\.rawValue) }
    }

    private func counts(_ brokers: [Int32]) -> [Int32: Int] {
        Dictionary(brokers.map { ($0, 1) }, uniquingKeysWith: +)
    }

    @Test(
        "a cluster that grew from one broker shares replicas and leaders, with as few moves as that takes"
    )
    func growth() {
        let single = even(Array(repeating: [1], count: 9), among: [1, 2, 3])
        #expect(counts(single.flatMap(\.self)) == [1: 3, 2: 3, 3: 3])
        let led = even(Array(repeating: [1, 2, 3], count: 9), among: [1, 2, 3])
        #expect(counts(led.compactMap(\.first)) == [1: 3, 2: 3, 3: 3])
        #expect(led.allSatisfy { $0.sorted() == [1, 2, 3] })
        #expect(even(led, among: [1, 2, 3]) == led)
    }

    @Test("no partition is left in fewer racks than before")
    func racks() {
        let racks: [Int32: String] = [1: "a", 2: "b", 3: "b"]
        let moved = even(
            Array(repeating: [1, 2], count: 6), among: [1, 2, 3], racks: racks)
        #expect(moved.allSatisfy { $0.contains(1) && Set($0).count == 2 })
        #expect(counts(moved.flatMap(\.self)) == [1: 6, 2: 3, 3: 3])
    }
}

@Suite("JSON that is given to a command") struct JSONValueTests {
    @Test("all kinds of values are read")
    func values() throws {
        let text =
            #" {"a": [1, -2.5e3, true, false, null], "b": {"c": "x\n\"\u00e9\ud83d\ude00é"}} "#
        let value = try JSONValue(Bytes(text))
        #expect(
            value["a"]?.elements == [
                .number("1"), .number("-2.5e3"), .bool(true), .bool(false), .null,
            ])
        #expect(value["b"]?["c"]?.text == "x\n\"é😀é")
        #expect(value["a"]?.elements?.map(\.index) == [1, nil, nil, nil, nil])
    }

    @Test(
        "what is no JSON is refused, however it ends",
        arguments: [
            "", "{", "[1", "[1,", "{\"a\"", "{\"a\":", "{\"a\":1,}", "\"a", "\"\\", "\"\\u12",
            "\"\\ud83d\"",
            "nul", "1 2", "{a:1}", "[1 2]", String(repeating: "[", count: 100_000),
        ])
    func malformed(text: String) {
        #expect(throws: JSONValue.Malformed.self) { try JSONValue(Bytes(text)) }
    }
}

@Suite("apus partition, against a broker") struct PartitionTests {
    @Test("plans are shown, and nothing is done that need not be")
    func plans() async throws {
        let broker = try TestBroker()
        _ = await apus("topic", "create", "t", "--partitions", "2", at: broker.address)
        let same = await apus("partition", "reassign", "t", "--to", "1", at: broker.address)
        #expect(same.code == .success && same.output == "nothing to do\n" && same.errors.isEmpty)
        let drained = await apus("partition", "reassign", "--drain", "1", at: broker.address)
        #expect(drained.code == .failed)
        #expect(drained.errors.contains("there are only 0 brokers for them"))
        let more = await apus("topic", "alter", "t", "--replicas", "2", at: broker.address)
        #expect(more.code == .failed && more.errors.contains("only 1 broker for them"))
        let elected = await apus("partition", "elect", "--execute", at: broker.address)
        #expect(elected.code == .success && elected.output == "nothing to do\n")
        let left = await apus("partition", "reassignments", at: broker.address)
        #expect(left.output == "TOPIC  PARTITION  REPLICAS  ADDING  REMOVING\n")
        #expect(
            await apus("partition", "reassign", "--cancel", at: broker.address).code == .success)
    }

    @Test("a file made for Kafka's tool is read, and refused where it cannot be done")
    func file() async throws {
        let broker = try TestBroker()
        _ = await apus("topic", "create", "t", at: broker.address)
        let place = try Place()
        let text = """
            {"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[7],"log_dirs":["any"]}]}
            """
        let options = ["partition", "reassign", "--file", place.path + "/plan.json"]
        for (replicas, answer) in [
            ("7", "broker 7 is not registered"), ("1,1", "list a broker twice"),
        ] {
            try place.write(
                Bytes(text.replacing("[7]", with: "[\(replicas)]")), to: "plan.json")
            let refused = await apus(options, at: broker.address)
            #expect(refused.code == .failed && refused.errors.contains(answer), "\(refused)")
        }
        try place.write(Bytes(text.replacing("[7]", with: "[1]")), to: "plan.json")
        let shown = await apus(options, at: broker.address)
        #expect(shown.code == .success && shown.output == "nothing to do\n")
        try place.write(Bytes("{}"), to: "plan.json")
        #expect(await apus(options, at: broker.address).code == .failed)
    }

    @Test("command lines that make no sense are refused")
    func usage() async {
        for line in [
            ["reassign"], ["reassign", "--drain", "x"], ["reassign", "--to", "1,"],
            ["reassign", "--cancel", "--to", "1"], ["reassign", "t", "--file", "f"],
            ["elect", ":"], ["reassignments", "--execute"],
        ] {
            #expect(await Apus.run(["partition"] + line, Shell.inMemory("/")) == .usage, "\(line)")
        }
        for line in [
            ["--replicas", "2", "--partitions", "3"], ["--execute", "--partitions", "3"],
        ] {
            let code = await Apus.run(["topic", "alter", "t"] + line, Shell.inMemory("/"))
            #expect(code == .usage)
        }
    }
}
