import ApusEventsNode
import ApusTestSupport
import Testing

/// Orders get their product as a key, and then meet a table, a left join and windows.
private struct ProductJob {
    private static let orders = rows(120, every: 10, from: 1000) { "c\($0 % 11)" }
    private static let prices = rows(30, every: 40, from: 1003, key: product)
    private static let deliveries = rows(40, every: 30, from: 1006, key: product)
    /// They close all earlier windows, and expire all earlier records of the join.
    private static let lastOrders = rows(5, every: 1, from: 9000) { "c\($0)" }

    private static func product(_ number: Int64) -> String { "p\(number % 5)" }

    private static func rows(
        _ count: Int64, every step: Int64, from start: Int64, key: (Int64) -> String
    ) -> [Row] {
        (0..<count).map { Row(key($0), $0, at: start + step * $0) }
    }

    private let rig: Rig
    private let orders, prices, deliveries, output: Numbers
    private var job: StreamJob

    init(_ rig: Rig, usesStep: Bool) async throws {
        (self.rig, job) = (rig, StreamJob(rig.name("job")))
        orders = try await rig.topic("orders", partitions: usesStep ? 3 : 2)
        prices = try await rig.topic("prices", partitions: 2)
        deliveries = try await rig.topic("deliveries", partitions: 2)
        output = try await rig.topic("out")
        if usesStep {
            declare(job.rekey("by-product", orders, key: .utf8) { Self.product($1) })
        } else {
            let own = try await rig.topic("by-product", partitions: 2)
            job.on(orders) { try $2.append($1, key: Self.product($1), to: own) }
            declare(own)
        }
    }

    private mutating func declare(_ byProduct: Numbers) {
        let (price, output) = (job.table(prices), output)
        let sums: JobWindows<String, Int64> = job.windows(
            "sums", .tumbling(.milliseconds(100)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in
            try context.append(window.value, key: "sum \(window.key)", to: output)
        }
        job.on(byProduct) { product, order, context in
            let cents = try context.get(product, from: price)
            try context.append(cents ?? -1, key: "price \(order)", to: output)
            try context.add(order, for: product, to: sums)
        }
        job.leftJoin(
            "delivered", byProduct, deliveries, within: .milliseconds(40), grace: .zero, late: nil
        ) { _, order, delivery, context in
            try context.append(delivery ?? -1, key: "delivery \(order)", to: output)
        }
    }

    /// Runs it on two backlogs, and compares its output with a model.
    func check(on log: EventLog) async throws {
        let inputs = [
            (orders, Self.orders + Self.lastOrders), (prices, Self.prices),
            (deliveries, Self.deliveries),
        ]
        for isFirst in [true, false] {
            for (topic, rows) in inputs {
                try await log.append(rows.filter { ($0.time < 1555) == isFirst }, to: topic)
            }
            try await log.run(job, until: .end)
        }
        #expect(try await log.rows(output) == Self.expected)
        #expect(job.status.lateRecords == 0)
    }

    private static var expected: [Row] {
        var (rows, sums) = ([Row](), [Row: Int64]())
        for order in orders + lastOrders {
            let price = prices.last { $0.key == product(order.value) && $0.time <= order.time }
            rows.append(Row("price \(order.value)", price?.value ?? -1, at: order.time))
        }
        for order in orders {
            let (product, key) = (product(order.value), "delivery \(order.value)")
            sums[Row("sum \(product)", 0, at: order.time / 100 * 100 + 99), default: 0] +=
                order.value
            let met = deliveries.filter { $0.key == product && abs($0.time - order.time) <= 40 }
            rows += met.map { Row(key, $0.value, at: max($0.time, order.time)) }
            if met.isEmpty { rows.append(Row(key, -1, at: order.time)) }
        }
        return (rows + sums.map { Row($0.key, $1, at: $0.time) }).sorted()
    }
}

extension LogTests {
    @Test(
        "on a backlog, a record with a new key meets the table, join and windows of its time",
        arguments: Backend.allCases, [true, false])
    func newKeyOnBacklog(backend: Backend, usesStep: Bool) async throws {
        let rig = try Rig(backend)
        try await ProductJob(rig, usesStep: usesStep).check(on: rig.log)
    }

    @Test("instances that share a job which appends to its own input give a warning")
    func ownInputWithInstances() async throws {
        let settings = try #require(try Rig(.client).kafka).settings
        try await withKafka(settings) { kafka in
            let rig = Rig(log: kafka.log, kafka: kafka)
            let input = try await rig.topic("in", partitions: 2)
            let (own, output) = (
                try await rig.topic("own", partitions: 2), try await rig.topic("out")
            )
            let jobs = (0..<2).map { _ in
                var job = StreamJob(rig.name("job"))
                job.on(input) { try $2.append(1, key: "all", to: own) }
                job.addUp(own, into: output)
                return job
            }
            let events = kafka.events
            try await rig.log.running(jobs[0]) {
                try await rig.log.running(jobs[1]) {
                    try await eventually { Set(jobs.map(\.status.partitions)) == [[0], [1]] }
                    try await rig.log.append(values: 0..<10, to: input)
                    let warning = await events.first { $0.message.contains("several instances") }
                    #expect(warning?.message.contains("job.rekey") == true)
                    try await eventually { jobs.map(\.status.handledRecords).reduce(0, +) == 20 }
                }
            }
            #expect(try await rig.log.rows(output).map(\.value).sorted() == Array(1...10))
        }
    }
}

@Suite("A job that changes keys", .timeLimit(.minutes(5))) struct NewKeyTests {
    private let bench: JobBench
    private let input, own, output: Numbers

    init() async throws {
        bench = try JobBench()
        input = try await bench.rig.topic("in")
        (own, output) = (try await bench.rig.topic("own"), try await bench.rig.topic("out"))
        try await bench.log.append(values: 0..<6, to: input)
    }

    /// It copies each record to its own topic, with the key "all".
    private func copyingJob(_ name: String = "job") -> StreamJob {
        var job = StreamJob(name)
        job.on(input) { [own] in try $2.append($1, key: "all", to: own) }
        return job
    }

    private func totals(of values: [Int64]) -> [Row] {
        values.map { Row("all", $0, at: $0) }.runningTotals
    }

    @Test("small rounds, caches and parcels give the same results", arguments: [true, false])
    func smallLimits(usesStep: Bool) async throws {
        let bench = try JobBench { ($0.roundCalls, $0.cacheBytes, $0.parcelBytes) = (7, 0, 100) }
        try await ProductJob(bench.rig, usesStep: usesStep).check(on: bench.log)
    }

    @Test("a replay under a new name is refused if it would fill the job's own topic again")
    func replayOfOwnTopic() async throws {
        let secondOutput = try await bench.rig.topic("out-2")
        var (first, second) = (copyingJob("first"), copyingJob("second"))
        first.addUp(own, into: output)
        second.addUp(own, into: secondOutput)
        try await bench.log.run(first, until: .end)
        #expect(try await bench.log.rows(output) == totals(of: Array(0..<6)))
        let error = await expect(.invalidArgument) { try await bench.log.run(second, until: .end) }
        #expect(error?.message.contains("job.rekey") == true)
        #expect(try await bench.log.rows(secondOutput) == [])
        #expect(try await bench.log.rows(own).count == 6)
    }

    @Test("with a step, a replay under a new name gives the same results")
    func replayOfStep() async throws {
        for name in ["first", "second"] {
            var job = StreamJob(name)
            let output = try await bench.rig.topic(name)
            job.addUp(job.rekey("all", input, key: .utf8) { _, _ in "all" }, into: output)
            try await bench.log.run(job, until: .end)
            #expect(try await bench.log.rows(output) == totals(of: Array(0..<6)))
        }
    }

    @Test("a handler of the job's own topic that asks for its record gets the real offset")
    func offsetInOwnTopic() async throws {
        var job = copyingJob()
        job.addUp(own, into: output)
        let offsets = try await bench.rig.topic("offsets")
        job.on(own) { try $2.append($2.record.offset, key: $0, to: offsets) }
        try await bench.log.run(job, until: .end)
        let written = try await bench.log.records(of: own.name)
        #expect(try await bench.log.rowsInOrder(offsets).map(\.value) == written.map(\.offset))
        #expect(try await bench.log.rows(output) == totals(of: Array(0..<6)))
        #expect(bench.warnings(with: "context.record").count == 1)
    }

    @Test("a record of the job's own topic whose handler throws is named by its real offset")
    func failureInOwnTopic() async throws {
        var job = copyingJob()
        job.addUp(own, into: output)
        job.on(own) { _, value, _ in if value == 3 { throw Failure() } }
        await #expect(throws: Failure()) { try await bench.log.run(job, until: .end) }
        let offset = try #require(try await bench.log.records(of: own.name).dropFirst(3).first)
            .offset
        #expect(job.status.reason?.contains("offset \(offset) of \(own.name)-0") == true)
        #expect(try await bench.log.rows(output) == totals(of: [0, 1, 2]))
        (job.deadLetters, job.skipsFailedRecords) = ("dead", true)
        try await bench.log.run(job, until: .end)
        #expect(try await bench.log.rows(output) == totals(of: [0, 1, 2, 4, 5]))
        let letters = try await bench.log.records(of: "dead")
        #expect(
            letters.map { $0.header("kafka_dlt-original-offset") }
                == [RecordBytes([0, 0, 0, 0, 0, 0, 0, UInt8(offset)])])
    }
}
