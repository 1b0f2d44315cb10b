import ApusClient
import ApusHTTP
import ApusJSONText
import ApusNetworking
import ApusPrimitives
import ApusSchemaClient
import ApusSchemas
import Synchronization

/// A registry that checks nothing and can fail on demand. A schema's id is its position from 1 on,
/// and so is the value of its GUID.
final class MockRegistry: Sendable {
    private struct Service: HTTPService {
        static let bodyLimit = 1 << 20
        let state: Shared

        func respond(
            to request: HTTPRequest, on _: any Connection,
            _ completion: @escaping @Sendable (HTTPResponse) -> Void
        ) {
            let (status, body) = state.contents.withLock { $0.respond(to: request) }
            completion(HTTPResponse(status, contentType: "application/json", body: Bytes(body)))
            state.requests.yield()
        }

        func response(to _: HTTPRefusal, on _: any Connection) -> HTTPResponse? { nil }
        func closed(_: any Connection) {}
    }

    struct Contents {
        var schemas: [String] = []
        /// The response to every request.
        var failure: (HTTPStatus, String)?
        var log: [String] = []
        var authorization: String?

        fileprivate mutating func respond(to request: HTTPRequest) -> (HTTPStatus, String) {
            log.append("\(request.method) \(request.path)")
            authorization = request.fields["authorization"]
            if let failure { return failure }
            if let text = (try? JSONValue(request.body))?["schema"]?.text {
                if !schemas.contains(text) { schemas.append(text) }
                return (.ok, "{\"id\":\((schemas.firstIndex(of: text) ?? 0) + 1)}")
            }
            let last = request.segments?.last ?? ""
            guard let id = Int(last) ?? SchemaGUID(text: last).map({ Int(clamping: $0.value) }),
                schemas.indices.contains(id - 1)
            else { return (.notFound, "{\"error_code\":40403,\"message\":\"Schema not found\"}") }
            return (.ok, JSONValue.object(["schema": .string(schemas[id - 1])]).compact)
        }
    }

    private final class Shared: Sendable {
        let contents = Mutex(Contents())
        let requests: AsyncStream<Void>.Continuation

        init(_ requests: AsyncStream<Void>.Continuation) { self.requests = requests }
    }

    let url: String
    private let state: Shared
    private let requests: AsyncStream<Void>
    private let network: EventLoopGroup

    init() throws {
        let (stream, source) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let service = Service(state: Shared(source))
        (requests, state) = (stream, service.state)
        network = try EventLoopGroup(count: 1, name: "mock", world: .posix(log: NoLog()))
        var options = ListenerOptions()
        options.connection.framing = .none
        let listener = try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "HTTP", options: options
        ) { HTTPConnection($0, service: service, clock: PosixClock()) }
        url = "http://127.0.0.1:\(listener.endpoint.port)"
    }

    deinit { network.shutdown(drainMilliseconds: 0) }

    func client() throws -> SchemaRegistry {
        var settings = SchemaRegistrySettings(url)
        settings.timeout = .seconds(600)
        return try SchemaRegistry(settings)
    }

    var contents: Contents { state.contents.withLock { $0 } }

    /// Also empties the log.
    func fail(with failure: (HTTPStatus, String)?) {
        state.contents.withLock { ($0.failure, $0.log) = (failure, []) }
    }

    /// Returns when the log has so many requests. For one task at a time.
    func waitForRequests(_ count: Int) async {
        var news = requests.makeAsyncIterator()
        while contents.log.count < count, await news.next() != nil {}
    }
}

/// Single quotes stand for double ones.
func json(_ text: String) -> String { String(text.map { $0 == "'" ? "\"" : $0 }) }

/// - Parameter fields: each is a name, a blank, and the type with any further members.
func record(_ name: String, _ fields: String...) -> String {
    let list = fields.map { field in
        let parts = field.split(separator: " ", maxSplits: 1)
        return "{'name':'\(parts[0])','type':\(parts[1])}"
    }
    return json("{'type':'record','name':'\(name)','fields':[\(list.joined(separator: ","))]}")
}

/// The error's description, or "no error".
func failure(_ body: () async throws -> some Any) async -> String {
    do { _ = try await body() } catch { return "\(error)" }
    return "no error"
}
