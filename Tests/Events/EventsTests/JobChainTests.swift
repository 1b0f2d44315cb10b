import ApusEventsNode
import ApusTestSupport
import Testing

@Suite("Jobs whose output is read again", .timeLimit(.minutes(5))) struct JobChainTests {
    private let bench: JobBench
    private let input, own, output: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench { ($0.inboxBytes, $0.queueBytes) = (0, 0) }
        input = try await bench.rig.topic("in")
        (own, output) = (try await bench.rig.topic("own"), try await bench.rig.topic("out"))
        try await log.append([Row("k", 7, at: 5)], to: input)
    }

    @Test("on a backlog, a sparse partition of a job's only input does not overtake a busy one")
    func orderOfPartitions() async throws {
        let both = try await bench.rig.topic("both", partitions: 2)
        let padding = [LogHeader("padding", RecordBytes([UInt8](repeating: 0, count: 300_000)))]
        for time in 0..<10 as Range<Int64> {
            // These two keys have different partitions.
            try await log.append { output in
                try output.append(0, key: "a", to: both, headers: padding, timestamp: 2 * time)
                try output.append(0, key: "d", to: both, timestamp: 2 * time + 1)
            }
        }
        var job = StreamJob("job")
        job.on(both) { [output] in try $2.append($1, key: $0, to: output) }
        try await log.run(job, until: .end)
        #expect(try await log.rowsInOrder(output).map(\.time) == Array(0..<20))
    }

    @Test(
        "a record that returns unchanged from a topic for retries is not taken for a replay",
        arguments: [false, true])
    func retryTopic(usesRecord: Bool) async throws {
        var job = StreamJob("job")
        let attempts: JobState<String, Int64> = job.state("attempts", key: .utf8, value: .integer)
        job.on(input) { [own, output] key, value, context in
            let count = try (context.get(key, from: attempts) ?? 0) + 1
            try context.set(count, for: key, in: attempts)
            try context.append(value, key: key, to: count < 3 ? own : output)
        }
        job.on(own) { [input] key, value, context in
            try context.append(
                value, key: key, to: input, headers: usesRecord ? context.record.headers : [])
        }
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [Row("k", 7, at: 5)])
    }

    @Test("a record that another job has made of the job's own, with its headers, is handled")
    func copiedHeaders() async throws {
        let enriched = try await bench.rig.topic("enriched")
        var (job, other) = (StreamJob("job"), StreamJob("other"))
        job.on(input) { [own] in try $2.append($1, key: $0, to: own) }
        job.on(own) { _, _, _ in }
        job.addUp(enriched, into: output)
        other.on(own) { try $2.append($1 + 1, key: $0, to: enriched, headers: $2.record.headers) }
        for next in [job, other, job] { try await log.run(next, until: .end) }
        #expect(try await log.rows(output) == [Row("k", 8, at: 5)])
    }

    @Test(
        "a job's own records keep their order if one has a later time", arguments: [1, Int.max])
    func orderInOwnTopic(roundCalls: Int) async throws {
        try await log.append([Row("k", 8, at: 6), Row("k", 9, at: 200)], to: input)
        var job = StreamJob("job")
        job.on(input) { [own] in
            try $2.append($1, key: $0, to: own, timestamp: $1 == 7 ? 100 : nil)
        }
        job.addUp(own, into: output)
        try await bench.rig.log { $0.roundCalls = roundCalls }.run(job, until: .end)
        #expect(try await log.rowsInOrder(output).map(\.value) == [7, 15, 24])
    }

    @Test("the end includes what a step appends to an input of its job")
    func endAfterStep() async throws {
        var job = StreamJob("job")
        let moved: Numbers = job.rekey("step", key: .utf8, value: .integer) { [own] step, _ in
            step.on(input) { try $2.append($1, key: $0, to: own) }
        }
        job.on(moved) { _, _, _ in }
        job.addUp(own, into: output)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [Row("k", 7, at: 5)])
    }

    @Test("a table can be read through what another job's declaration of it has returned")
    func tableOfOtherJob() async throws {
        let orders = try await bench.rig.topic("orders", partitions: 2)
        let prices = try await bench.rig.topic("prices", partitions: 2)
        var (job, other) = (StreamJob("job"), StreamJob("other"))
        for topic in [input, own] { other.on(topic) { _, _, _ in } }
        let price = other.table(prices)
        _ = job.table(prices)
        job.on(orders) { [output] in
            try $2.append($1 * ($2.get($0, from: price) ?? 0), key: $0, to: output)
        }
        try await log.append([Row("k", 3, at: 1)], to: prices)
        try await log.append([Row("k", 2, at: 2)], to: orders)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [Row("k", 6, at: 2)])
    }

    @Test(
        "a transform that takes as long for any batch gets large batches", arguments: [600, 5000])
    func fixedCost(milliseconds: Int64) async throws {
        try await log.append(values: 1..<500, to: input)
        var sizes: [Int] = []
        try await log.transform(input, as: "bulk", until: .end) { batch, _ in
            sizes.append(batch.count)
            bench.clock.skip(milliseconds: milliseconds)
        }
        #expect(sizes.reduce(0, +) == 500)
        #expect(sizes.count < 50, "\(sizes)")
    }

    @Test("a transform reaches the end of an input that gets a partition meanwhile")
    func endOfGrownInput() async throws {
        try await log.transform(input, as: "copy", until: .end) { batch, results in
            try await bench.rig.grow(input, to: 2)
            for event in batch { try results.append(event.value, key: event.key, to: output) }
        }
        #expect(try await log.rows(output).map(\.value) == [7])
    }
}
