import ApusHTTP
import ApusNetworking
import ApusPrimitives
import Testing

@Suite("Reading HTTP requests") struct HTTPRequestTests {
    private static let post = "POST / HTTP/1.1\r\nHost: h\r\n"
    private static let chunked = post + "Transfer-Encoding: Chunked\r\n\r\n"

    /// The bodies, each with a `!` if it ends its connection, and then the status of a refusal.
    private func outcomes(_ text: String, by size: Int) -> [String] {
        var parser = HTTPRequestParser(bodyLimit: 10)
        var found: [String] = []
        let bytes = Bytes(text)
        for start in stride(from: 0, to: bytes.count, by: size) {
            parser.append(bytes.slice(start..<min(start + size, bytes.count)))
            while case let step = parser.next(), step != .needsMore {
                if case .refused(let refusal) = step {
                    return found + ["\(refusal.status.rawValue)"]
                }
                guard case .request(let request) = step else { break }
                found.append((request.body.text ?? "") + (request.keepsAlive ? "" : "!"))
            }
        }
        return found
    }

    @Test("a body has one end, or the request is refused", arguments: [1, 3, 100_000])
    func bodies(size: Int) {
        let (post, chunked) = (Self.post, Self.chunked)
        let next = post + "Content-Length: 1\r\n\r\nz"
        let cases: [(String, [String])] = [
            (chunked + "2;a=\"b\"\r\nab\r\n01\r\nc\r\n0\r\nA: b\r\n\r\n" + next, ["abc", "z"]),
            (chunked + "A\r\n0123456789\r\n0\r\n\r\n", ["0123456789"]),
            (chunked + "A\r\n0123456789\r\n1\r\na\r\n0\r\n\r\n", ["413"]),
            (chunked + "1\na\r\n", ["400"]), (chunked + "1;\nx\r\na\r\n", ["400"]),
            (chunked + "1\r\nab\r\n", ["400"]), (chunked + "1\r\na\n", ["400"]),
            (chunked + "0x1\r\n", ["400"]), (chunked + "+1\r\n", ["400"]),
            (chunked + "1 \r\n", ["400"]), (chunked + "\r\n", ["400"]),
            (chunked + "0\r\n\n", ["400"]), (chunked + "FFFFFFFFFFFFFFFF1\r\n", ["400"]),
            (chunked + "1;" + String(repeating: "a", count: 9000), ["400"]),
            (post + "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n", ["400"]),
            (post + "Transfer-Encoding: gzip, chunked\r\n\r\n", ["501"]),
            (post + "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n", ["501"]),
            (post + "Transfer-Encoding : chunked\r\n\r\n", ["400"]),
            ("POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", ["400"]),
            (post + "Content-Length: +1\r\n\r\n", ["400"]),
            (post + "Content-Length: 1\r\nContent-Length: 01\r\n\r\n", ["400"]),
            (post + "A: b\nContent-Length: 1\r\n\r\nz", ["z!"]),
            ("GET /a\tb HTTP/1.1\r\nHost: h\r\n\r\n", ["400"]),
        ]
        for (text, expected) in cases {
            #expect(outcomes(text, by: size) == expected, "\(text.prefix(99))")
        }
    }

    @Test("a path is split before it is decoded, and the query is kept")
    func targets() {
        func request(_ target: String) -> HTTPRequest? {
            var parser = HTTPRequestParser()
            parser.append(Bytes("GET \(target) HTTP/1.1\r\nHost: h\r\n\r\n"))
            guard case .request(let request) = parser.next() else { return nil }
            return request
        }
        let found = request("http://h:1/a%2Fb/c+%C3%A9/?x=1+%32&flag&x=%zz&y=a=b?")
        #expect(found?.segments == ["a/b", "c+é"])
        #expect(found?.query.all("x") == ["1 2", "%zz"])
        #expect(["flag", "y", "z"].map { found?.query[$0] } == ["", "a=b?", nil])
        #expect(["/", "/%", "/%ff"].map { request($0)?.segments } == [[], nil, nil])
    }
}

@Suite("Serving HTTP") struct HTTPServerTests {
    /// Echoes bodies: at once, or for `/later` in a later turn. It hands `/flow` to the test.
    private final class Service: HTTPService {
        static let bodyLimit = 100
        let exchanges = Inbox<HTTPExchange>()

        func respond(
            to request: HTTPRequest, on connection: any Connection,
            _ completion: @escaping @Sendable (HTTPResponse) -> Void
        ) {
            let response = HTTPResponse(.ok, contentType: "a/b", body: request.body)
            guard request.path == "/later" else { return completion(response) }
            connection.loop.execute { completion(response) }
        }

        func takeOver(_ head: HTTPRequest) -> ((HTTPExchange) -> Void)? {
            guard head.path == "/flow" else { return nil }
            return { self.exchanges.add($0) }
        }

        func response(to _: HTTPRefusal, on _: any Connection) -> HTTPResponse? { nil }
        func closed(_: any Connection) {}
    }

    private let service = Service()
    private let fixture: Fixture
    private let port: UInt16

    init() throws {
        fixture = try Fixture(onFrame: echo)
        var options = ListenerOptions()
        options.connection.framing = .none
        options.connection.sendBufferBytes = 4096
        port = try fixture.group.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "HTTP", options: options
        ) { [service] in HTTPConnection($0, service: service, clock: PosixClock()) }.endpoint.port
    }

    private func post(_ path: String, _ rest: String) throws -> RawClient {
        let client = try RawClient(port: port)
        try client.send("POST \(path) HTTP/1.1\r\nHost: h\r\n\(rest)")
        return client
    }

    private func read(_ exchange: HTTPExchange, within limit: Int64 = 600_000) throws -> String? {
        let pieces = Inbox<Result<Bytes?, HTTPRefusal>>()
        exchange.read(withinMilliseconds: limit, pieces.add)
        switch try pieces.next() {
        case .success(let piece): return piece?.text
        case .failure(let refusal): return "\(refusal.status.rawValue)"
        }
    }

    @Test("pipelined requests are answered in order, also after the peer has ended its sending")
    func pipelining() throws {
        let client = try RawClient(port: port)
        let requests = (100..<500).map {
            "POST \($0 % 50 == 0 ? "/later" : "/") HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\n\($0)"
        }
        try client.send(requests.joined())
        client.endSending()
        let length = try client.head().utf8.count + 3
        #expect(try client.text(3) == "100")
        let bodies = try (101..<500).map { _ in Int(try client.text(length).suffix(3)) }
        #expect(bodies == Array(101..<500) && client.sawEnd())
    }

    @Test("a client that expects it is told to continue, unless the answer needs no body")
    func continuing() throws {
        let waiting = "Expect: 100-Continue\r\nContent-Length: 2\r\n\r\n"
        let client = try post("/", waiting)
        #expect(try client.head() == "HTTP/1.1 100 Continue\r\n\r\n")
        try client.send("ab")
        #expect(try client.head().hasPrefix("HTTP/1.1 200") && client.text(2) == "ab")

        let refused = try post("/flow", waiting)
        try service.exchanges.next().respond(HTTPResponse(.unauthorized, contentType: "a/b"))
        let head = try refused.head()
        #expect(head.hasPrefix("HTTP/1.1 401") && head.contains("close") && refused.sawEnd())
    }

    @Test("a request and its response flow at once, and the connection goes on")
    func bothWays() throws {
        let client = try post("/flow", "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
        let exchange = try service.exchanges.next()
        #expect(try read(exchange) == "a")
        exchange.begin(HTTPResponse(.ok, contentType: "a/b", body: Bytes("A")))
        #expect(try client.head().contains("chunked") && client.text(6) == "1\r\nA\r\n")
        try client.send("1\r\nb\r\n0\r\n\r\nPOST /flow HTTP/1.1\r\nHost: h\r\n\r\n")
        #expect(try [read(exchange), read(exchange)] == ["b", nil])
        exchange.end()
        #expect(try client.text(5) == "0\r\n\r\n")
        try service.exchanges.next().respond(HTTPResponse(.noContent, contentType: "a/b"))
        #expect(try !client.head().contains("Content-"))
    }

    @Test("a body that the service did not read is not taken for a request")
    func unread() throws {
        let hidden = "POST /flow HTTP/1.1\r\nHost: h\r\n\r\n"
        let client = try post("/flow", "Content-Length: \(hidden.utf8.count)\r\n\r\n")
        try service.exchanges.next().respond(HTTPResponse(.forbidden, contentType: "a/b"))
        #expect(try client.head().hasPrefix("HTTP/1.1 403"))
        try client.send(hidden + "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        #expect(try client.head().hasPrefix("HTTP/1.1 200"))
    }

    @Test("a read fails if the body is malformed, cut short or late")
    func failedReads() throws {
        let malformed = try post("/flow", "Transfer-Encoding: chunked\r\n\r\n1\r\naX")
        let first = try service.exchanges.next()
        #expect(try [read(first), read(first)] == ["a", "400"])
        first.respond(HTTPResponse(.badRequest, contentType: "a/b"))
        #expect(try malformed.head().contains("close"))
        let late = try post("/flow", "Content-Length: 1\r\n\r\n")
        #expect(try read(service.exchanges.next(), within: 1) == "408")
        late.close()
        try post("/flow", "Content-Length: 1\r\n\r\n").close()
        #expect(try read(service.exchanges.next()) == "400")
    }

    @Test("a write completes only when the peer reads, and the service learns that it has left")
    func backPressure() throws {
        let client = try post("/flow", "\r\n")
        let exchange = try service.exchanges.next()
        let (left, done, results) = (Tally(), Tally(), Inbox<Bool>())
        exchange.whenPeerLeaves(left.add)
        exchange.begin(HTTPResponse(.ok, contentType: "a/b"))
        exchange.write(Bytes([UInt8](repeating: 0, count: 16 << 20))) {
            done.add()
            results.add($0)
        }
        _ = try client.head()
        fixture.settle()
        #expect(done.count == 0 && left.count == 0)
        client.close()
        #expect(try left.wait() && !results.next())
    }
}

extension RawClient {
    fileprivate func send(_ text: String) throws { try write(Array(text.utf8)) }

    fileprivate func text(_ count: Int) throws -> String {
        String(decoding: try read(count), as: UTF8.self)
    }

    fileprivate func head() throws -> String {
        var bytes = try read(4)
        while bytes.suffix(4) != [13, 10, 13, 10] { bytes += try read(1) }
        return String(decoding: bytes, as: UTF8.self)
    }
}
