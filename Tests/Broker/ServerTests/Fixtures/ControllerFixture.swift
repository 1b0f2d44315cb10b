import ApusNetworking
import ApusPrimitives
import ApusRequests
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings

/// A controller by itself in this process, on free ports, with its data in a directory that goes with it.
final class ControllerFixture {
    let node: ControllerNode
    private let directory: String

    /// - Parameters:
    ///   - port: where it listens; 0 for any.
    ///   - settings: `key=value`.
    ///   - original: a directory to begin with a copy of.
    ///   - format: options that stand beside `--format`; nil for none, and a new cluster's id.
    init(
        port: UInt16 = 0, _ settings: [String] = [], clusterID: String? = nil,
        format: [String] = [], copying original: String? = nil
    ) throws {
        directory = "/tmp/apus-controller-\(UUID128.random(PosixRandom()))"
        if let original { try copyTree(original, to: directory) }
        let command = DaemonCommandLine(
            .controllerd, files: PosixFileSystem(), hostName: "localhost")
        let arguments =
            (["listeners=CONTROLLER://127.0.0.1:\(port)", "log.dir=\(directory)"] + settings)
            .flatMap { ["--override", $0] }
        let world = World.posix(log: RootLogger(CollectedLog()))
        if let clusterID {
            let parsed = command.parse(arguments + ["--format", clusterID] + format)
            guard case .format(let format) = parsed else {
                throw FixtureError("the settings were refused: \(parsed)")
            }
            try format.run(world)
        }
        guard case .run(let configuration, _) = command.parse(arguments) else {
            throw FixtureError("the settings were refused")
        }
        let network = try EventLoopGroup(count: 1, world: world)
        node = try ControllerNode(configuration, world: world, network: network) { _ in }
    }

    deinit {
        _ = node.stop()
        removeTree(directory)
    }

    func connect() throws -> TestClient { try TestClient(port: node.listeners[0].port) }
}
