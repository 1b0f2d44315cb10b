internal import ApusClient
internal import ApusEvents
internal import ApusEventsClient
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import LogCore

/// The back end of a `JobSeed`: where its topics are.
protocol JobSite: AnyObject, Sendable {
    /// Runs `body` with a log of the process's own.
    func lendLog(
        to process: ClientProcess, _ settings: JobInstance.Settings,
        _ body: @escaping @Sendable (EventLog) async throws -> Void
    ) async throws

    /// The log of the process that writes the input and reads the results.
    func operatorLog(in process: ClientProcess) throws -> EventLog

    /// Returns when the records are acknowledged or committed, or when an aborted transaction has them.
    func write(_ write: JobWrite, in process: ClientProcess) async throws

    /// The positions of a stage in all topics.
    func positions(of stage: String, in process: ClientProcess) async throws -> [Place: JobPosition]

    /// Replaces all positions of a stage that is not running.
    func setPositions(
        of stage: String, to positions: [Place: JobPosition], in process: ClientProcess
    ) async throws
}

/// An offset of a group or a cursor.
struct JobPosition: Sendable {
    var offset: Int64
    /// A cursor has none.
    var metadata = ""
    /// Whether a cursor has the note that it was committed with a state.
    var hasState = false
}

/// Gives the warnings of a store to the trace.
private struct StoreWarnings: LogSink {
    let trace: (any LogSink)?
    let minimum = LogLevel.warn

    func write(_ level: LogLevel, _ line: String) { trace?(level, "store: \(line)") }
}

extension EventRuntime {
    /// One for an instance of the job.
    fileprivate init(
        _ process: ClientProcess, _ settings: JobInstance.Settings, _ ledger: JobLedger
    ) {
        self.init(process)
        onProgressWarning = { ledger.warned($0) }
        limits = settings.limits
        #if APUS_SABOTAGE || DEBUG
        ignoresProgress = settings.sabotage == .ignoredProgress
        #endif
    }
}

/// A store on a simulated disk. The `ClientProcess`es that use it stand for the tasks of one program.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class StoreSite: JobSite, @unchecked Sendable {
    private let clock: SimulatedClock
    private let warnings: StoreWarnings
    private let ledger: JobLedger
    private var disk: SimulatedDisk
    private var store: LogStore

    init(clock: SimulatedClock, seed: UInt64, ledger: JobLedger, trace: (any LogSink)?)
        throws(Violation)
    {
        (self.clock, disk) = (clock, SimulatedDisk(clock: clock))
        self.ledger = ledger
        warnings = StoreWarnings(trace: trace)
        store = try Self.open(on: disk, clock, warnings, seed: seed)
    }

    deinit { disk.release() }

    /// A snapshot of its disk.
    var content: DiskState { disk.state }

    /// Opens the store on this disk, after all that used it has been killed.
    func recover(from content: DiskState, seed: UInt64) throws(Violation) {
        disk.release()
        disk = SimulatedDisk(content, clock: clock)
        store = try Self.open(on: disk, clock, warnings, seed: seed)
    }

    private static func open(
        on disk: SimulatedDisk, _ clock: SimulatedClock, _ warnings: StoreWarnings, seed: UInt64
    ) throws(Violation) -> LogStore {
        do {
            let world = SimulatedWorld(disk: disk, clock: clock, seed: seed, log: warnings).world
            let store = try LogStore.open("/store", on: world)
            store.runAsyncCallsInline()
            return store
        } catch {
            throw Violation("the store does not open: \(error)")
        }
    }

    func lendLog(
        to process: ClientProcess, _ settings: JobInstance.Settings,
        _ body: @escaping @Sendable (EventLog) async throws -> Void
    ) async throws {
        try await body(store.log(in: EventRuntime(process, settings, ledger)))
    }

    func operatorLog(in process: ClientProcess) -> EventLog { store.log(in: EventRuntime(process)) }

    func positions(of stage: String, in process: ClientProcess) throws -> [Place: JobPosition] {
        let cursor = try store.cursor(named: stage)
        return try store.topics().flatMap(\.partitions).reduce(into: [:]) { positions, partition in
            let hasState = try cursor.hasState(in: partition.topic)
            positions[Place(partition.topic.name, partition.index)] =
                try cursor.position(of: partition).map {
                    JobPosition(offset: $0, hasState: hasState)
                }
        }
    }

    func setPositions(
        of stage: String, to positions: [Place: JobPosition], in process: ClientProcess
    ) throws {
        let cursor = try store.cursor(named: stage)
        try cursor.delete()
        for (place, position) in positions.sorted(by: { $0.key < $1.key }) {
            let partition = try store.topic(place.topic).partition(place.partition)
            // A cursor cannot be set before the records that a step's topic still has.
            let offset = max(position.offset, try partition.startOffset)
            try cursor.reset(to: .offset(offset), in: partition)
            guard position.hasState else { continue }
            try store.transaction { try $0.noteState(of: cursor, in: partition.topic) }
        }
    }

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
                try await partition.append(records)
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
    private let ledger: JobLedger
    private var operatorClient: (process: ClientProcess, kafka: Kafka)?
    /// The transactional ids of transactions that are to abort, and have not yet.
    private(set) var busyIDs: Set<Int> = []

    init(_ nodes: [SimulatedNode], ledger: JobLedger) {
        self.ledger = ledger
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
            "log.message.timestamp.after.max.ms=\(Int64.max)",
        ]
    }

    func lendLog(
        to process: ClientProcess, _ instance: JobInstance.Settings,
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
        try await process.run(settings) { [ledger] process, kafka in
            try await body(kafka.log(in: EventRuntime(process, instance, ledger)))
        }
    }

    func operatorLog(in process: ClientProcess) throws -> EventLog {
        try client(of: process).log(in: EventRuntime(process))
    }

    private func client(of process: ClientProcess) throws -> Kafka {
        if let operatorClient, operatorClient.process === process { return operatorClient.kafka }
        var settings = KafkaSettings(servers)
        (settings.requestTimeout, settings.connectTimeout) = (.seconds(3), .seconds(1))
        (settings.producer.linger, settings.consumer.fetchMaxWait) = (.zero, .seconds(1))
        let client = try process.makeClient(settings)
        operatorClient = (process, client)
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

    func awaitEmptyGroup(_ group: String, in process: ClientProcess) async throws {
        while try await client(of: process).describe(group: group)?.members.isEmpty == false {
            try await process.sleep(milliseconds: 300)
        }
    }

    func positions(of stage: String, in process: ClientProcess) async throws -> [Place: JobPosition]
    {
        let all = try await Admin(try client(of: process).cluster).committedOffsets(of: stage)
        return all.reduce(into: [:]) { positions, next in
            positions[Place(next.key.topic, Int(next.key.partition.rawValue))] = JobPosition(
                offset: next.value.offset.rawValue, metadata: next.value.metadata)
        }
    }

    func setPositions(
        of stage: String, to positions: [Place: JobPosition], in process: ClientProcess
    ) async throws {
        let kafka = try client(of: process)
        do { try await kafka.admin.deleteGroup(stage) } catch let error as KafkaError
            where error.kind == .notFound
        {}
        for (place, position) in positions.sorted(by: { $0.key < $1.key }) {
            var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
            partition.partitionIndex = Int32(place.partition)
            partition.committedOffset = position.offset
            partition.committedMetadata = position.metadata
            var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
            topic.name = place.topic
            topic.topicId = try await kafka.cluster.describe(topics: [place.topic]).topic(
                place.topic
            ).id
            topic.partitions = [partition]
            var request = OffsetCommitRequest()
            request.groupId = stage
            request.topics = [topic]
            let response = try await kafka.cluster.callCoordinator(of: stage, request)
            if let code = response.topics.first?.partitions.first?.errorCode, code != 0 {
                throw Violation("the offset of \(stage) in \(place) gets the error \(code)")
            }
        }
    }
}
