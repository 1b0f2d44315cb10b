import ApusClient
import ApusHTTP
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("A proxy that cannot call its registry")
struct ForeignRegistryTests {
    /// Knows `"long"` as id 1.
    private struct ForeignRegistry: HTTPService {
        final class Switch: Sendable {
            let isRefusing = Guarded(false)
        }
        static let bodyLimit = 1 << 10
        let state = Switch()

        func respond(
            to _: HTTPRequest, on _: any Connection,
            _ completion: @escaping @Sendable (HTTPResponse) -> Void
        ) {
            let body = #"{"id":1,"subject":"t-value","version":1,"schema":"\"long\""}"#
            let status: HTTPStatus = state.isRefusing.withLock { $0 } ? .unauthorized : .ok
            completion(HTTPResponse(status, contentType: "application/json", body: Bytes(body)))
        }

        func response(to _: HTTPRefusal, on _: any Connection) -> HTTPResponse? { nil }
        func closed(_: any Connection) {}
    }

    private func serve(_ foreign: ForeignRegistry, on network: EventLoopGroup) throws
        -> any Listener
    {
        var options = ListenerOptions()
        options.connection.framing = .none
        return try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "HTTP", options: options
        ) { HTTPConnection($0, service: foreign, clock: PosixClock()) }
    }

    private func produce(_ site: Site) async throws -> String {
        try await site.ask(
            site.v3Line("t"), [Site.json],
            #"{"value":{"type":"AVRO","schema":"\"long\"","data":7}}"#
        ).body
    }

    @Test("does not use its own topic, even if that is the registry's")
    func untrusted() async throws {
        try await Site.with { site in
            try await site.create("t")
            try await site.startGateway {
                $0.registry[0].isEncrypted = true
                $0.tls["ssl.keystore.location"] = Site.certificate("server.pem")
            }
            let url = site.registry
            try await site.startGateway {
                ($0.registry, $0.recordsUseSchemas) = ([], true)
                $0.remoteRegistry = ["schema.registry.url": url]
            }
            let body = try await produce(site)
            #expect(body.contains("50301") && body.contains("records.schemas=true"), "\(body)")
        }
    }

    @Test("writes no record with an id of its own topic while a foreign registry refuses it")
    func foreignFromTheStart() async throws {
        let foreign = ForeignRegistry()
        foreign.state.isRefusing.withLock { $0 = true }
        let network = try EventLoopGroup(count: 1, name: "foreign", world: .posix(log: NoLog()))
        defer { network.shutdown(drainMilliseconds: 0) }
        let listener = try serve(foreign, on: network)
        try await Site.with { site in
            try await site.create("t")
            try await site.startGateway {
                $0.remoteRegistry = ["schema.registry.url": "http://\(listener.endpoint)"]
            }
            // Its own topic would give the record's schema the id 2.
            _ = try await site.ask(
                "POST /subjects/u/versions", [Site.json], #"{"schema":"\"boolean\""}"#,
                at: site.registry)
            let refused = try await produce(site)
            #expect(refused.contains("40301"), "\(refused)")
            foreign.state.isRefusing.withLock { $0 = false }
            let body = try await produce(site)
            #expect(body.contains(#""schema_id":1"#) && body.contains(#""offset":0"#), "\(body)")
        }
    }
}
