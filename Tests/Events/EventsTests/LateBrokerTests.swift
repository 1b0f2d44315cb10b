import ApusEventsNode
import ApusTestSupport
import Testing

@Suite("A program may start before its broker") struct LateBrokerTests {
    /// All but `process` and `work` end by themselves on a broker that has the topic `t`.
    enum Call: CaseIterable {
        case send, transaction, read, consume, process, work, transform
        case ensure, append, logTransaction, logConsume, job

        func make(_ kafka: Kafka) async throws {
            let (topic, events, name) = (KafkaTopic("t"), numbers("t"), "\(self)")
            switch self {
            case .send: try await kafka.send(nil, to: KafkaTopic("sent"))
            case .transaction: try await kafka.transaction(id: name) { _ in }
            case .read: try await kafka.read(topic, until: .end) { for try await _ in $0 {} }
            case .consume:
                try await kafka.consume(topic, group: name, until: .end) {
                    for try await _ in $0 {}
                }
            case .process: try await kafka.process(topic, group: name, deadLetters: "dlt") { _ in }
            case .work: try await kafka.work(on: topic, shareGroup: name) { _ in }
            case .transform:
                try await kafka.transform(topic, group: name, transactionalID: name, until: .end) {
                    _, _ in
                }
            case .ensure: try await kafka.log.ensure(events, keeping: .forever)
            case .append: try await kafka.log.append(1, key: "k", to: events)
            case .logTransaction:
                try await kafka.log.transaction { try $0.append(1, key: "k", to: events) }
            case .logConsume: _ = try await kafka.log.rest(of: events, as: name)
            case .job:
                var job = StreamJob(name)
                job.on(events) { _, _, _ in }
                try await kafka.log.run(job, until: .end)
            }
        }
    }

    private let address: String

    init() throws { address = "127.0.0.1:\(try LoopbackPort.free())" }

    private func settings(timeout: Duration = .seconds(HangDeadline.seconds)) -> KafkaSettings {
        var settings = KafkaSettings(address)
        settings.operationTimeout = timeout
        settings.producer.maxBlock = timeout
        settings.maximumRetryBackoff = .milliseconds(20)
        return settings
    }

    /// Returns when the call has failed to connect three times, or has ended.
    private func start(_ call: Call) async throws -> Task<Void, any Error> {
        let kafka = try Kafka(settings())
        let failures = kafka.events.filter { $0.kind == .connectionFailed }
        let task = Task { try await kafka.run { try await call.make($0) } }
        for await _ in failures.prefix(3) {}
        return task
    }

    @Test("producers, consumers and jobs go on when the broker has started")
    func goesOn() async throws {
        let site = Site()
        try await site.open(.store) {
            try await $0.log.ensure(numbers("t"), keeping: .forever)
            try await $0.log.append(values: [1], to: numbers("t"))
        }
        var calls: [(Call, Task<Void, any Error>)] = []
        for call in Call.allCases where call != .process && call != .work {
            calls.append((call, try await start(call)))
        }
        let own = ["log.dirs": site.data, "listeners": "PLAINTEXT://\(address)"]
        let node = try await Node.start(Site.settings.merging(own) { $1 }, options: Site.options)
        for (call, task) in calls {
            await #expect(throws: Never.self, "\(call)") { try await task.value }
        }
        await node.stop()
        withExtendedLifetime(site) {}
    }

    @Test("a cancellation ends the wait", arguments: Call.allCases)
    func cancelled(call: Call) async throws { try await start(call).stopRun() }

    @Test("after its timeout a call says that no broker is reachable", arguments: Call.allCases)
    func timesOut(call: Call) async throws {
        let error = await #expect(throws: (any Error).self) {
            try await withKafka(settings(timeout: .milliseconds(300))) { try await call.make($0) }
        }
        let cause = ((error as? EventLogError)?.cause ?? error) as? KafkaError
        #expect(cause?.kind == .unreachable && cause?.isOutcomeUnknown == false)
        #expect(cause?.message.hasSuffix("is the broker running, and is this its address?") == true)
    }

    @Test("a certificate that is refused is not waited for")
    func certificate() async throws {
        let own = [
            "listeners": "SSL://127.0.0.1:0",
            "ssl.keystore.location": inRepository("Tests/Certificates/server.pem"),
        ]
        let node = try await Node.temporary(
            Site.settings.merging(own) { $1 }, options: Site.options)
        var settings = settings()
        settings.servers = node.bootstrapServers
        settings.security = KafkaSecurity(tls: .init())
        let attempts = try await failedAttempts(settings) { try await Call.send.make($0) }
        #expect(attempts == 1)
        await node.stop()
    }

    @Test("administration fails after one attempt")
    func administration() async throws {
        let attempts = try await failedAttempts(settings()) { _ = try await $0.admin.listTopics() }
        #expect(attempts == 1)
        try await withKafka(settings()) { kafka in
            var job = StreamJob("job")
            job.on(numbers("t")) { _, _, _ in }
            let began = ContinuousClock.now
            await expect(.unavailable) { _ = try await kafka.log.lag(of: job) }
            await expect(.unavailable) { try await kafka.log.reset(job) }
            #expect(began.duration(to: .now) < .seconds(HangDeadline.seconds))
        }
    }

    private func failedAttempts(_ settings: KafkaSettings, _ call: (Kafka) async throws -> Void)
        async throws -> Int
    {
        let kafka = try Kafka(settings)
        let events = kafka.events
        let error = await #expect(throws: KafkaError.self) { try await call(kafka) }
        #expect(error?.kind == .unreachable)
        try await kafka.close()
        return await events.reduce(0) { $0 + ($1.kind == .connectionFailed ? 1 : 0) }
    }
}
