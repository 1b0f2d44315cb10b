import ApusClient
import ApusHTTP
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("A proxy whose registry has not named its topic")
struct AssumedRegistryTests {
    /// Knows `"long"` as id 1, and names no topic.
    private struct ForeignRegistry: HTTPService {
        final class Switch: Sendable {
            let isRefusing = Guarded(false)
            let polls = Guarded(0)
        }
        static let bodyLimit = 1 << 10
        let state = Switch()

        func respond(
            to request: HTTPRequest, on _: any Connection,
            _ completion: @escaping @Sendable (HTTPResponse) -> Void
        ) {
            if request.path == "/" { state.polls.withLock { $0 += 1 } }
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

    @Test(
        "uses its own topic while it cannot call the registry only if it is told to, and that exists",
        arguments: [
            ("_schemas", "", false), ("_schemas", "optional", true), ("_schemas", "login", false),
            ("none", "optional", false),
        ])
    func untrusted(topic: String, setting: String, works: Bool) async throws {
        try await Site.with { site in
            try await site.create("t")
            try await site.startGateway {
                $0.registry[0].isEncrypted = true
                $0.tls["ssl.keystore.location"] = Site.certificate("server.pem")
            }
            let url = site.registry
            try await site.startGateway {
                ($0.registry, $0.recordsUseSchemas, $0.topic) = ([], true, topic)
                $0.remoteRegistry = ["schema.registry.url": url]
                if !setting.isEmpty { $0.requiresRemoteRegistry = false }
                if setting == "login" { $0.remoteRegistry["basic.auth.user.info"] = "a:b" }
            }
            for _ in 1...2 {
                let body = try await produce(site)
                #expect(body.contains(works ? #""schema_id":1"# : "50301"), "\(body)")
            }
            #expect(site.log.has("remove schema.registry.required=false") == works)
        }
    }

    @Test(
        "does not use a topic in which the registry's id means another schema",
        arguments: [("long", #""schema_id":1"#), ("boolean", "40301")])
    func contradicted(stored: String, expected: String) async throws {
        let foreign = ForeignRegistry()
        let network = try EventLoopGroup(count: 1, name: "foreign", world: .posix(log: NoLog()))
        defer { network.shutdown(drainMilliseconds: 0) }
        let listener = try serve(foreign, on: network)
        try await Site.with { site in
            try await site.create("t")
            try await site.startGateway {
                $0.remoteRegistry = ["schema.registry.url": "http://\(listener.endpoint)"]
                $0.requiresRemoteRegistry = false
            }
            _ = try await site.ask(
                "POST /subjects/u/versions", [Site.json], #"{"schema":"\"\#(stored)\""}"#,
                at: site.registry)
            #expect(try await produce(site).contains(#""schema_id":1"#))
            foreign.state.isRefusing.withLock { $0 = true }
            let body = try await produce(site)
            #expect(body.contains(expected), "\(body)")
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

    @Test("polls the registry more often once it falls back, so that it notices an outage soon")
    func pollsWhileAssuming() async throws {
        let (working, failing) = (ForeignRegistry(), ForeignRegistry())
        failing.state.isRefusing.withLock { $0 = true }
        let network = try EventLoopGroup(count: 1, name: "foreign", world: .posix(log: NoLog()))
        defer { network.shutdown(drainMilliseconds: 0) }
        let listeners = try [working, failing].map { try serve($0, on: network) }
        try await Site.with { site in
            try await site.create("t")
            for listener in listeners {
                try await site.startGateway {
                    $0.remoteRegistry = ["schema.registry.url": "http://\(listener.endpoint)"]
                    $0.requiresRemoteRegistry = false
                    $0.watchMilliseconds = 20
                }
            }
            #expect(try await produce(site).contains(#""schema_id":1"#))
            // The other proxy is the measure, so the machine's speed does not matter.
            let before = working.state.polls.withLock { $0 }
            failing.state.polls.withLock { $0 = 0 }
            try await eventually {
                let usual = working.state.polls.withLock { $0 } - before
                return failing.state.polls.withLock { $0 } > 2 * usual + 10
            }
        }
    }
}
