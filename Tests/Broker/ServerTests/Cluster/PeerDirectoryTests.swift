import ApusNetworking
import ApusPrimitives
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusConnections
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusSettings

/// Records the options of each attempt to connect, and opens no socket.
private final class RecordingNetwork: Network {
    private let inner: EventLoopGroup
    let resets = Mutex<[Bool]>([])

    init() throws { inner = try EventLoopGroup(count: 1, world: .posix(log: CollectedLog())) }

    var loops: [any EventLoop] { inner.loops }
    func connect(
        to _: Endpoint, on _: any EventLoop, options: ConnectionOptions,
        timeoutMilliseconds _: Int64,
        makeHandler _: @escaping HandlerFactory,
        failed _: @escaping @Sendable (NetworkError) -> Void
    ) {
        resets.withLock { $0.append(options.resetsAtClose) }
    }
    func bind(
        to endpoint: Endpoint, name: String, options: ListenerOptions
    ) throws(NetworkError) -> any ApusNetworking.Listener {
        try inner.bind(to: endpoint, name: name, options: options)
    }
    func shutdown(drainMilliseconds: Int64) { inner.shutdown(drainMilliseconds: drainMilliseconds) }
    func closeConnections(of listeners: Set<String>, _ reason: String) {
        inner.closeConnections(of: listeners, reason)
    }
    func companion(_ name: String) throws(NetworkError) -> any Network { try inner.companion(name) }
    func wait(for begin: (@escaping @Sendable () -> Void) -> Void) -> Bool {
        inner.wait(for: begin)
    }
}

@Suite("The coordinators' connections to other brokers") struct PeerDirectoryTests {
    @Test("are reset when they close, so that no marker arrives after it was given up")
    func resets() throws {
        var endpoint = RegisterBrokerRecord.BrokerEndpoint()
        (endpoint.name, endpoint.host, endpoint.port) = ("PLAINTEXT", "127.0.0.1", 0)
        var broker = RegisterBrokerRecord()
        (broker.brokerId, broker.fenced, broker.endPoints) = (2, false, [endpoint])
        let image = try MetadataImage(clusterID: "c").applying(
            [.registerBroker(broker)], at: .zero, epoch: .zero)
        let view = CurrentView(
            ClusterView(
                image: image, settings: try BrokerConfiguration(), replicas: LocalReplicas()))
        let sockets = try RecordingNetwork()
        defer { sockets.shutdown(drainMilliseconds: 0) }
        let network = PeerNetwork(
            sockets: sockets, tls: nil, credentials: nil, random: PosixRandom(),
            log: RateLimitedLog(CollectedLog()))
        let peers = PeerDirectory(
            view: view, listener: "PLAINTEXT", network: network, loop: sockets.loops[0],
            clientID: "test")
        _ = sockets.wait { done in
            peers.loop.execute {
                peers.link(toLeader: BrokerID(2))?.call(WriteTxnMarkersRequest(), within: 1000) {
                    _ in
                }
                peers.close()
                done()
            }
        }
        #expect(sockets.resets.withLock { $0 } == [true])
    }
}
