import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("apus cluster names what is wrong")
struct HealthCommandTests {
    private struct Ahead: Clock {
        let real = PosixClock()
        let days: Int64

        func monotonic() -> MonotonicTime { real.monotonic() }
        func wall() -> Timestamp { Timestamp(real.wall().rawValue + days * 86_400_000) }
    }

    private func status(of cluster: ClusterFixture) async throws -> (ExitCode, String) {
        let port = try #require(cluster.nodes[1]).listeners[0].port
        let (code, output, errors) = await cluster.run(["cluster"], at: port)
        return (code, output + errors)
    }

    @Test("a certificate near its end", arguments: [0, 36_490] as [Int64])
    func certificate(daysAhead: Int64) async throws {
        let cluster = try ClusterFixture(
            of: 1, ["ssl.keystore.location=\(certificateFile("server.pem"))"])
        cluster.ownSettings[1] = [
            "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,"
                + "CONTROLLER://127.0.0.1:\(cluster.ports[0])",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
        ]
        // The certificate was made for 36,500 days.
        cluster.clocks[1] = Ahead(days: daysAhead)
        try cluster.start([1])
        let (_, text) = try await status(of: cluster)
        #expect(text.contains("the certificate of listener SSL of broker 1") == (daysAhead > 0))
    }

    @Test("a log directory that is gone while the broker runs")
    func vanished() async throws {
        let cluster = try ClusterFixture(of: 1)
        cluster.ownSettings[1] = ["log.dirs=\(cluster.directory)/1,\(cluster.directory)/more"]
        try cluster.start([1])
        let (files, path) = (PosixFileSystem(), cluster.directory + "/more")
        // What unmounting leaves: an empty directory.
        try files.rename(path, to: path + ".away")
        try files.createDirectory(path)
        let (code, text) = try await status(of: cluster)
        #expect(code == .failed && text.contains("\(path) of broker 1 has lost its files"))
    }

    @Test("the broker that does not respond, and not the one that was asked next")
    func silentBroker() async throws {
        let network = try EventLoopGroup(count: 1, world: World.posix(log: CollectedLog()))
        defer { network.shutdown(drainMilliseconds: 0) }
        // Takes connections into its backlog, and never reads them.
        let silent = try network.bind(
            to: Endpoint(host: "127.0.0.1", port: 0), name: "silent", options: ListenerOptions())
        silent.listen()
        let cluster = try ClusterFixture(of: 3)
        cluster.ownSettings[3] = [
            "advertised.listeners=PLAINTEXT://127.0.0.1:\(silent.endpoint.port)"
        ]
        try cluster.start([1, 2, 3])
        let port = try #require(cluster.nodes[1]).listeners[0].port
        // On a busy machine the time may run out before that broker is asked.
        try await eventually {
            let (code, output, _) = await cluster.run(["cluster"], at: port, timeout: "2s")
            return code == .failed && output.contains(":\(silent.endpoint.port)")
        }
    }
}
