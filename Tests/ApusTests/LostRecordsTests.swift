internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusTestSupport
internal import Testing

@testable internal import apus

@Suite("Commands on a partition that has lost records") struct LostRecordsTests {
    /// The partition has two records, a gap and three more. The group `g` has read one.
    private func deskWithGap(in data: Place) async throws -> Desk {
        let desk = try Desk(["log.dirs=\(data.path)"])
        await desk("produce a", input: "1\n2\n")
        await desk("produce whole", input: "1\n")
        await desk("group reset-offsets g --topic a --to-offset 1 --execute")
        desk.broker.stop()
        let gap = RecordBatchBuilder(baseOffset: Offset(2), leaderEpoch: .zero)
        let name = "a-0/00000000000000000002.log"
        try data.write(gap.build(lastOffset: Offset(1 + OffsetGap.size)), to: name)
        try PosixFileSystem().remove(data.path + "/.kafka_cleanshutdown")
        try desk.broker.restart()
        await desk("produce a", input: "3\n4\n5\n")
        return desk
    }

    @Test("counts and lags leave a gap out, and the check before going back names its topic")
    func gap() async throws {
        let data = try Place()
        let desk = try await deskWithGap(in: data)
        let end = 5 + OffsetGap.size
        #expect(await desk("topic describe a").contains { $0.hasSuffix(" 0 \(end) 5") })
        #expect(await desk("group describe g").contains { $0.hasPrefix("a 0 1 \(end) 4") })
        #expect(await desk("group list").last?.hasSuffix(" 4") == true)
        #expect(await !desk("topic list").contains { $0.contains("100") && $0.contains("000") })
        #expect(await desk("consume a --from -4") == ["2", "3", "4", "5"])
        let findings = await desk.run("migrate check --back").lines
        let line = try #require(findings.first { $0.contains("a gap skips") })
        #expect(line.contains("a: ") && !line.contains("whole"))
        withExtendedLifetime(data) {}
    }

    @Test("apus cluster names a group beyond its partition's end, until it is moved")
    func beyondEnd() async throws {
        let desk = try Desk()
        await desk("produce a", input: "1\n2\n")
        let admin = Admin(try Cluster.of(desk.broker))
        for (group, offset) in [("ahead", 7), ("level", 2)] {
            let offsets = [
                TopicPartition(topic: "a", partition: PartitionIndex(0)): Offset(Int64(offset))
            ]
            #expect(try await admin.setOffsets(of: group, to: offsets).isEmpty)
        }
        let outcome = await desk.run("cluster")
        #expect(outcome.code == .success && !outcome.errors.contains("level"))
        #expect(
            outcome.errors.contains(
                "\"ahead\" is at offset 7 of partition a-0, beyond its end at 2"))
        await desk("group reset-offsets ahead --topic a --to-latest --execute")
        #expect(await !desk.run("cluster").errors.contains("ahead"))
    }
}
