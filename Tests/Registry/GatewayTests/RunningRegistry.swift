import ApusBrokerHarness
import ApusClient
import ApusJSONText
import ApusPrimitives

@testable import ApusGateway
@testable import ApusHTTP
@testable import ApusNetworking

/// A registry on a broker of this process. Requests go straight to its routes.
struct RunningRegistry: Sendable {
    private struct Silence: LogSink {
        let minimum = LogLevel.error
        func write(_ level: LogLevel, _ line: String) {}
    }

    let registry: Registry
    private let task: Task<UnusableTopic?, Never>

    static func broker(port: UInt16 = 0) throws -> TestBroker {
        try TestBroker(["transaction.state.log.num.partitions=1"], port: port)
    }

    /// Returns once it has loaded. Throws `UnusableTopic` if it refuses the topic.
    init(_ broker: TestBroker, _ change: (inout GatewaySettings) -> Void = { _ in }) async throws {
        var settings = GatewaySettings()
        settings.kafka = KafkaSettings(broker.address)
        // The machine may be very busy.
        settings.writeMilliseconds = 600_000
        change(&settings)
        let registry = try Registry(settings, world: .posix(log: Silence()))
        let (loaded, source) = AsyncStream<Void>.makeStream()
        self.registry = registry
        task = Task {
            defer { source.finish() }
            return await registry.run { source.yield() }
        }
        for await _ in loaded { return }
        if let failure = await task.value { throw failure }
    }

    func stop() async {
        task.cancel()
        _ = await task.value
    }

    /// The status and the body.
    ///
    /// - Parameter line: the method and the target.
    func call(
        _ line: String, _ body: String = "", fields: [String: String] = [:],
        rights: (any SubjectRights)? = nil
    )
        async -> String
    {
        let parts = line.split { $0 == " " || $0 == "?" }.map(String.init)
        var request = HTTPRequest(
            method: parts[0], path: parts[1], isModern: true, keepsAlive: true)
        (request.fields, request.body) = (fields, Bytes(body))
        if parts.count > 2 { request.query = HTTPQuery(parts[2]) }
        return await withCheckedContinuation { done in
            RegistryRoutes(registry: registry).respond(to: request, rights: rights) {
                done.resume(returning: "\($0.status.rawValue) \($0.body.text ?? "")")
            }
        }
    }
}

func schemaBody(_ text: String, _ more: JSONMembers = JSONMembers()) -> String {
    var members = more
    members["schema"] = .string(text)
    return JSONValue.object(members).compact
}
