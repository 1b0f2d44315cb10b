import ApusNetworking
import ApusPrimitives
import ApusSecurity
import Synchronization

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings

/// The files and variables of one container, in a temporary directory.
final class ContainerFixture {
    let directory = "/tmp/apus-container-\(UUID128.random(PosixRandom()))"
    let log = CollectedLog()
    var container = Container(variables: [:])

    /// - Parameter lines: `NAME=value`, as in a file for `docker run --env-file`.
    init(_ lines: [String] = []) throws {
        try PosixFileSystem().createDirectory(directory)
        container.paths = ContainerPaths(
            settings: "\(directory)/server.properties", secrets: directory,
            data: "\(directory)/data", ready: "\(directory)/ready",
            bitnamiVolume: "\(directory)/bitnami", bitnamiConfig: "\(directory)/opt",
            bitnamiScripts: "\(directory)/scripts", mounts: "\(directory)/mounts")
        for line in lines {
            let name = line.prefix { $0 != "=" }
            container.variables[String(name)] = String(line[name.endIndex...].dropFirst())
        }
    }

    deinit { removeTree(directory) }

    func write(_ text: String, to name: String) throws {
        let folders = name.split(separator: "/").dropLast().map { "/\($0)" }.joined()
        try PosixFileSystem().createDirectoryDurably(directory + folders)
        try PosixFileSystem().replace("\(directory)/\(name)", with: Bytes(text))
    }

    /// Writes a JAAS file and names it in `KAFKA_OPTS`.
    func writeLogins(_ text: String) throws {
        try write(text, to: "jaas.conf")
        container.variables["KAFKA_OPTS"] =
            "-Djava.security.auth.login.config=\(directory)/jaas.conf"
    }

    private func parse(_ arguments: [String]) -> CommandLineResult {
        container.parse(
            arguments,
            by: DaemonCommandLine(.brokerd, files: PosixFileSystem(), hostName: "localhost"))
    }

    func load(_ arguments: String...) throws -> (
        configuration: BrokerConfiguration, warnings: [String]
    ) {
        let result = parse(arguments)
        guard case .run(let configuration, let warnings) = result else {
            throw FixtureError("the settings were refused: \(result)")
        }
        return (configuration, warnings)
    }

    func value(_ key: String) throws -> String? { try load().configuration.layers.atStart[key] }

    /// Why the node does not start; empty if its settings are accepted.
    var problems: [String] { if case .fail(let lines) = parse([]) { lines } else { [] } }

    func prepare() throws -> BrokerConfiguration {
        try container.prepare(load().configuration, .posix(log: log))
    }

    /// Starts the nodes at the same time, since they may wait for each other.
    static func start(_ fixtures: [ContainerFixture]) throws -> [Result<Broker, any Error>] {
        let started = Mutex<[Int: Result<Broker, any Error>]>([:])
        let threads = try fixtures.enumerated().map { index, fixture in
            let (configuration, world) = (try fixture.prepare(), World.posix(log: fixture.log))
            let network = try EventLoopGroup(count: 1, world: world)
            return try PosixThread(name: "container") {
                let result = Result {
                    try Broker.start(configuration, world: world, network: network) { _ in }
                }
                if case .failure = result { network.shutdown(drainMilliseconds: 0) }
                started.withLock { $0[index] = result }
            }
        }
        for thread in threads { thread.join() }
        return started.withLock { $0 }.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Starts and stops the node, and returns the id of its cluster.
    func clusterID() throws -> String {
        let broker = try Self.start([self])[0].get()
        defer { _ = broker.stop() }
        return broker.clusterID
    }
}
