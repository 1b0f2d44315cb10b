import ApusEventsNode
import ApusTestSupport
import Testing

/// Odd input, and names that are used in more than one way.
extension LogTests {
    @Test("odd times, offsets and names have the same results", arguments: Backend.allCases)
    func oddInput(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (log, topic) = (rig.log, try await rig.topic("a"))
        try await log.append(values: 0..<3, to: topic)
        await expect(.invalidArgument) { try await log.append(1, to: topic, timestamp: -1) }
        for (time, count) in [(Int64.min, 3), (-1, 3), (.max, 0)] {
            let found = try await log.read(topic, from: .time(time), until: .end) {
                try await $0.reduce(0) { count, _ in count + 1 }
            }
            #expect(found == count, "from the time \(time)")
        }
        for offset in [-1, 9] as [Int64] {
            await expect(.offsetOutOfRange) {
                try await log.read(topic, from: .offset(offset), until: .end) {
                    for try await _ in $0 {}
                }
            }
            await expect(.offsetOutOfRange) {
                try await log.reset(rig.name("c"), in: topic, to: .offset(offset))
            }
        }
        for (index, age) in [Duration.zero, .seconds(-1)].enumerated() {
            await expect(.invalidArgument) {
                _ = try await rig.topic("short\(index)", keeping: .last(age))
            }
        }
        _ = try await rig.topic("long", keeping: .last(.seconds(Int64.max)))
        let long = String(repeating: "x", count: 40_000)
        for name in ["", "no good", long, "__consumer_offsets", "__cursors"] {
            await expect(.invalidArgument) {
                try await log.ensure(numbers(name), keeping: .forever)
            }
            await expect(.invalidArgument) { try await log.append(1, to: numbers(name)) }
            await expect(.invalidArgument) { _ = try await log.rows(numbers(name)) }
        }
    }

    @Test("empty keys and values are not null, in the state either", arguments: Backend.allCases)
    func emptyBytes(backend: Backend) async throws {
        let rig = try Rig(backend)
        let input = raw(try await rig.topic("in", partitions: 3).name)
        let output = try await rig.topic("out")
        var job = StreamJob(rig.name("job"))
        let seen: JobState<String, String> = job.state("seen", key: .utf8, value: .utf8)
        job.on(input) { key, value, context in
            let isKnown = try context.get(key, from: seen) == "" && value?.count == 0
            try context.set("", for: key, in: seen)
            try context.append(isKnown ? 1 : 0, key: key, to: output)
        }
        for _ in 0..<2 {
            try await rig.log.append("", key: "", to: input)
            try await rig.log.run(job, until: .end)
        }
        #expect(try await rig.log.rows(output).map(\.value).sorted() == [0, 1])
    }

    @Test(
        "process commits the records before the one that fails", arguments: Backend.allCases,
        [1, 4])
    func processingFails(backend: Backend, concurrency: Int) async throws {
        let rig = try Rig(backend)
        let (topic, name) = (try await rig.topic("a"), rig.name("p"))
        try await rig.log.append((0..<9).map { Row("k", $0, at: 0) }, to: topic)
        await #expect(throws: Failure()) {
            try await rig.log.process(topic, as: name, concurrency: concurrency) {
                if try $0.value == 5 { throw Failure() }
            }
        }
        #expect(try await rig.log.rest(of: topic, as: name) == Array(5..<9))
    }

    @Test("one name reads two topics at once", arguments: Backend.allCases)
    func twoTopics(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (one, other) = (try await rig.topic("a"), try await rig.topic("b", partitions: 2))
        let (log, name) = (rig.log, rig.name("c"))
        try await log.append(values: [1], to: one)
        try await log.append(values: 0..<4, to: other)
        let isReading = Watched(false)
        let reading = Task {
            try await log.consume(one, as: name) { events in
                for try await _ in events { isReading.update { $0 = true } }
            }
        }
        try await eventually { isReading.value }
        await expect(.invalidArgument) { try await log.reset(name, in: one, to: .earliest) }
        let first = try await log.consume(other, as: name, startingAt: .latest) { events in
            try await log.append(values: [9], to: other)
            // So that a reader which has missed the first still ends.
            let late = Task {
                try await Task.sleep(for: .seconds(20))
                try await log.append(values: [9], to: other)
            }
            defer { late.cancel() }
            return try await events.first { _ in true }?.offset
        }
        let nines: [Int64] = try await log.read(other, until: .end) { events in
            try await events.reduce(into: []) { if try $1.value == 9 { $0.append($1.offset) } }
        }
        #expect(first != nil && first == nines.first)
        reading.cancel()
        _ = await reading.result
        #expect(try await log.rest(of: other, as: name).allSatisfy { $0 == 9 })
    }

    @Test("one instance runs two transforms of one name", arguments: Backend.allCases)
    func twoTransforms(backend: Backend) async throws {
        let rig = try Rig(backend)
        var log = rig.log
        log.instance = "one"
        let output = try await rig.topic("out")
        let (ended, seen) = (Watched(false), Watched(0))
        var (inputs, tasks) = ([Numbers](), [Task<Void, any Error>]())
        for name in ["a", "b"] {
            let input = try await rig.topic(name)
            inputs.append(input)
            tasks.append(
                Task { [log] in
                    defer { ended.update { $0 = true } }
                    try await log.transform(input, as: rig.name("t")) { batch, out in
                        for event in batch { try out.append(event.value, key: "k", to: output) }
                        seen.update { $0 += 1 }
                    }
                })
            try await log.append(values: [1], to: input)
            try await eventually { seen.value >= tasks.count || ended.value }
        }
        for input in inputs { try await log.append(values: [2], to: input) }
        try await eventually { try await log.rows(output).count == 4 || ended.value }
        for task in tasks {
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
        }
    }

    @Test("a write does not bring a deleted topic back", arguments: Backend.allCases)
    func deletedTopic(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("a")
        try await rig.store?.deleteTopic(topic.name)
        try await rig.kafka?.admin.deleteTopic(topic.name)
        // A new producer would ask the cluster to create it.
        var log = rig.log
        log.instance = rig.name("new")
        try await eventually { (try? await rig.kafka?.admin.describeTopic(topic.name)) == nil }
        await expect(.unknownTopic) { try await log.transaction { try $0.append(1, to: topic) } }
    }

    @Test("a record is set aside once, however many handlers it has", arguments: Backend.allCases)
    func setAsideOnce(backend: Backend) async throws {
        let rig = try Rig(backend)
        let input = try await rig.topic("in")
        var job = StreamJob(rig.name("job"))
        job.deadLetters = rig.name("dead")
        _ = job.table(input)
        let sums = job.windows(
            "w", .tumbling(.seconds(1)), grace: .zero, late: rig.name("late"), key: input.keyCodec,
            value: input.valueCodec, combine: +
        ) { _, _ in }
        job.on(input) { key, value, context in
            for key in [key, "all"] { try context.add(value, for: key, to: sums) }
        }
        let late = [Row("a", 2, at: 0), Row("a", 3, at: 0)]
        try await rig.log.append([Row("a", 1, at: 5000)] + late, to: input)
        try await rig.log.append("no number", key: "a", to: raw(input.name))
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(numbers(rig.name("late"))) == late)
        let dead = try await rig.log.read(raw(rig.name("dead")), until: .end) {
            try await $0.reduce(0) { count, _ in count + 1 }
        }
        #expect(dead == 1)
    }

    @Test("a longer grace does not open a closed window again", arguments: Backend.allCases)
    func changedWindows(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        func run(_ name: String, _ shape: WindowShape, grace: Int) async throws {
            var job = StreamJob(rig.name("job"))
            let sums = job.windows(
                name, shape, grace: .seconds(grace), late: nil, key: input.keyCodec,
                value: input.valueCodec, combine: +
            ) { try $1.append($0.value, key: $0.key, to: output) }
            job.on(input) { try $2.add($1, for: $0, to: sums) }
            try await rig.log.run(job, until: .end)
        }
        let second = WindowShape.tumbling(.seconds(1))
        try await rig.log.append([Row("a", 1, at: 0), Row("b", 1, at: 1000)], to: input)
        try await run("w", second, grace: 0)
        try await rig.log.append([Row("a", 2, at: 0), Row("c", 1, at: 9000)], to: input)
        await expect(.invalidArgument) { try await run("w", second, grace: 5) }
        await expect(.invalidArgument) { try await run("w", .session(gap: .seconds(1)), grace: 0) }
        await expect(.invalidArgument) { try await run("x", second, grace: -1) }
        try await run("w", second, grace: 0)
        #expect(try await rig.log.rows(output) == [Row("a", 1, at: 999), Row("b", 1, at: 1999)])
    }

    @Test("a job keeps its state out of the program's topics", arguments: Backend.allCases)
    func stateTopic(backend: Backend) async throws {
        let rig = try Rig(backend)
        let input = try await rig.topic("in")
        try await rig.log.append(values: [1], to: input)
        func run(_ name: String, _ use: (inout StreamJob) -> Void) async throws {
            var job = StreamJob(rig.name(name))
            _ = job.table(input)
            use(&job)
            try await rig.log.run(job, until: .end)
        }
        let expiring = try await rig.topic("a-state", keeping: .last(.seconds(60)))
        await expect(.invalidArgument) { try await run("a") { _ in } }
        let read = try await rig.topic("b-state", keeping: .newestPerKey)
        await expect(.invalidArgument) { try await run("b") { $0.on(read) { _, _, _ in } } }
        let written = try await rig.topic("c-state", keeping: .newestPerKey)
        await expect(.invalidArgument) {
            try await run("c") { $0.on(input) { try $2.append($1, key: $0, to: written) } }
        }
        for topic in [expiring, read, written] {
            #expect(try await rig.log.lag(of: "nobody", in: topic) == 0, "it is empty")
        }
    }

    @Test("a job does not go on without its state", arguments: Backend.allCases)
    func lostState(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (log, counting) = (rig.log, try await Counting(rig.log, rig.name("job")))
        try await counting.feed(0..<10)
        try await log.run(counting.job, until: .end)
        try await rig.delete(numbers(counting.job.name + "-state"))
        try await counting.feed(10..<20)
        await expect(.unknownTopic) { try await log.run(counting.job, until: .end) }
        try await log.reset(counting.job.name, in: counting.input, to: .earliest)
        try await log.run(counting.job, until: .end)
        let both = [0..<10, 0..<20 as Range<Int64>].joined()
        let expected = both.map { Row("k\($0 % 7)", $0 / 7, at: $0) }.sorted()
        #expect(try await log.rows(counting.output) == expected)
    }

    @Test("an append fails if one record in its middle is too large")
    func splitBatch() async throws {
        let rig = try Rig(.client)
        let topic = raw(rig.name("a"))
        try await rig.kafka?.admin.createTopic(topic.name, settings: ["max.message.bytes": "2000"])
        func append(largest: Int) async throws {
            try await rig.log.append { output in
                for size in [900, 900, 900, largest, 900, 900] {
                    let value = RecordBytes([UInt8](repeating: 0, count: size))
                    try output.append(value, key: "k", to: topic)
                }
            }
        }
        try await append(largest: 900)
        #expect(try await rig.log.lag(of: "nobody", in: topic) == 6)
        let error = await expect(.tooLarge) { try await append(largest: 3000) }
        #expect(error?.isOutcomeUnknown == true)
    }
}
