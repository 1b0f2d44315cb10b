import ApusEventsNode
import ApusTestSupport
import Testing

/// It appends the price of each order, or -1.
private func pricingJob(
    _ name: String, _ orders: Numbers, _ prices: Numbers, to output: Numbers,
    rekeysOrders: Bool = false, rekeysPrices: Bool = false
) -> StreamJob {
    var job = StreamJob(name)
    let price = job.table(rekeysPrices ? job.rekey("prices", prices) : prices)
    job.on(rekeysOrders ? job.rekey("orders", orders) : orders) { key, _, context in
        try context.append(context.get(key, from: price) ?? -1, key: key, to: output)
    }
    return job
}

/// Inputs that other programs write.
extension LogTests {
    @Test(
        "inputs of two partitioners are refused, and meet through a step", arguments: [false, true])
    func twoPartitioners(isTableForeign: Bool) async throws {
        let rig = try Rig(.client)
        let log = try rig.log { $0.roundMilliseconds = 3_600_000 }
        let orders = try await rig.topic("orders", partitions: 4)
        let (prices, output) = (
            try await rig.topic("prices", partitions: 4), try await rig.topic("out")
        )
        let priced = (0..<40 as Range<Int64>).map { Row("k\($0)", $0, at: $0) }
        let sold = priced.map { Row($0.key, $0.value, at: 100 + $0.time) }
        var settings = try #require(rig.kafka).settings
        settings.producer.partitioner = .crc32
        try await withKafka(settings) { foreign in
            try await (isTableForeign ? foreign.log : log).append(priced, to: prices)
            try await (isTableForeign ? log : foreign.log).append(sold, to: orders)
        }
        let error = await expect(.partitionsDiffer) {
            try await log.run(
                pricingJob(rig.name("plain"), orders, prices, to: output), until: .end)
        }
        #expect(error?.message.contains("job.rekey") == true)
        #expect(try await log.rows(output) == [])
        let job = pricingJob(
            rig.name("job"), orders, prices, to: output, rekeysOrders: !isTableForeign,
            rekeysPrices: isTableForeign)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == sold.sorted())
    }

    @Test(
        "an order meets a price that was committed with it or before it",
        arguments: Backend.allCases)
    func committedPrice(backend: Backend) async throws {
        let rig = try Rig(backend)
        // With one replica, the markers of the orders tend to be written before those of the prices.
        try await rig.kafka?.admin.createTopic(
            rig.name("orders"), partitions: 3, replicationFactor: 1,
            settings: ["retention.ms": "-1"])
        let orders = try await rig.topic("orders", partitions: 3)
        let (prices, output) = (
            try await rig.topic("prices", partitions: 3), try await rig.topic("out")
        )
        let job = pricingJob(rig.name("job"), orders, prices, to: output)
        let sold = (0..<10 as Range<Int64>).map { Row("k\($0)", $0, at: 2 * $0 + 1) }
        let writer = rig.kafka?.log ?? rig.log
        try await rig.log.running(job) {
            for order in sold {
                let (key, value, isTogether) = (order.key, order.value, order.value % 2 == 1)
                try await writer.transaction {
                    try $0.append(value, key: key, to: prices, timestamp: order.time - 1)
                    if isTogether { try $0.append(0, key: key, to: orders, timestamp: order.time) }
                }
                if !isTogether {
                    try await writer.append(0, key: key, to: orders, timestamp: order.time)
                }
                try await eventually { job.status.handledRecords == 2 * value + 2 }
            }
        }
        try await eventually { try await rig.log.rows(output).count >= sold.count }
        #expect(try await rig.log.rows(output) == sold.sorted())
    }

    @Test(
        "an order waits for the open transaction of its price, and the status says so",
        arguments: [false, true])
    func openPrice(isRekeyed: Bool) async throws {
        let (rig, clock) = (try Rig(.client), SkippingClock())
        let (orders, prices) = (try await rig.topic("orders"), try await rig.topic("prices"))
        let output = try await rig.topic("out")
        let job = pricingJob(rig.name("job"), orders, prices, to: output, rekeysPrices: isRekeyed)
        // Another client, as another process would be.
        let servers = try #require(rig.kafka).settings.servers
        try await rig.log(with: clock).running(job) {
            try await withKafka(servers) { kafka in
                try await eventually { job.status.commits > (isRekeyed ? 1 : 0) }
                try await kafka.transaction(id: rig.name("writer")) { transaction in
                    let topic = KafkaTopic(
                        prices.name, key: prices.keyCodec, value: prices.valueCodec)
                    try await transaction.send(7, key: "tea", to: topic, timestamp: 1)
                    try await kafka.log.append(0, key: "tea", to: orders, timestamp: 2)
                    try await eventually {
                        clock.skip(milliseconds: 1000)
                        return job.status.phase == .waiting || job.status.handledRecords > 0
                    }
                    #expect(job.status.reason?.contains("prices") == true)
                }
            }
            try await eventually { try await !rig.log.rows(output).isEmpty }
        }
        #expect(try await rig.log.rows(output) == [Row("tea", 7, at: 2)])
    }

    @Test(
        "a running job whose input grows stops before it commits a wrong total",
        arguments: [Backend.store, .client])
    func inputGrowsUnderJob(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, output) = (
            try await rig.topic("in", partitions: 2), try await rig.topic("out")
        )
        var job = StreamJob(rig.name("job"))
        job.addUp(input, into: output)
        let rows = (0..<30).map { Row("k\($0)", 1, at: 1) }
        try await rig.log.append(rows, to: input)
        let running = Task { [job] in try await rig.log.run(job) }
        defer { running.cancel() }
        try await eventually { job.status.handledRecords == 30 }
        try await rig.grow(input, to: 3)
        if let settings = rig.kafka?.settings {
            // A new client knows of the new partition at once.
            try await withKafka(settings) { try await $0.log.append(rows, to: input) }
        } else {
            try await rig.log.append(rows, to: input)
        }
        await expect(.partitionsDiffer) { try await running.value }
        #expect(try await rig.log.rows(output) == rows.sorted())
    }
}

@Suite("A job on keys that other programs wrote", .timeLimit(.minutes(5))) struct ForeignInputTests
{
    /// The same topic, with a codec that reads each key in any case and writes it in lower case.
    private func ignoringCase(_ topic: Numbers) -> Numbers {
        let codec = RecordCodec<String>(
            encode: { Array($0.utf8) }, decode: { String(decoding: $0, as: UTF8.self).lowercased() }
        )
        return Numbers(topic.name, key: codec, value: .integer)
    }

    @Test("a table finds, replaces and deletes a key in any encoding", arguments: [false, true])
    func encodings(usesSteps: Bool) async throws {
        let bench = try JobBench()
        let (rig, count) = (bench.rig, usesSteps ? 4 : 1)
        let orders = try await rig.topic("orders", partitions: count)
        let (prices, output) = (
            try await rig.topic("prices", partitions: count), try await rig.topic("out")
        )
        let job = pricingJob(
            "job", ignoringCase(orders), ignoringCase(prices), to: output, rekeysOrders: usesSteps,
            rekeysPrices: usesSteps)
        try await rig.log.append([Row("TEA", 7, at: 10), Row("Tea", 8, at: 20)], to: prices)
        try await rig.log.append(nil, key: "teA", to: raw(prices.name), timestamp: 30)
        let sold = [
            Row("TEA", 7, at: 11), Row("tea", 7, at: 12), Row("TEA", 8, at: 21),
            Row("Tea", -1, at: 31),
        ]
        try await bench.run(job, on: sold, in: orders)
        #expect(try await rig.log.rows(output) == sold.map { Row("tea", $0.value, at: $0.time) })
    }

    @Test("inputs that share a foreign encoding meet in each partition")
    func sameForeignEncoding() async throws {
        let bench = try JobBench()
        let orders = try await bench.rig.topic("orders", partitions: 4)
        let prices = try await bench.rig.topic("prices", partitions: 4)
        let output = try await bench.rig.topic("out")
        let job = pricingJob("job", ignoringCase(orders), ignoringCase(prices), to: output)
        let rows = (0..<60 as Range<Int64>).map { Row("KEY\($0)", $0, at: $0) }
        try await bench.log.append(rows.prefix(30), to: prices)
        try await bench.run(job, on: rows, in: orders)
        let expected = rows.map {
            Row("key\($0.value)", $0.value < 30 ? $0.value : -1, at: $0.time)
        }
        #expect(try await bench.log.rows(output) == expected.sorted())
        #expect(bench.warnings(with: "job.rekey") == [])
    }

    @Test("an input that has all its records in every partition meets a table and a join")
    func broadcast() async throws {
        let bench = try JobBench()
        let orders = try await bench.rig.topic("orders", partitions: 4)
        let prices = try await bench.rig.topic("prices", partitions: 4)
        let output = try await bench.rig.topic("out")
        var job = pricingJob("job", orders, prices, to: output)
        job.join("both", prices, orders, within: .seconds(1), grace: .zero, late: nil) {
            try $3.append($1 + $2, key: $0, to: output)
        }
        let rows = (0..<40 as Range<Int64>).map { Row("k\($0)", $0, at: 1) }
        try await bench.log.append(rows, to: prices)
        let sold = rows.map {
            NewRecord([0, 0, 0, 0, 0, 0, 0, 0], key: RecordBytes($0.key), timestamp: 1)
        }
        for partition in try await #require(bench.rig.store).topic(orders.name).partitions {
            try await partition.append(sold)
        }
        try await bench.log.run(job, until: .end)
        #expect(try await bench.log.rows(output).filter { $0.value >= 0 } == (rows + rows).sorted())
    }

    @Test("a record that was put into every partition gives only a warning")
    func strayRecord() async throws {
        let bench = try JobBench()
        let orders = try await bench.rig.topic("orders", partitions: 4)
        let prices = try await bench.rig.topic("prices", partitions: 4)
        let output = try await bench.rig.topic("out")
        let job = pricingJob("job", orders, prices, to: output)
        let rows = (0..<40 as Range<Int64>).map { Row("k\($0)", $0, at: $0) }
        try await bench.log.append(rows, to: prices)
        try await bench.run(job, on: rows, in: orders)
        #expect(bench.warnings(with: "job.rekey") == [])
        let ticks = (100..<110 as Range<Int64>).map {
            NewRecord([0, 0, 0, 0, 0, 0, 0, 0], key: "tick", timestamp: $0)
        }
        for partition in try await #require(bench.rig.store).topic(orders.name).partitions {
            try await partition.append(ticks)
        }
        try await bench.log.run(job, until: .end)
        let found = try await bench.log.rows(output)
        #expect(found.filter { $0.key != "tick" } == rows.sorted())
        #expect(found.count == 80)
        #expect(bench.warnings(with: "\"tick\"").count == 1)
    }
}
