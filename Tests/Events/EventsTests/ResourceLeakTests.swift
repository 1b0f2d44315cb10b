import ApusEventsNode
import ApusEventsSQL
import ApusTestSupport
import Testing

/// Each test has a process of its own, where no other test starts threads.
@Suite("Calls leave no thread, descriptor or object behind") struct ResourceLeakTests {
    @Test("those of a store and its log") func store() async {
        await #expect(processExitsWith: .success) {
            try await ProcessResources.check("store") { try await useStore($0) }
        }
    }

    @Test("those of a node and its log") func node() async {
        await #expect(processExitsWith: .success) {
            try await ProcessResources.check("node") { try await useNode($0) }
        }
    }

    @Test("those of a client and its log") func client() async {
        await #expect(processExitsWith: .success) {
            try await ProcessResources.check("client") { _ in try await useClients() }
        }
    }
}

// MARK: EventLog

private let input = numbers("numbers")
private let output = numbers("results")

private func useLog(_ log: EventLog) async throws {
    for topic in [input, output] { try await log.ensure(topic, keeping: .forever) }
    try await log.append(1, key: "k", to: input)
    try await LeakProbe.check("append") { probe in
        try await log.append {
            try $0.append(1, key: "k", to: output)
            try await probe.hold()
        }
    }
    try await LeakProbe.check("transaction") { probe in
        try await log.transaction {
            try $0.append(1, key: "k", to: output)
            try await probe.hold()
        }
    }
    try await LeakProbe.check("read") { probe in
        try await log.read(input, until: probe.stop) { for try await _ in $0 { try probe.reach() } }
    }
    try await LeakProbe.check("consume") { probe in
        try await log.consume(input, as: probe.name, until: probe.stop) {
            for try await _ in $0 { try probe.reach() }
        }
        try await log.reset(probe.name, in: input, to: .earliest)
        _ = try await log.lag(of: probe.name, in: input)
    }
    try await LeakProbe.check("process") { probe in
        try await log.process(input, as: probe.name, concurrency: 2, until: probe.stop) { _ in
            try await probe.hold()
        }
    }
    try await LeakProbe.check("transform") { probe in
        try await log.transform(input, as: probe.name, until: probe.stop) { _, results in
            try results.append(1, key: "k", to: output)
            try probe.reach()
        }
    }
    try await LeakProbe.check("table", [.isCancelled]) { probe in
        let table = try await log.table(input)
        try probe.reach()
        try await table.follow()
    }
    try await LeakProbe.check("run") { try await useJob($0, on: log) }
    try await useSQL(log)
    for name in try await log.topics() where name == output.name { try await log.deleteTopic(name) }
}

private func useJob(_ probe: LeakProbe, on log: EventLog) async throws {
    var job = StreamJob(probe.name)
    let state = job.state("last", key: input.keyCodec, value: input.valueCodec)
    let timers = job.timers("timers", key: input.keyCodec) { _, _ in try probe.reach() }
    let windows = job.windows(
        "sums", .tumbling(.seconds(1)), grace: .zero, late: nil, key: input.keyCodec,
        value: input.valueCodec, combine: +
    ) { _, _ in try probe.reach() }
    let moved = job.rekey("moved", input)
    job.join("pairs", moved, output, within: .seconds(1), grace: .zero, late: nil) { _, _, _, _ in
        try probe.reach()
    }
    job.on(moved) { key, value, context in
        try context.set(value, for: key, in: state)
        try context.setTimer(at: context.timestamp + 1, for: key, in: timers)
        try context.add(value, for: key, to: windows)
        try probe.reach()
    }
    try await log.run(job, until: probe.stop)
    try await log.view(of: state, in: job).close()
    // This view is dropped without being closed.
    #expect(try await log.view(of: state, in: job).value(for: "k") == 1)
    try await log.reset(job)
}

private func useSQL(_ log: EventLog) async throws {
    try await log.execute(
        sql: """
            CREATE STREAM clicks (n INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON', PARTITIONS=1);
            INSERT INTO clicks (n) VALUES (1);
            """)
    try await log.run(sql: "CREATE STREAM copies AS SELECT n FROM clicks;", until: .end)
    _ = try await log.query("SELECT n FROM copies")
    await #expect(throws: (any Error).self) { try await log.query("SELECT n FROM missing") }
}

// MARK: LogStore

private func useStore(_ owner: LeakProbe) async throws {
    let site = Site()
    let archive = ArchiveSettings(DirectoryObjectStore(site.root + "/archive"))
    var options = LogStore.Options()
    options.onMessage = { _, _ in withExtendedLifetime(owner) {} }
    // This store is dropped without being closed.
    _ = try await LogStore.inMemory(options: options).createTopic("t")
    options.archive = archive
    let store = try await LogStore.open(site.data, options: options)
    await #expect(throws: LogStoreError.self) {
        try await LogStore.open(site.data, options: options)
    }
    try await useLog(store.log)
    let topic = try await store.openTopic("t")
    try await LeakProbe.check("store.transaction") { probe in
        try await store.transaction { transaction in
            try transaction.append([NewRecord("a")], to: topic)
            try await probe.hold()
        }
    }
    try await LeakProbe.check("follow", [.fails, .isCancelled]) { probe in
        for try await _ in topic.follow(try store.cursor(named: probe.name)) { try probe.reach() }
    }
    try await topic.addPartitions(upTo: 2, movingKeys: true)
    _ = try await store.metrics()
    _ = try await store.backup(to: site.root + "/backup")
    try await store.archiveNow()
    _ = try await store.verifyArchive()
    _ = try await store.skipLostRecords()
    try await store.takeOverArchive()
    try await store.discardReplacedArchives()
    try await store.deleteTopic("t")
    try await store.runHousekeeping()
    try await store.close()
    _ = try await LogStore.restorePoints(in: archive)
    _ = try await LogStore.restore(from: archive, to: site.root + "/restored")
    await #expect(throws: LogStoreError.self) {
        try await LogStore.restore(from: archive, to: site.data)
    }
    try await LogStore.detach(site.data)
    withExtendedLifetime(site) {}
}

// MARK: Node

private func useNode(_ owner: LeakProbe) async throws {
    var options = Site.options
    options.onMessage = { _, _ in withExtendedLifetime(owner) {} }
    let node = try await Node.temporary(Site.settings, options: options)
    await #expect(throws: (any Error).self) {
        try await Node.temporary(
            ["listeners": "PLAINTEXT://\(node.bootstrapServers)"], options: options)
    }
    try await useLog(node.log)
    try await node.createTopic("t")
    let partition = try await node.partition(0, of: "t")
    try await partition.append("a")
    try await LeakProbe.check("follow", [.fails, .isCancelled]) { probe in
        for try await _ in partition.follow(from: .earliest) { try probe.reach() }
    }
    _ = try await node.metrics()
    await node.stop()
    // This node is dropped without being stopped.
    try await Node.temporary(Site.settings, options: options).log.ensure(input, keeping: .forever)
}

// MARK: Kafka

private struct ProbeInterceptor: ProducerInterceptor {
    let probe: LeakProbe
}

private func useClients() async throws {
    let shares = ["share.coordinator.state.topic.num.partitions": "1"]
    let node = try await Node.temporary(Site.settings.merging(shares) { $1 }, options: Site.options)
    // The client and each of its producers hold the probe.
    @Sendable func settings(_ probe: LeakProbe) -> KafkaSettings {
        var settings = KafkaSettings(node.bootstrapServers)
        settings.producer.interceptors = [ProbeInterceptor(probe: probe)]
        settings.consumer.start = .earliest
        return settings
    }
    try await LeakProbe.check("withKafka") { probe in
        try await withKafka(settings(probe)) { kafka in
            try await kafka.enqueue(nil, to: KafkaTopic("t"))
            try await probe.hold()
        }
    }
    try await LeakProbe.check("kafka.run", [.isCancelled]) { probe in
        let kafka = try Kafka(settings(probe))
        try await kafka.send(nil, to: KafkaTopic("t"))
        try probe.reach()
        try await kafka.run()
    }
    try await LeakProbe.check("kafka", [.returns]) { probe in
        try await withKafka(settings(probe)) { kafka in
            try await useLog(kafka.log)
            try await useClient(kafka)
        }
    }
    await node.stop()
}

private func useClient(_ kafka: Kafka) async throws {
    let topic = KafkaTopic(input.name)
    @Sendable func hooks(_ probe: LeakProbe) -> ConsumerHooks {
        ConsumerHooks(dataLost: { _ in withExtendedLifetime(probe) {} })
    }
    try await LeakProbe.check("kafka.enqueue", [.returns]) { probe in
        try await kafka.prepareToSend(to: "t")
        try await kafka.enqueue(nil, to: KafkaTopic("t")) { _ in withExtendedLifetime(probe) {} }
        try await kafka.flush()
    }
    try await LeakProbe.check("kafka.transaction") { probe in
        try await kafka.transaction(id: probe.name) { transaction in
            try await transaction.enqueue(nil, to: KafkaTopic("t"))
            try await probe.hold()
        }
    }
    try await LeakProbe.check("kafka.read") { probe in
        try await kafka.read(topic, until: probe.end, hooks: hooks(probe)) {
            for try await _ in $0 { try probe.reach() }
        }
    }
    try await LeakProbe.check("kafka.consume") { probe in
        try await kafka.consume(topic, group: probe.name, until: probe.end, hooks: hooks(probe)) {
            for try await _ in $0 { try probe.reach() }
        }
    }
    try await LeakProbe.check("kafka.transform") { probe in
        try await kafka.transform(
            topic, group: probe.name, transactionalID: probe.name, until: probe.end,
            hooks: hooks(probe)
        ) { _, _ in try probe.reach() }
    }
    try await LeakProbe.check("kafka.process", [.fails, .isCancelled]) { probe in
        try await kafka.process(topic, group: probe.name) { _ in try probe.reach() }
    }
    try await LeakProbe.check("kafka.work", [.isCancelled]) { probe in
        try await kafka.admin.alterSettings(
            ofGroup: probe.name, ["share.auto.offset.reset": "earliest"])
        try await kafka.work(on: topic, shareGroup: probe.name) { _ in try probe.reach() }
    }
    _ = try await kafka.admin.describeCluster()
    _ = try await kafka.admin.listGroups()
    await #expect(throws: KafkaError.self) { try await kafka.admin.createTopic("t") }
    #expect(!kafka.metrics.all.contains { $0.name == "assigned-partitions" })
}
