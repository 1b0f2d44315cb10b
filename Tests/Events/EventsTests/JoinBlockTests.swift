import ApusEventsNode
import ApusPrimitives
import Testing

@testable import ApusEvents

@Suite("The blocks of a join", .timeLimit(.minutes(5))) struct JoinBlockTests {
    /// An outer join whose closure fails for the value 13.
    private static func job(_ left: Numbers, _ right: Numbers, _ output: Numbers) -> StreamJob {
        var job = StreamJob("job")
        job.deadLetters = "dead"
        job.skipsFailedRecords = true
        job.outerJoin(
            "pairs", left, right, within: .milliseconds(40), grace: .milliseconds(5), late: nil
        ) { key, one, other, context in
            try context.append(1000 * (one ?? 0) + (other ?? 0), key: key, to: output)
        }
        job.on(right) { _, value, _ in if value % 13 == 0 { throw Failure() } }
        return job
    }

    @Test(
        "an outer join has the same results whether its records spill or not",
        arguments: [1, 300, 1 << 20], [1, 3000])
    func spilling(cacheBytes: Int, keyBytes: Int) async throws {
        let bench = try JobBench { $0.cacheBytes = cacheBytes }
        let (left, right) = (try await bench.rig.topic("left"), try await bench.rig.topic("right"))
        let output = try await bench.rig.topic("out")
        func key(_ number: Int64) -> String {
            String(repeating: "k", count: keyBytes) + "\(number)"
        }
        let lefts = (1...60 as ClosedRange<Int64>).map { Row(key($0 * $0 % 11), $0, at: 6 * $0) }
        let rights = (1...60 as ClosedRange<Int64>).map { Row(key($0 % 17), $0, at: 6 * $0 + 3) }
        let job = Self.job(left, right, output)
        for start in stride(from: 0, to: 60, by: 20) {
            try await bench.log.append(lefts[start..<start + 20], to: left)
            try await bench.run(job, on: Array(rights[start..<start + 20]), in: right)
        }
        let spilled = try await bench.storedKeys(of: job, "pairs", kind: 11)
        #expect((spilled > 0) == (cacheBytes < 1000))
        try await bench.run(job, on: [Row("end", 1, at: 9000)], in: left)

        let kept = rights.filter { $0.value % 13 != 0 }
        func partners(of one: Row, in others: [Row]) -> [Row] {
            others.filter { $0.key == one.key && abs($0.time - one.time) <= 40 }
        }
        var expected = kept.filter { partners(of: $0, in: lefts).isEmpty }
        for one in lefts {
            let found = partners(of: one, in: kept)
            expected += (found.isEmpty ? [Row(one.key, 0, at: 0)] : found).map {
                Row(one.key, 1000 * one.value + $0.value, at: max(one.time, $0.time))
            }
        }
        #expect(try await bench.log.rows(output) == expected.sorted())
        let blocks = try await bench.storedKeys(of: job, "pairs", kind: 28)
        #expect(try await blocks + bench.storedKeys(of: job, "pairs", kind: 11) == 1)
    }

    @Test("a join with blocks is a new shape, which may follow the one without")
    func shape() throws {
        var job = StreamJob("job")
        job.join("pairs", numbers("a"), numbers("b"), within: .zero, grace: .zero, late: nil) {
            _, _, _, _ in
        }
        let shape = JobShape(job)
        let former = try JobShape(stored: Bytes(shape.stored.array.map { $0 == 10 ? 8 : $0 }))
        #expect(former.declarations.map(\.kind) == [.input, .input, .formerJoin])
        #expect(try shape.following(former).shape == shape)
    }
}
