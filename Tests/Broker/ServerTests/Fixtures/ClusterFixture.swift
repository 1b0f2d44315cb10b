import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings

/// Nodes of one cluster in this process, each broker and controller, on ports of the loopback that must
/// be known before.
final class ClusterFixture {
    /// How the controllers know of each other.
    enum Quorum {
        /// All are voters, by `controller.quorum.voters`.
        case named
        /// By `controller.quorum.bootstrap.servers`, which has the addresses of these; the log says who votes.
        case found(at: [Int])
    }

    /// Each node has its own in it, named by its number.
    let directory: String
    let ports: [UInt16]
    private(set) var nodes: [Int: Broker] = [:]
    let log = CollectedLog()

    private let settings: [String]
    /// Counts from each node's next start on.
    var quorum: Quorum
    /// What one node has beside.
    var ownSettings: [Int: [String]] = [:]
    /// Nodes that have another clock than the machine's.
    var clocks: [Int: any Clock] = [:]

    /// - Parameters:
    ///   - settings: `key=value`, for all nodes; `#` stands for a node's number.
    ///   - isFormatted: whether nodes whose quorum is `named` are.
    init(
        of count: Int, _ settings: [String] = [], quorum: Quorum = .named, isFormatted: Bool = true
    ) throws {
        self.settings = settings
        self.quorum = quorum
        directory = "/tmp/apus-cluster-\(UUID128.random(PosixRandom()))"
        try PosixFileSystem().createDirectory(directory)
        ports = try (0..<count).map { _ in try Self.freePort() }
        guard case .named = quorum, isFormatted else { return }
        let id = "\(UUID128.random(PosixRandom()))"
        for number in 1...count { try format(number, as: id) }
    }

    func format(_ number: Int, as clusterID: String, _ options: String...) throws {
        let parsed = command.parse(arguments(of: number) + ["--format", clusterID] + options)
        guard case .format(let format) = parsed else {
            throw FixtureError("the settings were refused: \(parsed)")
        }
        try format.run(World.posix(log: log))
    }

    /// Formats nodes as the first voters of a dynamic quorum, each under the id of its directory.
    func formatWithVoters(_ numbers: [Int]) throws {
        let voters = numbers.map { "\(address(of: $0)):\(UUID128.random(PosixRandom()))" }
        let id = "\(UUID128.random(PosixRandom()))"
        for number in numbers {
            try format(number, as: id, "--initial-controllers", voters.joined(separator: ","))
        }
    }

    deinit {
        stopAll()
        removeTree(directory)
    }

    private let command = DaemonCommandLine(
        .brokerd, files: PosixFileSystem(), hostName: "localhost")

    /// Ports are taken in turn: that of a node which is down looks free to another test.
    private static let turn = Atomic(Int.random(in: 0..<12_000))

    /// Below those ports that the system gives away by itself.
    static func freePort() throws -> UInt16 {
        let network = try EventLoopGroup(count: 1, world: World.posix(log: CollectedLog()))
        defer { network.shutdown(drainMilliseconds: 0) }
        for _ in 0..<100 {
            let port = UInt16(20_000 + turn.add(1, ordering: .relaxed).newValue % 12_000)
            let endpoint = Endpoint(host: "127.0.0.1", port: port)
            if (try? network.bind(to: endpoint, name: "probe", options: ListenerOptions())) != nil {
                return port
            }
        }
        throw FixtureError("no port is free")
    }

    /// A controller as `controller.quorum.voters` names it.
    func address(of number: Int) -> String { "\(number)@127.0.0.1:\(ports[number - 1])" }

    private func arguments(of number: Int) -> [String] {
        let controllers =
            switch quorum {
            case .named:
                "voters=" + (1...ports.count).map(address(of:)).joined(separator: ",")
            case .found(let nodes):
                "bootstrap.servers="
                    + nodes.map { "127.0.0.1:\(ports[$0 - 1])" }.joined(separator: ",")
            }
        let all =
            [
                "node.id=\(number)", "log.dirs=\(directory)/\(number)",
                "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(ports[number - 1])",
                "controller.listener.names=CONTROLLER",
                "controller.quorum.\(controllers)",
                "offsets.topic.num.partitions=4", "group.initial.rebalance.delay.ms=0",
                // Setting it keeps leaders in place when a busy machine stalls a node.
                "broker.session.timeout.ms=9000", BrokerFixture.unsynced,
                BrokerFixture.withoutAuditTopic,
            ] + settings + ownSettings[number, default: []]
        return all.flatMap { setting in
            let parts = setting.split(separator: "#", omittingEmptySubsequences: false)
            return ["--override", parts.joined(separator: "\(number)")]
        }
    }

    /// Starts nodes at once, since each waits for a majority.
    ///
    /// - Parameter late: those that start when this is in the log.
    func start(_ numbers: [Int], late: [Int: String] = [:]) throws {
        let started = LockedNodes()
        let log = log
        let configurations = try numbers.map { number in
            let parsed = command.parse(arguments(of: number))
            guard case .run(let configuration, _) = parsed else {
                throw FixtureError("the settings were refused: \(parsed)")
            }
            return (number, configuration)
        }
        let threads = try configurations.map { number, configuration in
            try PosixThread(name: "node-\(number)") { [clock = clocks[number]] in
                let posix = World.posix(log: log)
                let world = World(
                    clock: clock ?? posix.clock, random: posix.random, files: posix.files,
                    background: posix.background, log: log)
                if let line = late[number] {
                    #expect(throws: Never.self) {
                        try eventually { log.all.contains { $0.contains(line) } }
                    }
                }
                started.add(
                    number,
                    Result {
                        let network = try EventLoopGroup(count: 1, world: world)
                        do {
                            return try Broker.start(
                                configuration, world: world, network: network
                            ) { log.write(.error, "node \(number) failed: \($0)") }
                        } catch {
                            network.shutdown(drainMilliseconds: 0)
                            throw error
                        }
                    })
            }
        }
        for thread in threads { thread.join() }
        for (number, result) in started.all { nodes[number] = try result.get() }
    }

    func stop(_ number: Int) {
        if let node = nodes.removeValue(forKey: number) { _ = node.stop() }
    }

    /// All at once: who is left alone waits for the others.
    func stopAll() {
        let all = nodes.values.map { $0 }
        nodes = [:]
        let threads = all.compactMap { node in
            try? PosixThread(name: "stop") { _ = node.stop() }
        }
        for thread in threads { thread.join() }
    }

    func connect(to number: Int) throws -> TestClient {
        // No failure by itself: stale metadata may name a node that is gone, and its caller asks again.
        guard let node = nodes[number] else { throw FixtureError("node \(number) does not run") }
        return try TestClient(port: node.listeners[0].port)
    }
}

extension ClusterFixture {
    func connect(toControllerOf number: Int) throws -> TestClient {
        try TestClient(port: ports[number - 1])
    }
}

/// What several threads have started.
private final class LockedNodes: Sendable {
    private let nodes = Mutex<[Int: Result<Broker, any Error>]>([:])
    func add(_ number: Int, _ result: Result<Broker, any Error>) {
        nodes.withLock { $0[number] = result }
    }
    var all: [Int: Result<Broker, any Error>] { nodes.withLock { $0 } }
}

extension TestClient {
    /// A topic's partitions, in order, as a node tells them.
    func partitions(of topic: String) throws -> [MetadataResponse.MetadataResponsePartition] {
        var wanted = MetadataRequest.MetadataRequestTopic()
        wanted.name = topic
        var request = MetadataRequest()
        request.topics = [wanted]
        request.allowAutoTopicCreation = false
        let answer = try call(request, version: 9)
        return answer.topics.first?.partitions.sorted { $0.partitionIndex < $1.partitionIndex }
            ?? []
    }
}
