import ApusEventsNode
import ApusLogShapes
import ApusTestSupport
import Testing

/// Each job runs in several stages, so it loads its state and timers again, and is compared with a
/// plain model.
extension LogTests {
    /// Events of a few keys whose times mostly grow, and sometimes go back by up to `disorder`.
    private static func events(_ count: Int, keys: Int, disorder: Int, seed: UInt64) -> [Row] {
        var (dice, time) = (Dice(seed: seed), Int64(1000))
        return (0..<count).map { _ in
            time += Int64(dice.below(3))
            let back = dice.oneIn(4) ? dice.below(disorder + 1) : 0
            return Row("k\(dice.below(keys))", Int64(1 + dice.below(99)), at: time - Int64(back))
        }
    }

    /// Sums the input in windows. A result has the window's start in its key, and its last time.
    private func sums(_ shape: WindowShape, of rows: [Row], on backend: Backend) async throws -> (
        closed: [Row], late: [Row]
    ) {
        let rig = try Rig(backend)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = StreamJob(rig.name("job"))
        let sums = job.windows(
            "sums", shape, grace: .milliseconds(20), late: rig.name("late"), key: input.keyCodec,
            value: input.valueCodec, combine: +
        ) { window, context in
            #expect(context.timestamp == window.end - 1)
            try context.append(window.value, key: "\(window.key) \(window.start)", to: output)
        }
        job.on(input) { key, value, context in try context.add(value, for: key, to: sums) }
        for stage in [rows.prefix(rows.count / 2), rows.dropFirst(rows.count / 2)] {
            try await rig.log.append(stage, to: input)
            try await rig.log.run(job, until: .end)
        }
        return (try await rig.log.rows(output), try await rig.log.rows(numbers(rig.name("late"))))
    }

    @Test(
        "tumbling and hopping windows close once, after their grace", arguments: Backend.allCases,
        [100, 30] as [Int64])
    func windows(backend: Backend, advance: Int64) async throws {
        let rows = Self.events(600, keys: 150, disorder: 60, seed: 1)
        var (open, late, now) = ([Row: Int64](), [Row](), Int64(0))
        for row in rows {
            now = max(now, row.time)
            let starts = (row.time - 99...row.time).filter { $0 % advance == 0 }
            if starts.contains(where: { $0 + 120 <= now }) { late.append(row) }
            for start in starts where start + 120 > now {
                open[Row("\(row.key) \(start)", 0, at: start + 99), default: 0] += row.value
            }
        }
        let closed = open.filter { $0.key.time + 21 <= now }.map { Row($0.key, $1, at: $0.time) }
        let found = try await sums(
            .hopping(.milliseconds(100), every: .milliseconds(advance)), of: rows, on: backend)
        #expect(!late.isEmpty && closed.count > 256)
        #expect(found.closed == closed.sorted())
        #expect(found.late == late.sorted())
    }

    @Test("sessions merge, and close when no record can join them", arguments: Backend.allCases)
    func sessions(backend: Backend) async throws {
        let rows = Self.events(600, keys: 8, disorder: 30, seed: 2)
        var (onTime, late, now) = ([Row](), [Row](), Int64(0))
        for row in rows {
            now = max(now, row.time)
            if row.time < now - 20 { late.append(row) } else { onTime.append(row) }
        }
        var sessions: [[Row]] = []
        for row in onTime.sorted() {
            if let last = sessions.last?.last, last.key == row.key, row.time - last.time <= 6 {
                sessions[sessions.count - 1].append(row)
            } else {
                sessions.append([row])
            }
        }
        let closed = sessions.map { all in
            Row(
                "\(all[0].key) \(all[0].time)", all.reduce(0) { $0 + $1.value },
                at: all[all.count - 1].time)
        }.filter { $0.time + 26 < now }
        let found = try await sums(.session(gap: .milliseconds(6)), of: rows, on: backend)
        #expect(!late.isEmpty && closed.count > 100)
        #expect(found.closed == closed.sorted())
        #expect(found.late == late.sorted())
    }

    @Test(
        "two streams are joined within a window, and their records expire",
        arguments: Backend.allCases)
    func joining(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (left, right) = (
            try await rig.topic("l", partitions: 2), try await rig.topic("r", partitions: 2)
        )
        let output = try await rig.topic("out")
        var job = StreamJob(rig.name("job"))
        job.join(
            "pairs", left, right, within: .milliseconds(15), grace: .milliseconds(10),
            late: rig.name("late")
        ) {
            key, one, other, context in
            try context.append(100 * one + other, key: key, to: output)
        }
        let (ones, others) = (
            Self.events(200, keys: 9, disorder: 5, seed: 3),
            Self.events(200, keys: 9, disorder: 5, seed: 4)
        )
        // The second stage ends far later in every partition, and then one record is late.
        let last = (0..<9).map { Row("k\($0)", 0, at: 9000) } + [Row("k0", 1, at: 8000)]
        for isFirst in [true, false] {
            try await rig.log.append(others.filter { ($0.time < 1100) == isFirst }, to: right)
            try await rig.log.append(
                ones.filter { ($0.time < 1100) == isFirst } + (isFirst ? [] : last), to: left)
            try await rig.log.run(job, until: .end)
        }
        let pairs = ones.flatMap { one in
            others.filter { $0.key == one.key && abs($0.time - one.time) <= 15 }
                .map { Row(one.key, 100 * one.value + $0.value, at: max(one.time, $0.time)) }
        }
        #expect(try await rig.log.rows(output) == pairs.sorted())
        #expect(try await rig.log.rows(numbers(rig.name("late"))) == [Row("k0", 1, at: 8000)])
        var blocks: [[UInt8]: RecordBytes] = [:]
        for record in try await rig.log.records(of: job.name + "-state") {
            guard let key = record.key, key.starts(with: Array("pairs".utf8) + [0, 28]) else {
                continue
            }
            blocks[Array(key) + [UInt8(record.partition)]] = record.value
        }
        // Each block that is left has some of the nine records of the time 9000.
        let counts = blocks.values.map { Array($0).ranges(of: [0, 0, 0, 0, 0, 0, 35, 40]).count }
        #expect(counts.reduce(0, +) == 9 && !counts.contains(0), "\(counts)")
    }

    @Test(
        "a record is joined with the table of its time, and counted by a new key",
        arguments: Backend.allCases)
    func tableAndNewKey(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (orders, prices) = (
            try await rig.topic("o", partitions: 3), try await rig.topic("p", partitions: 3)
        )
        let (regrouped, output) = (
            try await rig.topic("by", partitions: 3), try await rig.topic("out")
        )
        var job = StreamJob(rig.name("job"))
        let totals = job.state("totals", key: orders.keyCodec, value: orders.valueCodec)
        job.on(regrouped) { key, cents, context in
            let total = try (context.get(key, from: totals) ?? 0) + cents
            try context.set(total, for: key, in: totals)
            try context.append(total, key: key, to: output)
        }
        let price = job.table(prices)
        job.on(orders) { key, count, context in
            guard let cents = try context.get(key, from: price) else { return }
            try context.append(count * cents, key: "g\(count % 5)", to: regrouped)
        }
        let (sold, priced) = (
            Self.events(300, keys: 20, disorder: 0, seed: 5),
            Self.events(300, keys: 20, disorder: 0, seed: 6)
        )
        for isFirst in [true, false] {
            try await rig.log.append(sold.filter { ($0.time < 1150) == isFirst }, to: orders)
            try await rig.log.append(priced.filter { ($0.time < 1150) == isFirst }, to: prices)
            try await rig.log.run(job, until: .end)
        }
        var expected: [String: Int64] = [:]
        for order in sold {
            guard let price = priced.last(where: { $0.key == order.key && $0.time <= order.time })
            else { continue }
            expected["g\(order.value % 5)", default: 0] += order.value * price.value
        }
        #expect(try await rig.log.table(output).all == expected)
    }

    @Test(
        "a job counts nothing twice: not after a failure, nor when it loses its positions",
        arguments: Backend.allCases)
    func failing(backend: Backend) async throws {
        let rig = try Rig(backend)
        let counting = try await Counting(rig.log, rig.name("job"))
        try await counting.feed(0..<20)
        try await rig.log.run(counting.job, until: .end)
        try await counting.feed(20..<30)
        try await rig.log.append("no number", key: "k0", to: raw(counting.input.name))
        try await counting.feed(30..<40)
        await expect(.decodingFailed) { try await rig.log.run(counting.job, until: .end) }
        try await rig.log.reset(counting.job.name, in: counting.input, to: .earliest)
        var job = counting.job
        job.deadLetters = rig.name("dead")
        try await rig.log.run(job, until: .end)
        try await counting.check(upTo: 40)
        #expect(try await rig.log.table(raw(rig.name("dead"))).all == ["k0": "no number"])
    }

    @Test("instances come and go, and the state follows its partition", arguments: Backend.allCases)
    func instances(backend: Backend) async throws {
        let rig = try Rig(backend)
        let counting = try await Counting(rig.log, rig.name("job"))
        var running: [Task<Void, any Error>] = []
        for round in 0..<3 as Range<Int64> {
            running.append(Task { try await rig.log.run(counting.job) })
            try await counting.feed(20 * round..<20 * round + 20)
            try await counting.wait(for: 20 * round + 20)
            if round > 0 { running[running.count - 2].cancel() }
        }
        for task in running {
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
        }
        try await counting.check(upTo: 60)
    }

    @Test("a job that cannot be right is refused", arguments: Backend.allCases)
    func refusing(backend: Backend) async throws {
        let rig = try Rig(backend)
        let counting = try await Counting(rig.log, rig.name("job"))
        var job = counting.job
        job.on(try await rig.topic("three", partitions: 3)) { _, _, _ in }
        let error = await expect(.partitionsDiffer) { try await rig.log.run(job, until: .end) }
        #expect(error?.message.contains("three has 3") == true)
        job = counting.job
        _ = job.state("counts", key: counting.input.keyCodec, value: counting.input.valueCodec)
        await expect(.invalidArgument) { try await rig.log.run(job, until: .end) }
        await expect(.invalidArgument) { try await rig.log.run(StreamJob("empty"), until: .end) }
        try await rig.log.run(counting.job, until: .end)
        try await rig.grow(counting.input, to: 5)
        try await eventually {
            do { try await rig.log.run(counting.job, until: .end) } catch let error as EventLogError
            {
                return error.kind == .partitionsDiffer
            }
            return false
        }
    }
}

extension Numbers {
    var keyCodec: RecordCodec<String> { .utf8 }
    var valueCodec: RecordCodec<Int64> { .integer }
}

/// A job that numbers each key's records. Any loss or repetition shows in its output.
struct Counting {
    let log: EventLog
    let input: Numbers
    let output: Numbers
    let job: StreamJob

    init(_ log: EventLog, _ name: String) async throws {
        let (input, output) = (numbers(name + "-in"), numbers(name + "-out"))
        for topic in [input, output] {
            try await log.ensure(topic, partitions: 2, keeping: .forever)
        }
        var job = StreamJob(name)
        let counts = job.state("counts", key: input.keyCodec, value: input.valueCodec)
        job.on(input) { key, _, context in
            let count = try context.get(key, from: counts) ?? 0
            try context.set(count + 1, for: key, in: counts)
            try context.append(count, key: key, to: output)
        }
        (self.log, self.input, self.output, self.job) = (log, input, output, job)
    }

    func feed(_ range: Range<Int64>) async throws {
        try await log.append(range.map { Row("k\($0 % 7)", $0, at: $0) }, to: input)
    }

    func wait(for count: Int64) async throws {
        try await log.read(output) { events in for try await _ in events.prefix(Int(count)) {} }
    }

    func check(upTo count: Int64, at location: SourceLocation = #_sourceLocation) async throws {
        let expected = (0..<count).map { Row("k\($0 % 7)", $0 / 7, at: $0) }.sorted()
        #expect(try await log.rows(output) == expected, sourceLocation: location)
    }
}
