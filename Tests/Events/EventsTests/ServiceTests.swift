import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

/// Slow handlers, shutdown and security.
extension SiteTests {
    @Test("a slow consumer keeps its partitions, and gets through a backlog")
    func slowConsumer() async throws {
        let node = try await Node.temporary(Site.settings)
        var settings = KafkaSettings(node.bootstrapServers)
        (settings.consumer.maxPollInterval, settings.consumer.heartbeatInterval) = (
            .seconds(2), .milliseconds(100)
        )
        settings.consumer.groupProtocol = .classic
        settings.consumer.commitInterval = .milliseconds(100)
        try await withKafka(settings) { kafka in
            let topic = numbers("a")
            try await kafka.log.ensure(topic, keeping: .forever)
            try await kafka.log.append(values: 0..<60, to: topic)
            var (offsets, members) = ([Int64](), [String]())
            try await kafka.log.consume(topic, as: "c", until: .end) { events in
                for try await event in events {
                    // A consumer that has lost its partition reads records again, maybe for ever.
                    try #require(event.offset == Int64(offsets.count))
                    offsets.append(event.offset)
                    if event.offset == 0 || event.offset == 59 {
                        members += try await kafka.admin.describeGroup("c").members.map(\.id)
                    }
                    try await Task.sleep(for: .milliseconds(50))
                }
            }
            #expect(offsets == Array(0..<60))
            // One that had left the group would be back under a new id, or not at all.
            #expect(members.count == 2 && members.first == members.last)
        }
        await node.stop()
    }

    @Test("windows close whose timers are spread over more pages than a transaction holds")
    func manyTimerPages() async throws {
        let store = try LogStore.inMemory()
        let rig = Rig(log: store.log)
        // Less than the usual 16 MiB, so that fewer keys reach it.
        var settings = TopicSettings.compacted
        settings.maximumBatchBytes = 5 << 20
        try await store.createTopic("job-state", settings: settings)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = StreamJob("job")
        let sums = job.windows(
            "w", .hopping(.seconds(8), every: .seconds(1)), grace: .zero, late: nil,
            key: input.keyCodec, value: input.valueCodec, combine: +
        ) { try $1.append($0.value, key: "k", to: output) }
        let padding = String(repeating: "x", count: 4096)
        job.on(input) { try $2.add($1, for: $0 + padding, to: sums) }
        for rows in [(0..<220).map { Row("k\($0)", 1, at: 8000) }, [Row("last", 1, at: 9000)]] {
            try await rig.log.append(rows, to: input)
            try await rig.log.run(job, until: .end)
        }
        #expect(try await rig.log.rows(output).count == 220)
    }

    @Test("whatever runs on a log throws `closed` when its backend ends", arguments: [true, false])
    func closing(isStore: Bool) async throws {
        let store = isStore ? try LogStore.inMemory() : nil
        let node = isStore ? nil : try await Node.temporary(Site.settings)
        let log = try #require(store?.log ?? node?.log)
        let counting = try await Counting(log, "job")
        let (input, seen) = (counting.input, Watched<Set<String>>([]))
        let table = try await log.table(input)
        let tasks: [Task<Void, any Error>] = [
            Task { try await log.run(counting.job) }, Task { try await table.follow() },
            Task {
                try await log.process(input, as: "p") { _ in seen.update { _ = $0.insert("p") } }
            },
        ]
        try await counting.feed(0..<1)
        try await counting.wait(for: 1)
        try await eventually { !seen.value.isEmpty && !table.all.isEmpty }
        try await store?.close()
        await node?.stop()
        for task in tasks { await expect(.closed) { try await task.value } }
    }

    @Test("a job that is cancelled leaves no transaction open")
    func cancelledJob() async throws {
        let node = try await Node.temporary(Site.settings)
        let counting = try await Counting(node.log, "job")
        let rounds = Int64(PosixProcess.variable("APUS_EVENT_SHAPES") == nil ? 20 : 150)
        var isWhole = true
        for round in 0..<rounds where isWhole {
            try await counting.feed(round..<round + 1)
            let handled = Watched(false)
            var job = counting.job
            job.on(counting.input) { _, _, _ in handled.update { $0 = true } }
            let running = Task { [job] in try await node.log.run(job) }
            try await handled.wait { $0 ? () : nil }
            // Somewhere in the commit.
            try await Task.sleep(for: .microseconds(round * 7919 % 20_000))
            running.cancel()
            await #expect(throws: CancellationError.self) { try await running.value }
            let open = try await withKafka(node.bootstrapServers) {
                try await Admin($0.cluster).listTransactions(in: ["Ongoing"]).transactions
            }
            isWhole = open.isEmpty
            #expect(isWhole, "round \(round)")
        }
        try await node.log.run(counting.job, until: .end)
        if isWhole { try await counting.check(upTo: rounds) }
        await node.stop()
    }

    @Test("a node's log uses TLS and a login, and says so if it lacks them")
    func secured() async throws {
        let files = inRepository("Tests/Certificates")
        let own = [
            "listeners": "SASL_SSL://127.0.0.1:0", "sasl.enabled.mechanisms": "PLAIN",
            "ssl.keystore.location": files + "/server.pem",
            "sasl.jaas.config": "PlainLoginModule required user_shop=\"right\";",
        ]
        for password in [nil, "wrong", "right"] {
            var options = Site.options
            let warnings = Watched<[String]>([])
            options.onMessage = { _, line in
                if line.hasPrefix("log: ") { warnings.update { $0.append(line) } }
            }
            if let password {
                options.client.security = KafkaSecurity(
                    tls: .init(authorityFile: files + "/ca.pem"),
                    login: .plain("shop", password: password))
            }
            let node = try await Node.temporary(Site.settings.merging(own) { $1 }, options: options)
            if password == "right" {
                let counting = try await Counting(node.log, "job")
                try await counting.feed(0..<20)
                try await node.log.run(counting.job, until: .end)
                try await counting.check(upTo: 20)
            } else {
                let error = await expect(.denied) { _ = try await Counting(node.log, "job") }
                #expect(error?.message.contains("uses SASL_SSL") == (password == nil))
                try await eventually { password == nil || !warnings.value.isEmpty }
            }
            await node.stop()
        }
    }
}
