import ApusJSONText
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Testing

struct Answer {
    let status: Int
    /// In lower case.
    let head: String
    var body = ""

    var json: JSONValue { (try? JSONValue(parsing: body)) ?? .null }
    /// The body's `error_code`, or else the status.
    var code: Int { json["error_code"]?.int ?? status }

    var lines: [JSONValue] {
        body.split(separator: "\r\n").compactMap { try? JSONValue(parsing: String($0)) }
    }

    /// One member of each element of a list in the body, as JSON.
    func each(_ member: String, of list: String = "records") -> [String] {
        (json[list]?.elements ?? []).map { $0[member]?.compact ?? "" }
    }

    var cursor: String { json["cursor"]?.text ?? "" }
}

/// One HTTP connection that a test speaks over. It blocks no thread, since the gateway needs them.
final class Wire {
    private final class Handler: ConnectionHandler {
        let sink: AsyncStream<Bytes>.Continuation
        init(_ sink: AsyncStream<Bytes>.Continuation) { self.sink = sink }
        func received(frame: Bytes, on _: any Connection) { sink.yield(frame) }
        func closed(_: any Connection, reason _: String) { sink.finish() }
    }

    private let connection: any Connection
    private var input: AsyncStream<Bytes>.Iterator
    private var buffer: [UInt8] = []

    init(_ url: String, _ network: any Network, tls: TLSContext? = nil) async throws {
        let port = try #require(url.split(separator: ":").last.flatMap { UInt16($0) })
        var options = ConnectionOptions()
        (options.framing, options.tls) = (.none, tls)
        options.idleMilliseconds = HangDeadline.milliseconds
        let (stream, sink) = AsyncStream<Bytes>.makeStream()
        input = stream.makeAsyncIterator()
        connection = try await withCheckedThrowingContinuation { opened in
            network.connect(
                to: Endpoint(host: tls == nil ? "127.0.0.1" : "localhost", port: port),
                on: network.loops[0], options: options,
                timeoutMilliseconds: HangDeadline.milliseconds,
                makeHandler: { connection in
                    opened.resume(returning: connection)
                    return Handler(sink)
                }, failed: { opened.resume(throwing: $0) })
        }
    }

    deinit { close() }

    func close() { connection.close("the test is done") }

    func send(_ text: String) {
        connection.loop.execute { [connection] in connection.send([.bytes(Bytes(text))]) }
    }

    func send(_ line: String, _ fields: [String]) {
        let host = fields.contains { $0.hasPrefix("Host:") } ? [] : ["Host: localhost"]
        send((["\(line) HTTP/1.1"] + host + fields + ["", ""]).joined(separator: "\r\n"))
    }

    func send(chunk: String) { send("\(String(chunk.utf8.count, radix: 16))\r\n\(chunk)\r\n") }

    private func take(_ count: Int) async throws -> String {
        while buffer.count < count { try await receive() }
        defer { buffer.removeFirst(count) }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }

    private func take(through end: String) async throws -> String {
        while true {
            if let found = buffer.firstRange(of: end.utf8) {
                return try await take(found.upperBound)
            }
            try await receive()
        }
    }

    private func receive() async throws {
        let bytes = await input.next()
        buffer += try #require(bytes, "the connection has closed").array
    }

    /// Without its body, if that comes in chunks.
    func answer() async throws -> Answer {
        let head = try await take(through: "\r\n\r\n").lowercased()
        var answer = Answer(status: Int(head.dropFirst(9).prefix(3)) ?? 0, head: head)
        if let field = head.firstRange(of: "content-length: ") {
            answer.body = try await take(
                Int(head[field.upperBound...].prefix(while: \.isNumber)) ?? 0)
        }
        return answer
    }

    /// Empty at the end of the body.
    func chunk() async throws -> String {
        let size = Int(try await take(through: "\r\n").dropLast(), radix: 16)
        let content = try await take(size ?? 0)
        _ = try await take(2)
        return content
    }

    /// The next chunk that has `text`.
    func chunk(with text: String) async throws -> String {
        while true {
            let chunk = try await chunk()
            if chunk.contains(text) || chunk.isEmpty { return chunk }
        }
    }
}
