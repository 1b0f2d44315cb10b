import ApusConnections
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@Suite("A link to another node") struct PeerLinkTests {
    @Test("fails each request once, and never inside the call that made it")
    func failures() throws {
        let group = try EventLoopGroup(count: 1, world: .posix(log: CollectedLog()))
        defer { group.shutdown(drainMilliseconds: 0) }
        // Bound but not listening, so connections are refused.
        let listener = try group.bind(
            to: Endpoint(host: "127.0.0.1", port: 0), name: "test", options: ListenerOptions())
        let network = PeerNetwork(
            sockets: group, tls: nil, credentials: nil, random: PosixRandom(),
            log: RateLimitedLog(CollectedLog()))
        let link = PeerLink(to: listener.endpoint, network: network, clientID: "test")
        // One more than may wait.
        let count = 10_001
        let failures = Mutex((inside: 0, after: 0))
        group.loops[0].execute {
            var hasReturned = false
            for _ in 0..<count {
                link.call(ApiVersionsRequest.ofThisNode, within: .max) { result in
                    guard case .failure = result else { return }
                    let isInside = !hasReturned
                    failures.withLock { if isInside { $0.inside += 1 } else { $0.after += 1 } }
                }
            }
            hasReturned = true
        }
        try eventually { failures.withLock { $0.inside + $0.after } >= count }
        #expect(failures.withLock { $0 } == (0, count))
    }
}
