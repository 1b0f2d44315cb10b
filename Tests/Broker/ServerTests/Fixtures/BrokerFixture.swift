import ApusNetworking
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusDaemon
@testable import ApusRequests
@testable import ApusServer
@testable import ApusSettings

/// A broker of this process on a free port, with its data in a directory that goes with it.
final class BrokerFixture {
    let directory: String
    private var overrides: [String]
    private(set) var broker: Broker
    /// False between a stop and a start that was refused.
    private var isRunning = true
    let log: CollectedLog
    private let clock: any Clock
    private let files: any FileSystem
    private let background: (any BackgroundWork)?

    /// The fixtures' nodes have this setting, unless a test of durability overrides it.
    static let unsynced = "log.acknowledge.after.flush=false"

    /// They also have this one, because tests count topics and metadata records.
    static let withoutAuditTopic = "audit.topic.enable=false"

    /// - Parameters:
    ///   - files: what the broker takes for the machine's files.
    ///   - background: what it takes for the machine's background threads; nil for those.
    init(
        _ overrides: [String] = [], files: any FileSystem = PosixFileSystem(),
        background: (any BackgroundWork)? = nil, clock: any Clock = PosixClock()
    ) throws {
        directory = "/tmp/apus-server-\(UUID128.random(PosixRandom()))"
        try PosixFileSystem().createDirectory(directory)
        self.overrides = overrides
        log = CollectedLog()
        self.files = files
        self.background = background
        self.clock = clock
        broker = try Self.start(directory, overrides, log, files, background, clock)
    }

    deinit {
        if isRunning { _ = broker.stop() }
        removeTree(directory)
    }

    /// - Parameter wrap: makes of the network of this machine the one that the broker is given.
    private static func start(
        _ directory: String, _ overrides: [String], _ log: CollectedLog, _ files: any FileSystem,
        _ background: (any BackgroundWork)?, _ clock: any Clock,
        wrap: (any Network) -> any Network = { $0 }
    ) throws -> Broker {
        let arguments =
            [
                "listeners=PLAINTEXT://127.0.0.1:0", "log.dirs=\(directory)/data", unsynced,
                withoutAuditTopic,
            ]
            + overrides
        let command = DaemonCommandLine(.brokerd, files: PosixFileSystem(), hostName: "localhost")
        let parsed = command.parse(arguments.flatMap { ["--override", $0] })
        guard case .run(let configuration, _) = parsed else {
            throw FixtureError("the settings were refused: \(parsed)")
        }
        let machine = World.posix(log: log)
        let world = World(
            clock: clock, random: machine.random, files: files,
            background: background ?? machine.background, log: RootLogger(log))
        let limits = ConnectionLimits(configuration)
        let network = wrap(try EventLoopGroup(count: 2, world: world, limits: limits))
        do {
            return try Broker.start(
                configuration, world: world, network: network, connectionLimits: limits,
                memory: configuration.memoryMax.map { MemoryShares(configuration, of: $0) }
            ) { reason in
                log.write(.error, "failed: \(reason)")
            }
        } catch {
            network.shutdown(drainMilliseconds: 0)
            throw error
        }
    }

    /// Stops the broker cleanly; `restart` starts it again.
    func stop() {
        if isRunning { #expect(broker.stop()) }
        isRunning = false
    }

    /// Stops the broker cleanly and starts it again on the same data, or on what `change` makes of
    /// the log directory given to it. Where the start is refused, it may be tried again.
    ///
    /// - Parameters:
    ///   - newOverrides: what takes the place of the settings until now.
    ///   - wrap: makes of the network of this machine the one that the broker is given.
    func restart(
        with newOverrides: [String]? = nil, after change: (String) throws -> Void = { _ in },
        wrap: (any Network) -> any Network = { $0 }
    ) throws {
        stop()
        overrides = newOverrides ?? overrides
        try change("\(directory)/data")
        broker = try Self.start(directory, overrides, log, files, background, clock, wrap: wrap)
        isRunning = true
    }

    func connect() throws -> TestClient { try TestClient(port: broker.listeners[0].port) }
}

/// A broker with a record in topic t.
func filled(_ overrides: [String] = []) throws -> BrokerFixture {
    let fixture = try BrokerFixture(overrides)
    let client = try fixture.connect()
    try client.createTopic("t")
    #expect(try client.produce("t", batch(["kept"])).errorCode == 0)
    return fixture
}

/// The sentence with which a start is refused; empty where it is not.
func refusal(_ start: () throws -> Void) -> String {
    do {
        try start()
        return ""
    } catch {
        return "\(error)"
    }
}

struct FixtureError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

/// Log lines, kept for a test to look at.
final class CollectedLog: LogSink {
    let minimum = LogLevel.debug
    private let lines = LockedLines()
    func write(_ level: LogLevel, _ line: String) { lines.append("\(level) \(line)") }
    var all: [String] { lines.all }
}

func removeTree(_ path: String) { PosixFileSystem().removeTree(path) }

/// Copies a directory with all that is in it. The copies can be written, whatever the originals allow.
func copyTree(_ source: String, to target: String) throws {
    let files = PosixFileSystem()
    try files.createDirectory(target)
    for name in try files.list(source) {
        let (from, to) = ("\(source)/\(name)", "\(target)/\(name)")
        if try files.attributes(from)?.kind == .directory {
            try copyTree(from, to: to)
        } else {
            let bytes = try files.readAll(from, limit: 1 << 30)
            let file = try files.open(to, .replace)
            if !bytes.isEmpty { try file.write(bytes, at: 0) }
        }
    }
}
