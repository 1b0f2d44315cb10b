package import ApusNetworking
internal import ApusPrimitives
internal import ApusServer
internal import ApusSettings
internal import Synchronization

/// A broker in this process for tests that need one, on a port of its own, with its data in a directory
/// that goes with it. Groups settle at once. It may be stopped and started again: it keeps its port
/// and what it has.
package final class TestBroker: Sendable {
    private let directory: String
    private let settings: [String]
    /// nil while it is stopped.
    private let running: Mutex<(any RunningNode)?>

    /// An address where nobody listens: the system gives this port to no one, while one that has just been
    /// closed may be another test's by now.
    package static let nobody = "127.0.0.1:1"

    package let endpoint: Endpoint
    /// As `--bootstrap-server` takes it.
    package var address: String { endpoint.description }

    /// Of all listeners at the first start, in their order.
    package let addresses: [String]

    /// - Parameters:
    ///   - settings: `key=value`, as in a properties file.
    ///   - port: for a broker that will be started again, a `freePort`; else any.
    package init(_ settings: [String] = [], port: UInt16 = 0) throws {
        let world = World.posix(log: Mute())
        directory = "/tmp/apus-client-\(UUID128.random(world.random))"
        try world.files.createDirectory(directory)
        let defaults = [
            "log.dirs=\(directory)/data", "num.network.threads=1",
            "log.acknowledge.after.flush=false",
            // Tests count topics, and this one would appear at any moment.
            "audit.topic.enable=false",
            // Records of tests are years old, and a test may take long on a machine that is busy.
            "log.retention.ms=-1",
            "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=2",
            // Other tests may keep all threads busy for longer than a member keeps silent.
            "group.consumer.max.session.timeout.ms=600000",
            "group.consumer.session.timeout.ms=600000",
            "group.share.max.session.timeout.ms=600000", "group.share.session.timeout.ms=600000",
            "group.share.max.record.lock.duration.ms=600000",
            "group.share.record.lock.duration.ms=600000",
            "share.coordinator.write.timeout.ms=600000",
            "share.coordinator.state.topic.num.partitions=2",
        ]
        self.settings = defaults + settings
        let broker = try Self.start(self.settings, port: port)
        endpoint = Endpoint(host: "127.0.0.1", port: broker.listeners[0].port)
        addresses = broker.listeners.map { "127.0.0.1:\($0.port)" }
        running = Mutex(broker)
    }

    deinit {
        stop()
        PosixFileSystem().removeTree(directory)
    }

    private static func start(_ settings: [String], port: UInt16) throws -> any RunningNode {
        let world = World.posix(log: Mute())
        let listener = "listeners=PLAINTEXT://127.0.0.1:\(port)"
        let hasListeners = settings.contains { $0.hasPrefix("listeners=") }
        let properties = ((hasListeners ? [] : [listener]) + settings).map { line in
            let parts = line.split(separator: "=", maxSplits: 1)
            return Property(key: String(parts[0]), value: String(parts[1]), origin: "test")
        }
        let configuration = try ConfigurationLoader.load(properties, hostName: "localhost")
        return try NodeLauncher(configuration.configuration).start(in: world) { _ in }
    }

    /// A port for a broker that will be started again.
    package static func freePort() throws -> UInt16 { try LoopbackPort.free() }

    /// Stops it, so that its port answers no more.
    package func stop() {
        let broker = running.withLock { $0.take() }
        if let broker { _ = broker.stop() }
    }

    /// Starts it again after a stop, on the same port and with the same data.
    package func restart() throws {
        let broker = try Self.start(settings, port: endpoint.port)
        running.withLock { $0 = broker }
    }
}

struct Mute: LogSink {
    let minimum = LogLevel.error
    func write(_ level: LogLevel, _ line: String) {}
}
