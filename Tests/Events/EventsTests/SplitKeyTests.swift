import ApusEventsNode
import ApusPrimitives
import ApusRecordFormat
import Testing

@Suite("A job whose input has a second writer")
struct SplitKeyTests {
    @Test(
        "warns of a key that two partitioners have placed, unless a step brings it together",
        arguments: [false, true], [false, true])
    func splitKey(hasTwoWriters: Bool, rekeys: Bool) async throws {
        let bench = try JobBench()
        let input = try await bench.rig.topic("in", partitions: 3)
        let topic = try await #require(bench.rig.store).topic(input.name)
        for name in (0..<30).map({ "k\($0)" }) {
            if hasTwoWriters { try await bench.log.append(1, key: name, to: input) }
            let key = RecordBytes(name)
            try await topic.partition(Int(key.bytes.crc32) % 3)
                .append(RecordBytes([UInt8](repeating: 0, count: 8)), key: key, timestamp: 1)
        }
        var job = StreamJob("job")
        let output = try await bench.rig.topic("out")
        job.addUp(rekeys ? job.rekey("step", input) : input, into: output)
        try await bench.log.run(job, until: .end)
        #expect(bench.warnings(with: "one partitioner").count == (hasTwoWriters && !rekeys ? 1 : 0))
    }

    @Test("names the way past a record that it cannot decode")
    func undecodable() async throws {
        let bench = try JobBench()
        let input = try await bench.rig.topic("in")
        try await bench.log.append("x", key: "a", to: raw(input.name))
        var job = StreamJob("job")
        job.addUp(input, into: try await bench.rig.topic("out"))
        await expect(.decodingFailed) { try await bench.log.run(job, until: .end) }
        #expect(job.status.reason?.contains("set job.deadLetters") == true)
    }
}
