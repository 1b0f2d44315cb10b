import ApusEventsNode
import ApusLogShapes
import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import Testing

@Suite("A log goes on after whatever happens to its backend", .timeLimit(.minutes(5)))
struct SiteTests {
    /// `APUS_EVENT_SHAPES` asks for more shapes, and for the large state on every backend.
    private static let wanted = PosixProcess.variable("APUS_EVENT_SHAPES").flatMap { UInt64($0) }
    private static let seeds = 1...max(wanted ?? 2, 1)

    private struct Silence: LogSink {
        let minimum = LogLevel.error
        func write(_ level: LogLevel, _ line: String) {}
    }

    /// A node aborts a shape's open transactions soon after it has coordinators. That must not happen between two reads.
    private func aborted(_ models: [PartitionModel], in log: EventLog) async throws
        -> [PartitionModel]
    {
        var settled = models
        for (place, model) in models.enumerated() where model.openTransaction != nil {
            try await log.transform(raw(LogShape.topic), as: "first", until: .end) { _, _ in }
            try await eventually {
                try await log.backend.offsets(of: LogShape.topic, at: .latest)[model.index]
                    > model.end
            }
            settled[place].openTransaction = nil
        }
        return settled
    }

    @Test(
        "every way of reading finds every shape of log as a plain model has it",
        arguments: Backend.allCases, seeds)
    func shapes(backend: Backend, seed: UInt64) async throws {
        let (shape, site) = (try LogShape(seed: seed), Site())
        try shape.write(to: site.data, world: .posix(log: Silence()))
        let topic = raw(LogShape.topic)
        func sorted(_ records: [LogRecord]) -> [LogRecord] {
            records.sorted { ($0.partition, $0.offset) < ($1.partition, $1.offset) }
        }
        func all(_ events: EventReader<String, RecordBytes?>) async throws -> [LogRecord] {
            sorted(try await events.reduce(into: []) { $0.append($1.raw) })
        }
        try await site.open(backend) { rig in
            let log = rig.log
            var models = shape.partitions.map(\.model)
            if backend != .store { models = try await aborted(models, in: log) }
            let expected = models.flatMap { $0.records() }
            #expect(try await log.read(topic, until: .end, all) == expected)
            #expect(
                try await log.read(topic, from: .time(LogShape.timestamp(of: 5)), until: .end, all)
                    == expected.filter { $0.offset >= 5 })
            #expect(try await log.consume(topic, as: "c", until: .end, all) == expected)
            #expect(try await log.consume(topic, as: "c", until: .end, all) == [])
            let seen = Watched<[LogRecord]>([])
            try await log.process(topic, as: "p", concurrency: 4, until: .end) { event in
                seen.update { $0.append(event.raw) }
            }
            #expect(sorted(seen.value) == expected)
            var transformed: [LogRecord] = []
            try await log.transform(topic, as: "t", until: .end) { batch, _ in
                transformed += batch.map(\.raw)
            }
            #expect(sorted(transformed) == expected)
            var job = StreamJob("j")
            let handled = Watched<[LogRecord]>([])
            _ = job.table(topic)
            job.on(topic) { _, _, context in
                handled.update { [record = context.record] in $0.append(record) }
            }
            for _ in 0..<2 { try await log.run(job, until: .end) }
            #expect(sorted(handled.value) == expected)
            for name in ["c", "p", "t", "j"] {
                try await eventually { try await log.lag(of: name, in: topic) == 0 }
            }
            // A key of a shape can be in several partitions, and then any of them may win.
            let table = try await log.table(topic)
            for key in LogShape.keys {
                let newest = models.compactMap {
                    $0.records().last { $0.key?.string == key }
                }
                let found: RecordBytes? = table[key] ?? nil
                #expect(newest.isEmpty ? found == nil : newest.contains { $0.value == found })
            }
        }
    }

    @Test(
        "a store becomes a node, and its consumers and state go on",
        arguments: [Backend.client, .node])
    func wayUp(backend: Backend) async throws {
        let site = Site()
        for (stage, backend) in zip(Int64(0)..., [.store, .store, backend, backend]) {
            try await site.open(backend) { rig in
                let counting = try await Counting(rig.log, "job")
                let range = 20 * stage..<20 * stage + 20
                try await counting.feed(range)
                try await rig.log.run(counting.job, until: .end)
                try await counting.check(upTo: range.upperBound)
                #expect(try await rig.log.rest(of: counting.input, as: "c") == Array(range))
            }
        }
    }

    @Test("a store becomes the first of three nodes, and the third goes on with its job")
    func threeNodes() async throws {
        let site = Site()
        try await site.open(.store) { rig in
            let counting = try await Counting(rig.log, "job")
            try await counting.feed(0..<20)
            try await rig.log.run(counting.job, until: .end)
        }
        let ports = try (0..<3).map { _ in try LoopbackPort.free() }
        var nodes: [Node] = []
        for (index, port) in ports.enumerated() {
            let own = [
                "node.id": "\(index + 1)",
                "log.dirs": index == 0 ? site.data : "\(site.data)-\(index)",
                "listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(port)",
                "controller.listener.names": "CONTROLLER",
                "controller.quorum.bootstrap.servers": "127.0.0.1:\(ports[0])",
            ]
            nodes.append(
                try await Node.start(Site.settings.merging(own) { $1 }, options: Site.options))
            guard index == 0 else { continue }
            // Its topics are created on one broker.
            let later = try await Counting(nodes[0].log, "later")
            try await later.log.run(later.job, until: .end)
        }
        try await withKafka(nodes[0].bootstrapServers) { kafka in
            for name in ["job-state", "later-state"] {
                try await eventually {
                    try await kafka.admin.describeTopic(name).partitions.allSatisfy {
                        $0.inSyncReplicas.count == 3
                    }
                }
            }
            // The state leaves the node that was the store.
            let moves = (0..<2).map {
                (
                    TopicPartition(topic: "job-state", partition: PartitionIndex(Int32($0))),
                    [BrokerID(2), BrokerID(3)] as [BrokerID]?
                )
            }
            let admin = Admin(kafka.cluster)
            #expect(try await admin.reassign(Dictionary(moves) { $1 }).isEmpty)
            try await eventually { try await admin.reassignments().isEmpty }
        }
        let counting = try await Counting(nodes[2].log, "job")
        try await counting.feed(20..<40)
        try await counting.log.run(counting.job, until: .end)
        try await counting.check(upTo: 40)
        for node in nodes.reversed() { await node.stop() }
    }

    @Test(
        "a topic takes its model's retention only if that is set, so a default still counts from arrival",
        arguments: [[:], ["retention.ms": "604800000", "retention.start.timestamp": "5"]])
    func modelRetention(given: [String: String]) async throws {
        let node = try await Node.temporary(Site.settings)
        try await withKafka(node.bootstrapServers) { kafka in
            try await kafka.admin.createTopic("source", settings: given)
            var request = TopicRequest("result", partitions: 1)
            request.model = "source"
            try await kafka.log.backend.ensure(request)
            let found = try await kafka.admin.givenSettings(ofTopic: "result")
            for name in ["retention.ms", "retention.start.timestamp"] {
                #expect(found[name] == given[name])
            }
        }
        await node.stop()
    }

    @Test("a job whose commit fails does that round again")
    func failedCommit() async throws {
        let node = try await Node.temporary(Site.settings)
        let kafka = try Kafka(KafkaSettings(node.bootstrapServers))
        let reported = Task { [events = kafka.events] in
            await events.first { $0.kind == .transactionAborted }
        }
        var log = kafka.log
        log.instance = "one"
        let counting = try await Counting(log, "job")
        let running = Task { try await counting.log.run(counting.job) }
        try await counting.feed(0..<20)
        try await counting.wait(for: 20)
        // Takes the job's transactional id, as the timeout of a transaction does.
        try await withKafka(node.bootstrapServers) {
            try await $0.transaction(id: "job-one-0") { _ in }
        }
        try await counting.feed(20..<40)
        try await counting.wait(for: 40)
        running.cancel()
        await #expect(throws: CancellationError.self) { try await running.value }
        try await counting.check(upTo: 40)
        try await kafka.close()
        #expect(await reported.value != nil)
        await node.stop()
    }

    @Test(
        "windows that are larger than the cache and than a round all close",
        arguments: wanted == nil ? [.store] : Backend.allCases)
    func largeState(backend: Backend) async throws {
        try await Site().open(backend) { rig in
            let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
            let padding = RecordBytes(String(repeating: "x", count: 50_000))
            var job = StreamJob("job")
            let windows: JobWindows<String, RecordBytes> = job.windows(
                "w", .tumbling(.seconds(1)), grace: .zero, late: nil, key: .utf8,
                value: .recordBytes,
                combine: { old, new in
                    RecordBytes(String(repeating: "x", count: old.count + new.count))
                }
            ) { window, context in
                try context.append(Int64(window.value.count), key: window.key, to: output)
            }
            job.on(input) { key, _, context in try context.add(padding, for: key, to: windows) }
            let keys = (0..<360).map { "k\($0)" }
            try await rig.log.append(
                (keys + keys).map { Row($0, 0, at: 0) } + [Row("last", 0, at: 1000)], to: input)
            try await rig.log.run(job, until: .end)
            #expect(
                try await rig.log.rows(output) == keys.map { Row($0, 100_000, at: 999) }.sorted())
        }
    }

    @Test("a restart reads only the state that is new, and all of it if the topic is another")
    func localCopy() async throws {
        let site = Site()
        func copied() throws -> Int64 {
            let store = try LogStore.open(site.root + "/state/job")
            defer { try? store.close() }
            return try store.topics().flatMap(\.partitions).reduce(0) { try $0 + $1.endOffset }
        }
        try await site.open(.client) { rig in
            var counting = try await Counting(rig.log, "job")
            for range in [0..<20, 20..<40] as [Range<Int64>] {
                try await counting.feed(range)
                try await rig.log.run(counting.job, until: .end)
            }
            let before = try copied()
            try await rig.log.run(counting.job, until: .end)
            #expect(try copied() == before + 2, "one checkpoint for each partition")
            // Another instance works meanwhile.
            var other = rig.log
            other.stateDirectory = nil
            try await counting.feed(40..<60)
            try await other.run(counting.job, until: .end)
            try await counting.feed(60..<80)
            try await rig.log.run(counting.job, until: .end)
            try await counting.check(upTo: 80)
            for topic in [counting.input, counting.output, numbers("job-state")] {
                try await rig.delete(topic)
            }
            counting = try await Counting(rig.log, "job")
            try await counting.feed(0..<20)
            try await rig.log.run(counting.job, until: .end)
            try await counting.check(upTo: 20)
        }
    }

    @Test(
        "records that retention has taken are an error until the consumer is moved",
        arguments: Backend.allCases)
    func retention(backend: Backend) async throws {
        let (site, topic) = (Site(), numbers("a"))
        try await site.open(backend) { rig in
            try await rig.log.ensure(topic, keeping: .forever)
            try await rig.log.append(values: 0..<2, to: topic)
            _ = try await rig.log.rest(of: topic, as: "c")
            try await rig.log.transform(topic, as: "t", until: .end) { _, _ in }
            try await rig.log.append(values: 2..<6, to: topic)
        }
        try await site.open(.store) {
            try await $0.store?.topic("a").partition(0).deleteRecords(before: 4)
        }
        try await site.open(backend) { rig in
            await expect(.offsetOutOfRange) { _ = try await rig.log.rest(of: topic, as: "c") }
            await expect(.offsetOutOfRange) {
                try await rig.log.transform(topic, as: "t", until: .end) { _, _ in }
            }
            try await rig.log.reset("c", in: topic, to: .earliest)
            #expect(try await rig.log.rest(of: topic, as: "c") == [4, 5])
        }
    }

    @Test("state that has been compacted is whole", arguments: Backend.allCases)
    func compaction(backend: Backend) async throws {
        let site = Site()
        try await site.open(.store) { rig in
            let (store, counting) = (try #require(rig.store), try await Counting(rig.log, "job"))
            var settings = TopicSettings.compacted
            (settings.segmentBytes, settings.compaction.dirtyRatio) = (1024, 0)
            let state = try await store.createTopic("job-state", partitions: 2, settings: settings)
            for start in stride(from: 0 as Int64, to: 200, by: 10) {
                try await counting.feed(start..<start + 10)
                try await rig.log.run(counting.job, until: .end)
            }
            let before = try await state.records().reduce(0) { count, _ in count + 1 }
            try await store.runHousekeeping()
            #expect(try await state.records().reduce(0) { count, _ in count + 1 } < before / 2)
        }
        try await site.open(backend) { rig in
            let counting = try await Counting(rig.log, "job")
            try await counting.feed(200..<220)
            try await rig.log.run(counting.job, until: .end)
            try await counting.check(upTo: 220)
        }
    }

    @Test("a full disk stops a job with a clear error, and loses nothing", arguments: 0..<4)
    func fullDisk(writes: Int) async throws {
        let disk = FillingDisk(clock: PosixClock())
        let world = World(
            clock: PosixClock(), random: PosixRandom(), files: FaultyFileSystem(disk),
            background: BackgroundThreads(),
            log: Silence())
        let store = try LogStore.open("/store", world: world, reserveBytes: 64 << 10)
        let counting = try await Counting(store.log, "job")
        try await counting.feed(0..<20)
        try await store.log.run(counting.job, until: .end)
        try await counting.feed(20..<40)
        disk.fill(afterWrites: writes)
        await expect(.storageFull) { try await store.log.run(counting.job, until: .end) }
        disk.makeRoom()
        try await store.log.run(counting.job, until: .end)
        try await counting.check(upTo: 40)
    }

    @Test("a job and its appends go on while each other node stops and starts")
    func movingLeaders() async throws {
        let cluster = try await TemporaryCluster.start(
            settings: Site.settings, options: Site.options)
        let log = cluster.nodes[0].log
        let counting = try await Counting(log, "job")
        let running = Task { try await log.run(counting.job) }
        try await counting.feed(0..<20)
        try await counting.wait(for: 20)
        for index in 1...2 as ClosedRange<Int64> {
            async let restarted = cluster.restart(cluster.nodes[Int(index)])
            for value in 20 * index..<20 * index + 20 { try await counting.feed(value..<value + 1) }
            _ = try await restarted
            try await counting.wait(for: 20 * index + 20)
        }
        running.cancel()
        await #expect(throws: CancellationError.self) { try await running.value }
        try await counting.check(upTo: 60)
        await cluster.stop()
    }

    @Test("a store and a node give their metrics as values, and their logs end with them")
    func metrics() async throws {
        let (store, node) = (try LogStore.inMemory(), try await Node.temporary(Site.settings))
        let (topic, logs) = (numbers("a"), [store.log, node.log])
        for log in logs {
            try await log.ensure(topic, keeping: .forever)
            try await log.append(values: 0..<2, to: topic)
            _ = try await log.rest(of: topic, as: "c")
            try await log.append(values: 2..<5, to: topic)
        }
        let (ofStore, ofNode) = (try await store.metrics(), try await node.metrics())
        let labels = ["topic": "a", "partition": "0"]
        for metrics in [ofStore, ofNode] {
            #expect(metrics.contains(LogMetric("partition-end-offset", 5, labels: labels)))
            #expect(
                metrics.contains {
                    $0.name == "partition-bytes" && $0.labels == labels && $0.value > 0
                })
        }
        #expect(ofStore.first { $0.labels["cursor"] == "c" }?.value == 3)
        #expect(ofNode.contains(LogMetric("under-replicated-partitions", 0)))
        try await store.close()
        await node.stop()
        for log in logs { await expect(.closed) { try await log.append(1, to: topic) } }
    }

    @Test("a client that was created first sends what is waiting when its run is cancelled")
    func createdFirst() async throws {
        let node = try await Node.temporary(Site.settings)
        var settings = KafkaSettings(node.bootstrapServers)
        settings.producer.linger = .seconds(60)
        let (kafka, topic) = (try Kafka(settings), numbers("a"))
        try await kafka.log.ensure(topic, keeping: .forever)
        let running = Task { try await kafka.run() }
        try await kafka.enqueue(
            7, key: "k", to: KafkaTopic("a", key: topic.keyCodec, value: topic.valueCodec))
        running.cancel()
        try await running.value
        #expect(try await node.log.rows(topic).map(\.value) == [7])
        await expect(.closed) { try await kafka.log.append(1, to: topic) }
        await node.stop()
    }
}
