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
        /// By id. Avro is the default.
        var types: [Int: SchemaType] = [:]
        /// By subject: the id that `add` has given last.
        var latest: [String: Int] = [:]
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
            let subject = last == "latest" ? request.segments?.dropFirst().first : nil
            guard
                let id = subject.flatMap({ latest[$0] }) ?? Int(last)
                    ?? SchemaGUID(text: last).map({ Int(clamping: $0.value) }),
                schemas.indices.contains(id - 1)
            else { return (.notFound, "{\"error_code\":40403,\"message\":\"Schema not found\"}") }
            let response: JSONValue = [
                "schema": .string(schemas[id - 1]), "id": .integer(id), "version": .integer(id),
                "schemaType": .string((types[id] ?? .avro).rawValue),
            ]
            return (.ok, response.compact)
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

    /// Makes a schema the latest version of a subject.
    ///
    /// - Returns: what frames and encodes a value of it, given as JSON with single quotes.
    func add(_ text: String, _ type: SchemaType = .avro, to subject: String) throws
        -> (String) throws -> [UInt8]
    {
        var budget = SchemaBudget()
        let schema = try ParsedSchema(SchemaSource(type: type, text: json(text)), budget: &budget)
        let id = state.contents.withLock { contents in
            contents.schemas.append(json(text))
            contents.types[contents.schemas.count] = type
            contents.latest[subject] = contents.schemas.count
            return contents.schemas.count
        }
        return { value in
            var budget = SchemaBudget()
            return try schema.encode(
                JSONValue(parsing: json(value)), framedWith: .id(Int32(id)), budget: &budget)
        }
    }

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
