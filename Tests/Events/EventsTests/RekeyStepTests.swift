import ApusEventsNode
import ApusTestSupport
import Testing

extension LogTests {
    @Test(
        "steps nest, and time flows through them whatever their partitions",
        arguments: [Backend.store, .client])
    func nestedSteps(backend: Backend) async throws {
        let rig = try Rig(backend)
        let orders = try await rig.topic("orders", partitions: 3)
        let (prices, output) = (
            try await rig.topic("prices", partitions: 2), try await rig.topic("out")
        )
        var job = StreamJob(rig.name("job"))
        let byShop: Numbers = job.rekey("by-shop", key: .utf8, value: .integer) { step, byShop in
            let price = step.table(prices)
            let byProduct: Numbers = step.rekey("by-product", orders, key: .utf8) { "p\($1 % 5)" }
            step.on(byProduct) { product, items, context in
                guard let cents = try context.get(product, from: price) else { return }
                try context.append(items * cents, key: "s\(items % 3)", to: byShop)
            }
        }
        job.addUp(byShop, into: output)
        let sold = (0..<60 as Range<Int64>).map { Row("c\($0 % 7)", $0, at: 10 * $0) }
        let priced = (0..<20 as Range<Int64>).map { Row("p\($0 % 5)", 100 + $0, at: 30 * $0) }
        try await rig.log.append(sold, to: orders)
        try await rig.log.append(priced, to: prices)
        try await rig.log.run(job, until: .end)
        let sales = sold.compactMap { order -> Row? in
            let price = priced.last { $0.key == "p\(order.value % 5)" && $0.time <= order.time }
            return price.map { Row("s\(order.value % 3)", order.value * $0.value, at: order.time) }
        }
        #expect(try await rig.log.rows(output) == sales.runningTotals)
    }

    @Test(
        "a step without state follows an input that grows, and its topic is trimmed",
        arguments: [Backend.store, .node])
    func stepOfGrowingInput(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, output) = (
            try await rig.topic("in", partitions: 2), try await rig.topic("out")
        )
        var job = StreamJob(rig.name("job"))
        job.addUp(job.rekey("same", input), into: output)
        let rows = (0..<40 as Range<Int64>).map { Row("payload\($0 % 10)", $0, at: $0) }
        try await rig.log.append(rows.prefix(20), to: input)
        try await rig.log.run(job, until: .end)
        try await rig.grow(input, to: 3)
        try await rig.log.append(rows.dropFirst(20), to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == rows.runningTotals)
        let parcels = try await rig.log.records(of: job.name + "-rekey-same")
        #expect(!parcels.contains { Array($0.value ?? []).contains("payload".utf8) })
    }

    @Test(
        "a step's topic that has lost unread records is refused",
        arguments: [Backend.store, .client], [true, false])
    func lostParcels(backend: Backend, isDeleted: Bool) async throws {
        let rig = try Rig(backend)
        let log = try rig.log { ($0.parcelBytes, $0.roundMilliseconds) = (1, 3_600_000) }
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = StreamJob(rig.name("job"))
        let moved = job.rekey("same", input)
        job.addUp(moved, into: output)
        var failing = job
        failing.on(moved) { _, value, _ in if value == 1 { throw Failure() } }
        try await log.append(values: 0..<10, to: input)
        await #expect(throws: Failure()) { try await log.run(failing, until: .end) }
        if isDeleted {
            try await rig.delete(numbers(moved.name))
        } else {
            try await rig.store?.topic(moved.name).partition(0).deleteRecords(before: 8)
            if let kafka = rig.kafka {
                try await KafkaBackend(.success(kafka)).trim(before: [Place(moved.name, 0): 8])
            }
        }
        await expect(.offsetOutOfRange) { try await log.run(job, until: .end) }
        #expect(try await log.rows(output).allSatisfy { $0.value < 2 })
    }
}

@Suite("A re-key step", .timeLimit(.minutes(5))) struct RekeyStepTests {
    private let bench: JobBench
    private let input, output: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench()
        input = try await bench.rig.topic("in", partitions: 2)
        output = try await bench.rig.topic("out")
    }

    @Test("null keys, empty keys, tombstones, headers and timestamps pass", arguments: 0..<3)
    func contents(form: Int) async throws {
        typealias Texts = EventTopic<String?, String?>
        let source = Texts(input.name, key: .utf8, value: .utf8)
        let copies = Texts(output.name, key: .utf8, value: .utf8)
        var job = StreamJob("job")
        let moved: Texts =
            switch form {
            case 0: job.rekey("moved", source)
            case 1: job.rekey("moved", source, key: .utf8) { key, _ in key }
            default:
                job.rekey("moved", key: .utf8, value: .utf8) { step, moved in
                    step.on(source) {
                        try $2.append($1, key: $0, to: moved, headers: $2.record.headers)
                    }
                }
            }
        job.on(moved) { try $2.append($1, key: $0, to: copies, headers: $2.record.headers) }
        let long = String(repeating: "x", count: 200)
        let headers = [
            LogHeader("a", "1"), LogHeader("a", nil), LogHeader(long, RecordBytes(long)),
        ]
        let sent: [(key: String?, value: String?, headers: [LogHeader])] = [
            (nil, "no key", []), ("", "", headers), ("gone", nil, headers), (nil, nil, headers),
            (long, long, []),
        ]
        for (time, one) in sent.enumerated() {
            try await log.append(
                one.value, key: one.key, to: source, headers: one.headers, timestamp: Int64(time))
        }
        try await log.run(job, until: .end)
        let found = try await log.records(of: copies.name)
        #expect(found.map { $0.key?.string } == sent.map(\.key))
        #expect(found.map { $0.value?.string } == sent.map(\.value))
        #expect(found.map(\.headers) == sent.map(\.headers))
        #expect(found.map(\.timestamp) == [0, 1, 2, 3, 4])
    }

    @Test("a table can be read through a step, and its tombstones delete")
    func tableOfStep() async throws {
        let prices = try await bench.rig.topic("prices", partitions: 5)
        var job = StreamJob("job")
        let price = job.table(job.rekey("prices", prices))
        job.on(input) { [output] in
            try $2.append($2.get($0, from: price) ?? -1, key: $0, to: output)
        }
        let keys = (0..<8).map { "k\($0)" }
        try await log.append(keys.map { Row($0, 7, at: 20) }, to: prices)
        for key in keys { try await log.append(nil, key: key, to: raw(prices.name), timestamp: 30) }
        let orders = [(19, -1), (20, 7), (29, 7), (30, -1)].flatMap { time, cents in
            keys.map { Row($0, Int64(cents), at: Int64(time)) }
        }
        try await bench.run(job, on: orders, in: input)
        #expect(try await log.rows(output) == orders.sorted())
    }

    @Test("a codec is prepared for re-keyed values, which do not become dead letters")
    func preparing() async throws {
        let known = Watched<Set<[UInt8]?>>([])
        let codec = RecordCodec<Int64>(
            encode: { [UInt8($0)] }, isPrepared: { known.value.contains($0.bytes) },
            prepare: { input in known.update { _ = $0.insert(input.bytes) } },
            decode: { Int64($0.bytes?.first ?? 0) })
        var job = StreamJob("job")
        (job.deadLetters, job.skipsFailedRecords) = ("dead", true)
        let moved: Numbers = job.rekey("all", key: .utf8, value: codec) { step, moved in
            step.on(input) { try $2.append($1 % 3, key: "all", to: moved) }
        }
        job.addUp(moved, into: output)
        let rows = (0..<9 as Range<Int64>).map { Row("k\($0)", $0, at: $0) }
        try await bench.run(job, on: rows, in: input)
        let expected = rows.map { Row("all", $0.value % 3, at: $0.time) }.runningTotals
        #expect(try await log.rows(output) == expected)
        #expect(try await log.records(of: "dead") == [])
    }

    @Test(
        "a running step follows an input that grows, unless it has state", arguments: [false, true])
    func growing(hasState: Bool) async throws {
        var job = StreamJob("job")
        let moved: Numbers = job.rekey("same", key: .utf8, value: .integer) { step, moved in
            if hasState { _ = step.state("own", key: input.keyCodec, value: input.valueCodec) }
            step.on(input) { try $2.append($1, key: $0, to: moved) }
        }
        job.addUp(moved, into: output)
        let rows = (0..<40 as Range<Int64>).map { Row("k\($0 % 10)", $0, at: $0) }
        let run: () async throws -> Void = { [job] in
            try await log.running(job) {
                try await log.append(rows.prefix(20), to: input)
                try await eventually { try await log.rows(output).count == 20 }
                try await bench.rig.grow(input, to: 3)
                try await log.append(rows.dropFirst(20), to: input)
                try await eventually { try await log.rows(output).count == 40 }
            }
        }
        if hasState { await expect(.partitionsDiffer, run) } else { try await run() }
        #expect(try await log.rows(output) == Array(rows.prefix(hasState ? 20 : 40)).runningTotals)
    }

    @Test("a step takes the job's dead letters, and a skipped record sends nothing on")
    func failureInStep() async throws {
        var job = StreamJob("job")
        let moved: Numbers = job.rekey("all", key: .utf8, value: .integer) { step, moved in
            step.on(input) { _, value, context in
                try context.append(value, key: "all", to: moved)
                if value == 2 { throw Failure() }
            }
        }
        job.addUp(moved, into: output)
        try await log.append(values: 1...3, to: input)
        await #expect(throws: Failure()) { try await log.run(job, until: .end) }
        #expect(job.status.reason?.contains(" of \(input.name)-") == true)
        (job.deadLetters, job.skipsFailedRecords) = ("dead", true)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [Row("all", 1, at: 1), Row("all", 4, at: 3)])
        #expect(try await log.rows(numbers("dead")).map(\.value) == [2])
    }

    // MARK: Misuse

    /// Checks that a job with a step is refused after `change`, and has no output.
    private func expectRefusal(
        _ words: String, at location: SourceLocation = #_sourceLocation,
        _ change: (inout StreamJob, _ moved: Numbers) -> Void
    ) async throws {
        var job = StreamJob("job")
        let moved = job.rekey("same", input)
        change(&job, moved)
        try await log.append(values: [1], to: input)
        let error = await expect(.invalidArgument, at: location) {
            try await log.run(job, until: .end)
        }
        #expect(error?.message.contains(words) == true, "\(error)", sourceLocation: location)
        #expect(try await log.rows(output) == [], sourceLocation: location)
    }

    @Test("a mistake in the description of steps is refused")
    func mistakes() async throws {
        try await expectRefusal("nothing reads") { job, _ in job.addUp(input, into: output) }
        try await expectRefusal("used twice") { job, _ in
            job.addUp(job.rekey("same", input), into: output)
        }
        try await expectRefusal("only the job that declares it") { job, moved in
            job.addUp(numbers(moved.name), into: output)
        }
        try await expectRefusal("only the job that declares it") { job, moved in
            job = StreamJob("other")
            job.addUp(moved, into: output)
        }
        try await expectRefusal("only the job that declares it") { job, moved in
            job.on(moved) { _, _, _ in }
            job.addUp(job.rekey("again", moved), into: output)
        }
        try await expectRefusal("which it does not read") { job, moved in
            job.on(moved) { _, _, _ in }
            let inner: Numbers = job.rekey("inner", key: .utf8, value: .integer) { step, inner in
                step.eventTime(of: output) { _, value in value }
                step.on(input) { try $2.append($1, key: $0, to: inner) }
            }
            job.addUp(inner, into: output)
        }
    }

    @Test("a step between too many partitions is refused")
    func tooManyChannels() async throws {
        let wide = numbers("wide")
        try await log.ensure(wide, partitions: 257, keeping: .forever)
        var job = StreamJob("job")
        job.addUp(job.rekey("same", wide), into: output)
        _ = job.table(wide)
        let error = await expect(.invalidArgument) { try await log.run(job, until: .end) }
        #expect(error?.message.contains("at most 65536") == true)
    }

    @Test("a program cannot read a step's topic")
    func readingFromOutside() async throws {
        var job = StreamJob("job")
        let moved = job.rekey("same", input)
        job.addUp(moved, into: output)
        try await log.run(job, until: .end)
        await expect(.invalidArgument) { _ = try await log.rows(moved) }
        await expect(.invalidArgument) { _ = try await log.table(moved) }
        await expect(.invalidArgument) {
            try await log.process(moved, as: "a", until: .end) { _ in }
        }
        await expect(.invalidArgument) {
            try await log.transform(moved, as: "b", until: .end) { _, _ in }
        }
    }

    @Test("a state of another stage is refused, even if the handler catches that")
    func stateOfOtherStage() async throws {
        try await expectRefusal("a state of job") { job, moved in
            let outer = job.state("outer", key: input.keyCodec, value: input.valueCodec)
            let inner: Numbers = job.rekey("inner", key: .utf8, value: .integer) { step, inner in
                step.on(input) {
                    try? $2.set($1, for: $0, in: outer)
                    try $2.append($1, key: $0, to: inner)
                }
            }
            job.on(moved) { _, _, _ in }
            job.addUp(inner, into: output)
        }
    }

    @Test("only a step can append to its topic", arguments: [false, true])
    func appendingFromOutside(isByName: Bool) async throws {
        try await expectRefusal("job-rekey-same") { job, moved in
            job.addUp(moved, into: output)
            job.on(moved) { try $2.append($1, key: $0, to: isByName ? numbers(moved.name) : moved) }
        }
    }

    @Test("a program cannot append to a step's topic, and a record that gets there stops the job")
    func foreignRecord() async throws {
        var job = StreamJob("job")
        let moved = job.rekey("same", input)
        job.addUp(moved, into: output)
        try await bench.run(job, on: [Row("a", 1, at: 1)], in: input)
        await expect(.invalidArgument) { try await log.append(5, key: "a", to: moved) }
        try await log.append(5, key: "a", to: numbers(moved.name))
        let error = await expect(.decodingFailed) {
            try await bench.run(job, on: [Row("a", 2, at: 2)], in: input)
        }
        #expect(error?.message.contains("another program") == true)
        #expect(try await log.rows(output) == [Row("a", 1, at: 1)])
    }
}
