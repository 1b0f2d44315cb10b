internal import ApusClient
internal import ApusHTTP
package import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import Synchronization

/// Calls a registry's routes over HTTP. For any thread. Its event loop ends with the last reference.
///
/// A call goes to the instance that responded last. After a failure that may pass it goes to the next
/// one, and pauses once all have been tried.
package final class RegistryConnection: Sendable {
    private struct State {
        var current = 0
        var wasReached = false
    }

    private static let mediaType = "application/vnd.schemaregistry.v1+json"
    private static let responseBytes = 64 << 20

    private let servers: [SchemaRegistrySettings.Server]
    private let timeout: Duration
    private let network: EventLoopGroup
    private let client: HTTPClient
    private let state = Mutex(State())

    init(_ settings: SchemaRegistrySettings) throws(SchemaRegistryError) {
        guard settings.timeout > .zero else {
            throw SchemaRegistryError(.invalidSettings, "the timeout must be above 0")
        }
        (servers, timeout) = (try settings.servers(), min(settings.timeout, .seconds(Int32.max)))
        let world = World.posix(log: NoLog())
        var options = HTTPClient.Options()
        if servers.contains(where: { $0.url.lowercased().hasPrefix("https:") }) {
            options.tls = try settings.tlsContext(files: world.files)
        }
        do { network = try EventLoopGroup(count: 1, name: "registry", world: world) } catch {
            throw SchemaRegistryError(.unavailable, "\(error)")
        }
        client = HTTPClient(network: network, on: network.loops[0], options: options)
    }

    /// No completion refers to this object, so this never runs on the loop.
    deinit {
        client.close()
        network.shutdown(drainMilliseconds: 0)
    }

    /// Without secrets.
    package var url: String { servers.map(\.url).joined(separator: ",") }

    /// - Parameter path: its segments, which are escaped here.
    /// - Throws: `SchemaRegistryError` or `CancellationError`.
    @discardableResult package func call(
        _ method: String, _ path: [String], query: [(name: String, value: String)] = [],
        body: JSONValue? = nil
    ) async throws -> JSONValue {
        // Registries ignore a final slash, so `/config/` would mean the defaults of all subjects.
        if path.contains(where: \.isEmpty) {
            throw SchemaRegistryError(.rejected, "the name of the subject is empty")
        }
        let parameters = query.map { "\($0.name)=\(HTTPAddress.escaped($0.value))" }
        let target =
            path.map { "/" + HTTPAddress.escaped($0) }.joined()
            + (query.isEmpty ? "" : "?" + parameters.joined(separator: "&"))
        let deadline = ContinuousClock.now + timeout
        var backoff = Backoff(100...1000)
        let first = state.withLock { $0.current }
        var attempts = 0
        while true {
            let index = (first + attempts) % servers.count
            attempts += 1
            do {
                return try await attempt(method, target, body, at: index, by: deadline)
            } catch let error as SchemaRegistryError where error.kind == .unavailable {
                let pause = Duration.milliseconds(
                    attempts % servers.count == 0 ? backoff.next() : 0)
                // A repeated deletion would be told that there is nothing to delete.
                let rounds = method == "DELETE" ? 1 : state.withLock { $0.wasReached } ? 1 << 20 : 3
                guard attempts < rounds * servers.count, .now + pause < deadline else {
                    throw error
                }
                try await Task.sleep(for: pause)
            }
        }
    }

    private func send(_ given: HTTPCall, within time: Duration) async throws
        -> Result<HTTPReply, HTTPFailure>
    {
        var call = given
        call.timeoutMilliseconds = max(Int64(time / .milliseconds(1)), 1)
        let outcome = Promise<Result<HTTPReply, HTTPFailure>>()
        client.send(call) { outcome.finish(.success($0)) }
        return try await outcome.value
    }

    private func attempt(
        _ method: String, _ target: String, _ body: JSONValue?, at index: Int,
        by deadline: ContinuousClock.Instant
    ) async throws -> JSONValue {
        let server = servers[index]
        var call = HTTPCall(
            method, try HTTPAddress(server.url + target),
            fields: [("Accept", "\(Self.mediaType), application/json")],
            byteLimit: Self.responseBytes)
        if let body {
            call.fields.append(("Content-Type", Self.mediaType))
            call.body = [.bytes(body.bytes())]
        }
        if let secret = server.authorization {
            call.fields.append(("Authorization", String(decoding: secret.exposed, as: UTF8.self)))
        }
        // Registering a schema again changes nothing.
        call.isRepeatable = true
        // A silent instance leaves time for the others.
        let share = min(deadline - .now, timeout / servers.count)
        switch try await send(call, within: share) {
        case .failure(let failure):
            // TLS names the setting of Kafka's clients.
            let reason = failure.description.replacing(" ssl.", with: " schema.registry.ssl.")
            throw SchemaRegistryError(
                failure.cause == .connection ? .unavailable : .malformedResponse,
                "the schema registry at \(server.url): \(reason)")
        case .success(let reply):
            state.withLock { $0.wasReached = true }
            let json = try Self.json(of: reply, from: server.url)
            state.withLock { $0.current = index }
            return json
        }
    }

    private static func json(of reply: HTTPReply, from url: String) throws(SchemaRegistryError)
        -> JSONValue
    {
        let json = reply.status == 204 ? .null : try? JSONValue(reply.body)
        if reply.isSuccess, let json { return json }
        let code = json?["error_code"]?.int
        let kind: SchemaRegistryError.Kind =
            switch reply.status {
            case 401, 403: .denied
            case 408, 429, 500, 502...504: .unavailable
            case _ where code == nil: .malformedResponse
            // A plain 404 is about the route, and may come from a proxy.
            case 404: code == 404 ? .rejected : .notFound
            case 409: .incompatible
            case 422 where code == 42201: .invalidSchema
            default: .rejected
            }
        guard let code, let message = json?["message"]?.text else {
            let advice = kind == .denied ? "check the login" : "check the URL"
            throw SchemaRegistryError(
                kind,
                "the schema registry at \(url) responded with status \(reply.status)"
                    + (kind == .unavailable ? "" : " and not as a registry does; \(advice)"),
                code: code)
        }
        let prefix =
            kind == .unavailable || kind == .denied ? "the schema registry at \(url): " : ""
        throw SchemaRegistryError(kind, "\(prefix)\(message) (error \(code))", code: code)
    }
}
