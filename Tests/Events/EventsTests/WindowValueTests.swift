import ApusEventsNode
import Testing

@Suite("The values of windows", .timeLimit(.minutes(5))) struct WindowValueTests {
    private let bench: JobBench
    private let input, output: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench { $0.roundMilliseconds = 3_600_000 }
        (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
    }

    /// The sum of one window, which is stored as one byte. The handler fails after it has added a 9.
    private func sum(of values: [Int64], encode: @escaping @Sendable (Int64) throws -> Int64)
        async throws -> [Int64]
    {
        var job = StreamJob("job")
        job.deadLetters = "dead"
        job.skipsFailedRecords = true
        let codec = RecordCodec<Int64>(
            encode: { [UInt8(try encode($0))] }, decode: { Int64($0[0]) })
        let sums: JobWindows<String, Int64> = job.windows(
            "sums", .tumbling(.seconds(1)), grace: .zero, late: nil, key: .utf8, value: codec,
            combine: +
        ) { window, context in try context.append(window.value, key: window.key, to: output) }
        job.on(input) { key, value, context in
            try context.add(value, for: key, to: sums)
            if value == 9 { throw Failure() }
        }
        try await bench.run(
            job, on: values.map { Row("a", $0, at: 1) } + [Row("b", 0, at: 1000)], in: input)
        return try await log.rows(output).map(\.value)
    }

    @Test("a plain value is not encoded for each record, and a failed handler's change is undone")
    func deferred() async throws {
        let calls = Watched(0)
        let sums = try await sum(of: [1, 9] + repeatElement(1, count: 100) + [9, 1]) { value in
            calls.update { $0 += 1 }
            return value
        }
        #expect(sums == [102] && calls.value < 10)
    }

    @Test("a value that cannot be encoded fails the record that has led to it")
    func unencodable() async throws {
        let sums = try await sum(of: [1, 2, 3, 300, 4]) { value in
            if value > 255 { throw Failure() }
            return value
        }
        #expect(sums == [10])
        #expect(try await log.rows(numbers("dead")).map(\.value) == [300])
    }

    @Test("a codec that rounds does so for each record")
    func rounding() async throws {
        #expect(try await sum(of: [10, 10, 7, 7, 7]) { $0 / 10 * 10 } == [20])
    }

    private func lists(_ shape: WindowShape, merges: Bool) -> StreamJob {
        var job = StreamJob("job")
        let merge: @Sendable (String, String) -> String = { $0 + $1 }
        let lists: JobAggregate<String, Int64, String> = job.aggregate(
            "lists", shape, grace: .milliseconds(50), late: nil, key: .utf8, value: .utf8,
            initial: ">", add: { $0 += "\($1)" }, merge: merges ? merge : nil,
            closed: { try $1.append($0.start, key: $0.value, to: output) })
        job.on(input) { try $2.add($1, for: $0, to: lists) }
        return job
    }

    private static let rows = [
        Row("a", 1, at: 100), Row("a", 2, at: 120), Row("a", 3, at: 110), Row("b", 4, at: 900),
    ]

    @Test("an aggregate has another type than its input")
    func aggregate() async throws {
        let job = lists(.hopping(.milliseconds(40), every: .milliseconds(20)), merges: false)
        try await bench.run(job, on: Self.rows, in: input)
        #expect(try await log.rowsInOrder(output).map(\.key) == [">13", ">123", ">2"])
    }

    @Test("the sessions of an aggregate need a way to merge")
    func sessions() async throws {
        let shape = WindowShape.session(gap: .milliseconds(10))
        await expect(.invalidArgument) { try await log.run(lists(shape, merges: false)) }
        try await bench.run(lists(shape, merges: true), on: Self.rows, in: input)
        #expect(try await log.rowsInOrder(output).map(\.key) == [">13>2"])
    }
}
