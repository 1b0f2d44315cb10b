import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

/// The three things that an `EventLog` runs on.
enum Backend: CaseIterable { case store, client, node }

/// A log, and what its backend can do beside it.
struct Rig: Sendable {
    let log: EventLog
    var store: LogStore?
    var kafka: Kafka?
    /// Keeps the tests that share a backend apart.
    private let prefix = "t\(Rig.count.add(1, ordering: .relaxed).newValue)"
    private static let count = Atomic(0)

    /// A rig on a backend that all tests of the suite share. The node is one of three.
    init(_ backend: Backend) throws {
        let shared = try #require(SharedBackends.current)
        switch backend {
        case .store: self.init(log: shared.store.log, store: shared.store)
        case .client: self.init(log: shared.single.log, kafka: shared.single)
        case .node: self.init(log: shared.cluster.nodes[1].log, kafka: shared.clusterAdmin)
        }
    }

    init(log: EventLog, store: LogStore? = nil, kafka: Kafka? = nil) {
        (self.log, self.store, self.kafka) = (log, store, kafka)
    }

    func name(_ name: String) -> String { "\(prefix)-\(name)" }

    func topic(_ name: String, partitions: Int = 1, keeping: Retention = .forever) async throws
        -> Numbers
    {
        let topic = numbers(self.name(name))
        try await log.ensure(topic, partitions: partitions, keeping: keeping)
        return topic
    }

    func delete(_ topic: Numbers) async throws {
        try await store?.deleteTopic(topic.name)
        try await kafka?.admin.deleteTopic(topic.name)
        // Each node of a cluster learns of it in its own time.
        try await eventually {
            (try? await log.read(topic, until: .end) { _ in false }) ?? true
        }
    }

    func grow(_ topic: Numbers, to count: Int) async throws {
        try await store?.topic(topic.name).addPartitions(upTo: count, movingKeys: true)
        try await kafka?.admin.increasePartitions(of: topic.name, to: Int32(count))
    }
}

typealias Numbers = EventTopic<String, Int64>

func numbers(_ name: String) -> Numbers { Numbers(name, key: .utf8, value: .integer) }

/// The same topic, to write or read what its codecs would not.
func raw(_ name: String) -> EventTopic<String, RecordBytes?> {
    EventTopic(name, key: .utf8, value: .recordBytes)
}

/// A record as the tests compare it.
struct Row: Hashable, Comparable, CustomStringConvertible {
    let key: String
    let value: Int64
    let time: Int64

    init(_ key: String, _ value: Int64, at time: Int64) {
        (self.key, self.value, self.time) = (key, value, time)
    }

    var description: String { "\(key)=\(value)@\(time)" }

    static func < (left: Row, right: Row) -> Bool {
        (left.key, left.time, left.value) < (right.key, right.time, right.value)
    }
}

struct Failure: Error, Equatable {}

extension EventLog {
    func append(_ rows: some Sequence<Row>, to topic: Numbers) async throws {
        try await append { output in
            for row in rows {
                try output.append(row.value, key: row.key, to: topic, timestamp: row.time)
            }
        }
    }

    /// Each value with a key of its own.
    func append(values: some Sequence<Int64>, to topic: Numbers) async throws {
        try await append(values.map { Row("k\($0)", $0, at: $0) }, to: topic)
    }

    /// All records, sorted.
    func rows(_ topic: Numbers) async throws -> [Row] {
        try await read(topic, until: .end) { events in
            try await events.reduce(into: []) {
                $0.append(Row(try $1.key, try $1.value, at: $1.timestamp))
            }
        }.sorted()
    }

    /// The values that a consumer has not had yet, sorted.
    func rest(of topic: Numbers, as name: String, startingAt start: ReadPosition = .earliest)
        async throws -> [Int64]
    {
        try await consume(topic, as: name, startingAt: start, until: .end) { events in
            try await events.reduce(into: []) { $0.append(try $1.value) }
        }.sorted()
    }
}

/// Checks that `body` throws this kind of error, and returns it.
@discardableResult
func expect(
    _ kind: EventLogError.Kind, at location: SourceLocation = #_sourceLocation,
    _ body: () async throws -> Void
) async -> EventLogError? {
    let error = await #expect(throws: EventLogError.self, sourceLocation: location) {
        try await body()
    }
    #expect(error?.kind == kind, "\(error?.message ?? "")", sourceLocation: location)
    return error
}

/// Starts a store, a node with a client, and three nodes, once for a suite.
struct SharedBackends: SuiteTrait, TestScoping {
    struct Running: Sendable {
        let store: LogStore
        let single: Kafka
        let cluster: TemporaryCluster
        let clusterAdmin: Kafka
    }

    @TaskLocal static var current: Running?

    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        let node = try await Node.temporary(Site.settings, options: Site.options)
        let cluster = try await TemporaryCluster.start(
            settings: Site.settings, options: Site.options)
        var settings = KafkaSettings(node.bootstrapServers)
        (settings.metadataMaximumAge, settings.consumer.heartbeatInterval) = (
            .seconds(1), .milliseconds(200)
        )
        try await withKafka(settings) { single in
            try await withKafka(cluster.bootstrapServers) { admin in
                let running = Running(
                    store: try LogStore.inMemory(), single: single, cluster: cluster,
                    clusterAdmin: admin)
                try await Self.$current.withValue(running) { try await function() }
            }
        }
        await node.stop()
        await cluster.stop()
    }
}

/// A directory that a store and a node can open in turns.
final class Site: Sendable {
    static let settings = [
        "num.network.threads": "1", "group.initial.rebalance.delay.ms": "0",
        "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
        "log.cleaner.enable": "false", "broker.session.timeout.ms": "60000",
        "log.acknowledge.after.flush": "false",
    ]

    static var options: Node.Options {
        var options = Node.Options()
        options.timeout = .seconds(HangDeadline.seconds)
        return options
    }

    let root = "/tmp/apus-events-\(UUID128.random(PosixRandom()))"
    var data: String { root + "/data" }

    deinit { PosixFileSystem().removeTree(root) }

    func open(_ backend: Backend, _ body: (Rig) async throws -> Void) async throws {
        defer { withExtendedLifetime(self) {} }
        if backend == .store {
            let store = try await LogStore.open(data)
            try await body(Rig(log: store.log, store: store))
            return try await store.close()
        }
        let own = ["log.dirs": data, "listeners": "PLAINTEXT://127.0.0.1:0"]
        let node = try await Node.start(Self.settings.merging(own) { $1 }, options: Self.options)
        try await withKafka(node.bootstrapServers) { kafka in
            var log = backend == .node ? node.log : kafka.log
            log.stateDirectory = root + "/state"
            try await body(Rig(log: log, kafka: kafka))
        }
        await node.stop()
    }
}
