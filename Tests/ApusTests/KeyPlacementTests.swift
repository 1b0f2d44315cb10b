internal import ApusClient
internal import ApusKeyPlacement
internal import ApusPrimitives
internal import Testing

@testable internal import apus

@Suite("A key stays in its partition") struct KeyPlacementTests {
    private let keys = (0..<30).map { "key-\($0)" }

    /// Writes keys with a partitioner of the client's settings, or with none.
    private func write(
        _ keys: some Sequence<String>, to topic: String, by partitioner: String? = nil, _ desk: Desk
    ) async throws {
        let file = try desk.file(.plain, partitioner.map { ["partitioner=\($0)"] } ?? [])
        await desk("produce \(topic) -K : -F \(file)", input: keys.map { "\($0):v\n" }.joined())
    }

    private func places(in topic: String, _ desk: Desk) async -> Set<String> {
        Set(await desk("consume \(topic) -f %k@%p\\n"))
    }

    @Test(
        "old and new keys go where the topic's writers put them",
        arguments: ["murmur2", "consistent_random", "consistent", "fnv1a_random"])
    func follows(partitioner: String) async throws {
        let desk = try Desk()
        for topic in ["theirs", "ours"] { await desk("topic create \(topic) --partitions 6") }
        try await write(keys, to: "theirs", by: partitioner, desk)
        try await write(keys.prefix(10), to: "ours", by: partitioner, desk)
        try await write(keys, to: "ours", desk)
        #expect(await places(in: "ours", desk) == places(in: "theirs", desk))
    }

    @Test("FNV-1a is taken as a signed number, as Sarama and librdkafka take it")
    func fnv1a() {
        // The hash of "foobar" is 0xbf9cf968.
        #expect(Partitioner.fnv1a.partition(of: Bytes("foobar"), among: 1 << 31) == 0x4063_0698)
    }

    @Test("a key stays after partitions are added, and one in two partitions is refused")
    func withoutPartitioner() async throws {
        let desk = try Desk()
        await desk("topic create t --partitions 2")
        try await write(keys, to: "t", desk)
        let before = await places(in: "t", desk)
        await desk("topic alter t --partitions 5")
        try await write(keys, to: "t", desk)
        #expect(await places(in: "t", desk) == before)
        await desk("produce t -K : -p 4", input: "key-0:v\n")
        let split = await desk.run("produce t -K : --null NULL", input: "key-0:NULL\n")
        #expect(split.code == .failed && split.errors.contains("is in the partitions"))
    }

    @Test("a key that older records may have is refused unless the sample tells its partition")
    func partialSample() throws {
        func placement(_ place: (Bytes) -> Int?) -> KeyPlacement {
            var sample = KeySample(partitionCount: 12, isWhole: false)
            for key in keys { sample.add(Bytes(key), in: place(Bytes(key)) ?? 0) }
            return KeyPlacement(sample)
        }
        let librdkafka = placement { Partitioner.crc32.partition(of: $0, among: 12) }
        #expect(try librdkafka.partition(of: Bytes("order-17")) == 8)
        let custom = placement { _ in 3 }
        #expect(try custom.partition(of: Bytes("key-0")) == 3)
        #expect(throws: KeyPlacement.Doubt.self) { try custom.partition(of: Bytes("order-17")) }
    }

    @Test("a key is refused if the newest records have none, or the oldest had fewer partitions")
    func olderRecords() async throws {
        let desk = try Desk()
        let many = (0..<24_000).map { "other-\($0)" }
        await desk("topic create grown --partitions 3")
        try await write(many.prefix(6000) + keys, to: "grown", by: "consistent", desk)
        await desk("topic alter grown --partitions 4")
        try await write(many.map { $0 + "!" }, to: "grown", by: "consistent", desk)
        let refused = await desk.run("produce grown -K : --null NULL", input: "key-0:NULL\n")
        #expect(refused.code == .failed && refused.errors.contains("do not tell"))
        let keyless = KeyPlacement(KeySample(partitionCount: 12, isWhole: false))
        #expect(throws: KeyPlacement.Doubt.self) { try keyless.partition(of: Bytes("order-17")) }
    }

    @Test(
        "after partitions are added, new keys get the old hash, and a copy does not merge a key's partitions"
    )
    func addedPartitions() async throws {
        let desk = try Desk()
        for (topic, count) in [("t", 3), ("crc", 4), ("one", 1), ("eight", 8)] {
            await desk("topic create \(topic) --partitions \(count)")
        }
        try await write(keys, to: "t", by: "consistent", desk)
        await desk("topic alter t --partitions 4")
        let new = keys.map { "new-" + $0 }
        try await write(new, to: "t", desk)
        try await write(new, to: "crc", by: "consistent", desk)
        #expect(await places(in: "t", desk).isSuperset(of: places(in: "crc", desk)))
        try await write(keys, to: "t", by: "consistent", desk)
        for target in ["one", "eight"] {
            let refused = await desk.run("copy t \(target)")
            #expect(refused.code == .failed && refused.errors.contains("order the copy would lose"))
        }
    }

    @Test("a running command notices added partitions")
    func addedWhileRunning() async throws {
        let desk = try Desk()
        await desk("topic create t --partitions 1")
        try await desk.withCluster { cluster in
            var placer = RecordPlacer("t", cluster, hasPartitioner: false)
            placer.patience = 0
            var first = ProducerRecord(topic: "t", value: nil, partition: 3)
            var second = first
            try await placer.place(&first)
            await desk("topic alter t --partitions 4")
            try await placer.place(&second)
            #expect(first.partition == nil && second.partition == 3)
        }
    }

    @Test("a user who may not read the topic has to name the partitioner")
    func writeOnly() async throws {
        let desk = try Desk.secure()
        await desk("topic create t --partitions 2")
        await desk("produce t -K :", input: "a:1\n")
        await desk("acl add --allow User:bob --operation write --topic t")
        let named = try desk.file(.saslSSL, Desk.bob + ["partitioner=murmur2_random"])
        await desk("produce t -K : -F \(named)", input: "a:2\n")
        let plain = try desk.file(.saslSSL, Desk.bob)
        let refused = await desk.run("produce t -K : -F \(plain)", input: "a:3\n")
        #expect(refused.code == .failed && refused.errors.contains(KeyPlacement.advice))
    }

    @Test("saved records return to their partitions, unless the topic has no such place for them")
    func saved() async throws {
        let desk = try Desk()
        for (topic, count) in [("t", 3), ("same", 3), ("java", 3), ("fewer", 2), ("one", 1)] {
            await desk("topic create \(topic) --partitions \(count)")
        }
        try await write(keys, to: "t", by: "consistent_random", desk)
        try await write((0..<30).map { "other-\($0)" }, to: "java", desk)
        let saved = await desk.run("consume t --json").output
        for _ in 0..<2 { await desk("produce same --from-json", input: saved) }
        #expect(await places(in: "same", desk) == places(in: "t", desk))
        #expect(await desk("produce one --from-json", input: saved) == ["30 records acknowledged"])
        let last = await desk.run("consume t -p 2 --json").output
        for (topic, input, reason) in [
            ("fewer", last, "has 2 partitions"), ("java", saved, "keeps its key in"),
        ] {
            let refused = await desk.run("produce \(topic) --from-json", input: input)
            #expect(refused.code == .failed && refused.errors.contains(reason), "\(refused.errors)")
        }
        await desk("produce fewer --from-json -p 1", input: saved)
    }

    @Test(
        "saved records keep their partitions in a larger topic only if a partitioner is set",
        arguments: [1, 3])
    func savedFromSmallerTopic(count: Int) async throws {
        let desk = try Desk()
        for (topic, partitions) in [("t", count), ("more", 6), ("kept", 6)] {
            await desk("topic create \(topic) --partitions \(partitions)")
        }
        try await write(keys, to: "t", desk)
        let saved = await desk.run("consume t --json").output
        let refused = await desk.run("produce more --from-json", input: saved)
        #expect(refused.code == .failed && refused.errors.contains("where no client puts its key"))
        let file = try desk.file(.plain, ["partitioner=murmur2_random"])
        await desk("produce kept --from-json -F \(file)", input: saved)
        #expect(await places(in: "kept", desk) == places(in: "t", desk))
    }

    @Test(
        "a copy puts keys where the target's writers put them, or else the source's",
        arguments: [3, 5])
    func copied(count: Int) async throws {
        let desk = try Desk()
        await desk("topic create t --partitions 3")
        for topic in ["empty", "filled", "named", "crc", "fnv"] {
            await desk("topic create \(topic) --partitions \(count)")
        }
        for topic in ["t", "crc"] { try await write(keys, to: topic, by: "consistent", desk) }
        try await write(keys, to: "fnv", by: "fnv1a", desk)
        try await write(keys.prefix(10), to: "filled", by: "fnv1a", desk)
        await desk("copy t empty")
        #expect(await places(in: "empty", desk) == places(in: "crc", desk))
        await desk("copy t filled --append")
        #expect(await places(in: "filled", desk) == places(in: "fnv", desk))
        await desk("copy t named -F \(try desk.file(.plain, ["partitioner=fnv1a"]))")
        #expect(await places(in: "named", desk) == places(in: count == 3 ? "t" : "fnv", desk))
    }

    @Test("a copy is not misled by a key of the target that fits a hash by chance")
    func chanceFit() async throws {
        let desk = try Desk()
        await desk("topic create t --partitions 2")
        await desk("produce t -K :", input: "first:v\n")
        await desk("copy t same")
        await desk("produce t -K : -p 1", input: keys.map { "\($0):v\n" }.joined())
        await desk("copy t same --append")
        #expect(await places(in: "same", desk) == places(in: "t", desk))
    }

    @Test("a copy keeps partitions that no hash gives, and writes nothing if a key is in two")
    func copiedWithoutHash() async throws {
        let desk = try Desk()
        for (topic, count) in [("t", 3), ("split", 4)] {
            await desk("topic create \(topic) --partitions \(count)")
        }
        await desk("produce t -K : -p 1", input: keys.map { "\($0):v\n" }.joined())
        await desk("copy t same")
        await desk("produce t -K : -p 2", input: "new:v\n")
        await desk("copy t same --append")
        #expect(await places(in: "same", desk) == places(in: "t", desk))
        for partition in 0..<2 {
            await desk("produce split -K : -p \(partition)", input: "new:v\n")
        }
        let refused = await desk.run("copy t split --append")
        #expect(refused.code == .failed && refused.errors.contains("is in the partitions 0, 1"))
        #expect(await desk("consume split").count == 2)
    }
}
