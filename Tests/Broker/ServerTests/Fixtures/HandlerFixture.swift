import ApusNetworking
import ApusPrimitives

@testable import ApusRequests

/// One handler on a port of its own, without a broker.
final class HandlerFixture {
    let log = CollectedLog()
    private let network: EventLoopGroup
    private let port: UInt16

    init(_ handler: some RequestHandler, maximumAnswerBytes: Int = Int(Int32.max)) throws {
        network = try EventLoopGroup(count: 1, world: .posix(log: log))
        let rules = AnswerRules(maximumBytes: maximumAnswerBytes, peerLog: RateLimitedLog(log))
        let router = RequestRouter([Route(handler)], announced: [], log: log, rules: rules)
        port = try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "PLAINTEXT", options: ListenerOptions()
        ) { _ in router }.endpoint.port
    }

    deinit { network.shutdown(drainMilliseconds: 0) }

    func connect() throws -> TestClient { try TestClient(port: port) }
}
