import ApusEventsNode
import ApusPrimitives
import Testing

@testable import ApusEvents

@Suite("Updates of windows, and joins", .timeLimit(.minutes(5))) struct WindowAndJoinTests {
    private let bench: JobBench
    private let left, right, output: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench()
        (left, right) = (try await bench.rig.topic("left"), try await bench.rig.topic("right"))
        output = try await bench.rig.topic("out")
    }

    /// What the closures of windows that add up the rows get, in order.
    private func updates(_ shape: WindowShape, grace: Int, of rows: [Row]) async throws -> [String]
    {
        var job = StreamJob("job")
        let sums: JobWindows<String, Int64> = job.windows(
            "sums", shape, grace: .milliseconds(grace), late: nil, key: .utf8, value: .integer,
            combine: +
        ) { window, context in
            let text = "\(window.key) \(window.start)-\(window.end) closes with \(window.value)"
            try context.append(0, key: text, to: output)
        } updated: { update, context in
            let change = update.value.map { "has \($0)" } ?? "is gone"
            let text = "\(update.key) \(update.start)-\(update.end) \(change)"
            try context.append(0, key: text, to: output)
        }
        job.on(left) { try $2.add($1, for: $0, to: sums) }
        try await bench.run(job, on: rows, in: left, restarts: true)
        return try await log.rowsInOrder(output).map(\.key)
    }

    @Test("each open window that gets a value gives an update")
    func hoppingUpdates() async throws {
        let rows = [Row("a", 1, at: 60), Row("a", 2, at: 110), Row("a", 4, at: 70)]
        let found = try await updates(
            .hopping(.milliseconds(100), every: .milliseconds(50)), grace: 0, of: rows)
        #expect(
            found == [
                "a 50-150 has 1", "a 0-100 has 1", "a 100-200 has 2", "a 50-150 has 3",
                "a 0-100 closes with 1", "a 50-150 has 7",
            ])
    }

    @Test("sessions that merge or grow are withdrawn before their successor is announced")
    func sessionUpdates() async throws {
        let rows = [
            Row("a", 1, at: 100), Row("a", 2, at: 120), Row("a", 4, at: 110), Row("a", 8, at: 105),
            Row("a", 16, at: 125), Row("b", 32, at: 500), Row("a", 64, at: 126),
        ]
        let found = try await updates(.session(gap: .milliseconds(10)), grace: 50, of: rows)
        #expect(
            found == [
                "a 100-101 has 1", "a 120-121 has 2", "a 100-101 is gone", "a 120-121 is gone",
                "a 100-121 has 7", "a 100-121 has 15", "a 100-121 is gone", "a 100-126 has 31",
                "b 500-501 has 32", "a 100-126 closes with 31",
            ])
    }

    @Test("a left record without a partner has its result when none can come any more")
    func leftJoin() async throws {
        var job = StreamJob("job")
        job.leftJoin(
            "pairs", left, right, within: .milliseconds(10), grace: .milliseconds(5), late: "late"
        ) { key, one, other, context in
            try context.append(100 * one + (other ?? 0), key: key, to: output)
        }
        let steps: [(topic: Numbers, row: Row, gives: [Row])] = [
            (left, Row("a", 1, at: 100), []),
            (right, Row("a", 2, at: 103), [Row("a", 102, at: 103)]),
            (right, Row("a", 3, at: 104), [Row("a", 103, at: 104)]),
            (left, Row("b", 4, at: 106), []),
            (right, Row("c", 5, at: 107), []),
            (left, Row("c", 6, at: 117), [Row("c", 605, at: 117)]),
            (right, Row("b", 7, at: 121), []),
            (right, Row("x", 8, at: 122), [Row("b", 400, at: 106)]),
            (left, Row("late", 9, at: 116), []),
            (right, Row("y", 10, at: 900), []),
        ]
        var expected: [Row] = []
        for step in steps {
            try await bench.run(job, on: [step.row], in: step.topic)
            expected += step.gives
            #expect(try await log.rowsInOrder(output) == expected, "after \(step.row)")
        }
        #expect(try await log.rows(numbers("late")) == [Row("late", 9, at: 116)])
    }

    @Test("a record of a join reads no more of the state if many records of its key have spilled")
    func hotKey() async throws {
        let log = try bench.rig.log { $0.cacheBytes = 1 }
        let bytesRead = Watched<[Int]>([])
        var job = StreamJob("job")
        job.join("pairs", left, right, within: .milliseconds(2), grace: .seconds(3600), late: nil) {
            try $3.append($1, key: $0, to: output)
        }
        // Each run begins with an empty cache, which then has all that the join has read.
        job.on(right) { _, _, context in
            let bytes = try context.state().cachedBytes
            bytesRead.update { $0.append(bytes) }
        }
        for times in [0..<20, 20..<500] as [Range<Int64>] {
            try await log.append(times.map { Row("hot", $0, at: $0) }, to: left)
            try await log.run(job, until: .end)
            try await bench.run(job, on: [Row("hot", 0, at: times.upperBound - 10)], in: right)
        }
        #expect(try await log.rows(output).map(\.value) == Array(8...12) + Array(488...492))
        let counts = bytesRead.value
        #expect(counts.count == 2 && counts[0] > 0 && counts[1] < 2 * counts[0], "\(counts)")
    }

    @Test("records that release 0.3 stored for a join are matched, and expire")
    func formerLayout() async throws {
        func bytes(_ numbers: Int64...) -> [UInt8] {
            numbers.flatMap { number in
                (0..<8).map { UInt8(truncatingIfNeeded: number >> (56 - 8 * $0)) }
            }
        }
        func sized(_ field: [UInt8]) -> [UInt8] { [0, 0, 0, UInt8(field.count)] + field }
        func key(_ kind: UInt8, _ number: Int64) -> [UInt8] {
            Array("pairs".utf8) + [0, kind] + bytes(number) + Array("a".utf8)
        }
        // The left side has 1 at 100 and 2 at 108, and the right side has 3 at 104.
        let records: [(key: [UInt8], time: Int64, value: Int64)] = [
            (key(5, 0), 100, 1), (key(5, 1), 104, 3), (key(5, 2), 108, 2),
        ]
        var stored = records.map { ($0.key, bytes($0.time) + sized(bytes($0.value))) }
        stored += [(key(4, 0), bytes(0, 2)), (key(4, 1), bytes(0, 1))]
        stored.append((Array("pairs".utf8) + [0, 6], bytes(108, 1, 0, 10, -1, 5)))
        let page = records.flatMap { bytes($0.time + 16) + sized($0.key) }
        stored.append((Array(key(7, 0).dropLast()), page))
        let state = EventTopic<RecordBytes, RecordBytes>(
            "job-state", key: .recordBytes, value: .recordBytes)
        try await log.ensure(state, keeping: .newestPerKey)
        for (key, value) in stored {
            try await log.append(RecordBytes(value), key: RecordBytes(key), to: state)
        }

        var job = StreamJob("job")
        job.join(
            "pairs", left, right, within: .milliseconds(10), grace: .milliseconds(5), late: nil
        ) { try $3.append(100 * $1 + $2, key: $0, to: output) }
        try await bench.run(job, on: [Row("a", 4, at: 110)], in: right)
        try await bench.run(job, on: [Row("a", 5, at: 114)], in: left)
        try await bench.run(
            job, on: [Row("a", 6, at: 118), Row("a", 7, at: 119), Row("b", 0, at: 900)], in: right,
            restarts: true)
        #expect(
            try await log.rows(output).map(\.value) == [104, 204, 503, 504, 206, 506, 507])
        for kind in [4, 5] as [UInt8] {
            #expect(try await bench.storedKeys(of: job, "pairs", kind: kind) == 0)
        }
        #expect(try await bench.storedKeys(of: job, "pairs", kind: 28) == 1)
    }
}
