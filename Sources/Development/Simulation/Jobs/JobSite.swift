internal import ApusClient
internal import ApusEvents
internal import ApusEventsClient
internal import ApusNetworking
internal import ApusPrimitives
internal import LogCore

/// The back end of a `JobSeed`: where its topics are.
protocol JobSite: AnyObject, Sendable {
    /// Runs `body` with a log of the process's own.
    func lendLog(
        to process: ClientProcess, limits: EventRuntime.JobLimits,
        _ body: @escaping @Sendable (EventLog) async throws -> Void
    ) async throws

    /// The log of the process that writes the input and reads the results.
    func operatorLog(in process: ClientProcess) throws -> EventLog

    /// Returns when the records are acknowledged or committed, or when an aborted transaction has them.
    func write(_ write: JobWrite, in process: ClientProcess) async throws
}

extension EventRuntime {
    /// One in which all tasks and all time are those of a simulated process.
    fileprivate init(_ process: ClientProcess, limits: JobLimits = JobLimits()) {
        self.init(world: process.world, executor: process) {
            try await process.sleep(milliseconds: $0)
        }
        self.limits = limits
    }
}

/// A store on a simulated disk. The `ClientProcess`es that use it stand for the tasks of one program.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class StoreSite: JobSite, @unchecked Sendable {
    private let clock: SimulatedClock
    private var disk: SimulatedDisk
    private var store: LogStore

    init(clock: SimulatedClock, seed: UInt64) throws(Violation) {
        (self.clock, disk) = (clock, SimulatedDisk(clock: clock))
        store = try Self.open(on: disk, clock, seed: seed)
    }

    deinit { disk.release() }

    /// Opens the store again, after all that used it has been killed.
    func recover(from survival: Survival, seed: UInt64) throws(Violation) {
        let content = disk.state.after(survival)
        disk.release()
        disk = SimulatedDisk(content, clock: clock)
        store = try Self.open(on: disk, clock, seed: seed)
    }

    private static func open(on disk: SimulatedDisk, _ clock: SimulatedClock, seed: UInt64)
        throws(Violation) -> LogStore
    {
        do {
            let world = SimulatedWorld(disk: disk, clock: clock, seed: seed).world
            let store = try LogStore.open("/store", on: world)
            store.runAsyncCallsInline()
            return store
        } catch {
            throw Violation("the store does not open: \(error)")
        }
    }

    func lendLog(
        to process: ClientProcess, limits: EventRuntime.JobLimits,
        _ body: @escaping @Sendable (EventLog) async throws -> Void
    ) async throws {
        try await body(store.log(in: EventRuntime(process, limits: limits)))
    }

    func operatorLog(in process: ClientProcess) -> EventLog { store.log(in: EventRuntime(process)) }

    /// A store's transaction writes nothing before its commit.
    func write(_ write: JobWrite, in process: ClientProcess) async throws {
        func parts(of record: JobRecord) throws -> ([NewRecord], LogPartition) {
            let value = record.value.bytes.map { RecordBytes($0) }
            return (
                [NewRecord(value, key: RecordBytes(record.key), timestamp: record.timestamp)],
                try store.topic(record.topic).partition(record.partition)
            )
        }
        switch write.kind {
        case .aborted: break
        case .plain:
            for (records, partition) in try write.records.map(parts) {
                try await partition.append(records, durability: .synced)
            }
        case .committed:
            try await store.transaction { transaction in
                for (records, partition) in try write.records.map(parts) {
                    try transaction.append(records, to: partition)
                }
            }
        }
    }
}

/// Simulated nodes, which each process reaches with a client of its own.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClusterSite: JobSite, @unchecked Sendable {
    private struct Abort: Error {}

    static let sessionMilliseconds: Int64 = 1500

    private let servers: String
    private var operatorClient: Kafka?
    /// The transactional ids of transactions that are to abort, and have not yet.
    private(set) var busyIDs: Set<Int> = []

    init(_ nodes: [SimulatedNode]) {
        servers = nodes.map(\.endpoint.description).joined(separator: ",")
    }

    /// The settings of so many nodes. Timeouts are short, because idle time costs as much as busy time.
    static func overrides(for nodes: Int) -> [String] {
        [
            "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=500",
            "replica.lag.time.max.ms=3000", "default.replication.factor=\(nodes)",
            "min.insync.replicas=\(min(nodes, 2))",
            "offsets.topic.num.partitions=\(nodes)", "offsets.topic.replication.factor=\(nodes)",
            "transaction.state.log.num.partitions=\(nodes)",
            "transaction.state.log.replication.factor=\(nodes)",
            "transaction.state.log.min.isr=\(min(nodes, 2))",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
            "group.initial.rebalance.delay.ms=50", "group.min.session.timeout.ms=1000",
        ]
    }

    func lendLog(
        to process: ClientProcess, limits: EventRuntime.JobLimits,
        _ body: @escaping @Sendable (EventLog) async throws -> Void
    ) async throws {
        var settings = KafkaSettings(servers)
        (settings.requestTimeout, settings.connectTimeout) = (.seconds(2), .seconds(1))
        settings.closeTimeout = .seconds(3)
        settings.producer.linger = .milliseconds(process.random.pick([0, 5]))
        settings.producer.transactionTimeout = .seconds(2)
        settings.consumer.partitionFetchBytes = process.random.pick([300, 1 << 20, 1 << 20])
        settings.consumer.sessionTimeout = .milliseconds(Self.sessionMilliseconds)
        settings.consumer.heartbeatInterval = .milliseconds(300)
        settings.consumer.maxPollInterval = .seconds(5)
        try await process.run(settings) {
            try await body($1.log(in: EventRuntime($0, limits: limits)))
        }
    }

    func operatorLog(in process: ClientProcess) throws -> EventLog {
        try client(of: process).log(in: EventRuntime(process))
    }

    private func client(of process: ClientProcess) throws -> Kafka {
        if let operatorClient { return operatorClient }
        var settings = KafkaSettings(servers)
        (settings.requestTimeout, settings.connectTimeout) = (.seconds(3), .seconds(1))
        (settings.producer.linger, settings.consumer.fetchMaxWait) = (.zero, .seconds(1))
        let client = try process.makeClient(settings)
        operatorClient = client
        return client
    }

    func write(_ write: JobWrite, in process: ClientProcess) async throws {
        let kafka = try client(of: process)
        let records = write.records.map {
            ProducerRecord(
                topic: $0.topic, key: KafkaBytes($0.key.utf8),
                value: $0.value.bytes.map { KafkaBytes($0) }, partition: Int32($0.partition),
                timestamp: $0.timestamp)
        }
        switch write.kind {
        case .plain: for record in records { try await kafka.send(record) }
        case .committed:
            try await kafka.transaction(id: "writer") { transaction in
                for record in records { try await transaction.enqueue(record) }
            }
        case .aborted(let milliseconds):
            let id = (0...busyIDs.count).first { !busyIDs.contains($0) } ?? 0
            busyIDs.insert(id)
            let (written, signal) = AsyncStream<Never>.makeStream()
            process.spawn { [self] in
                defer { busyIDs.remove(id) }
                try? await kafka.transaction(id: "aborter-\(id)") { transaction in
                    for record in records { try await transaction.send(record) }
                    signal.finish()
                    try await process.sleep(milliseconds: milliseconds)
                    throw Abort()
                }
                signal.finish()
            }
            for await _ in written {}
        }
    }
}
