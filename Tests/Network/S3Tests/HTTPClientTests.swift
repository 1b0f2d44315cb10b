import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusHTTP
@testable import ApusNetworking

@Suite("The HTTP client") struct HTTPClientTests {
    private func client(
        _ server: MockServer, _ change: (inout HTTPClient.Options) throws -> Void = { _ in }
    ) throws -> HTTPClient {
        var (options, settings) = (HTTPClient.Options(), TLSSettings(isServer: false))
        settings.trusted = try MockServer.certificate("ca.pem")
        options.tls = try TLSContext(settings)
        options.silenceMilliseconds = HangDeadline.milliseconds
        options.keptMilliseconds = HangDeadline.milliseconds
        try change(&options)
        return HTTPClient(network: server.network, on: server.network.loops[0], options: options)
    }

    private func send(_ method: String, _ url: String, body: [Payload] = [], by client: HTTPClient)
        throws -> HTTPReply
    {
        let call = HTTPCall(method, try HTTPAddress(url), body: body, byteLimit: 5)
        return try outcome { client.send(call, completion: $0) }
    }

    @Test("replies of every kind leave the connection ready for the next call")
    func kept() throws {
        let cases: [(String, MockServer.Answer, Int, String)] = [
            ("GET", .status(200, "hello", "X-A: B", "x-a: c"), 200, "hello"),
            ("PUT", .status(409, "longer than the limit"), 409, "longer than the limit"),
            ("HEAD", .raw("HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n"), 200, ""),
            ("DELETE", .raw("HTTP/1.1 204 No Content\r\n\r\n"), 204, ""),
            (
                "POST",
                .raw(
                    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nA: b\r\n\r\n"
                ), 200, "hi"
            ),
            ("GET", .status(200, "", "Connection: Close"), 200, ""), ("GET", .status(200), 200, ""),
        ]
        let server = try MockServer(cases.map(\.1))
        let client = try client(server)
        let replies = try cases.map { try send($0.0, server.url, by: client) }
        #expect(replies.map(\.status) == cases.map(\.2))
        #expect(replies.map(\.body.text) == cases.map(\.3))
        #expect(replies[0].fields["x-a"] == "B, c")
        let connections = server.requests.map(\.connection)
        #expect(Set(connections.dropLast()).count == 1 && Set(connections).count == 2)
    }

    @Test("a kept connection that closes costs only a call that must not be repeated")
    func stale() throws {
        let server = try MockServer([.status(200), .close, .status(201), .close])
        let client = try client(server)
        #expect(
            try (0..<2).map { _ in try send("GET", server.url, by: client).status } == [200, 201])
        #expect(throws: HTTPFailure.self) { try send("POST", server.url, by: client) }
        #expect(throws: HTTPFailure.self) { try send("GET", server.url, by: client) }
        #expect(server.requests.count == 5)
    }

    @Test("a long body comes from memory and files, unless the server refuses it first")
    func longBody() throws {
        let content = Bytes(String(repeating: "0123456789a", count: 30_000))
        for expectation in [MockServer.Expectation.allows, .ignores, .answers] {
            let server = try MockServer([.status(403)], isEncrypted: true, expectation: expectation)
            try server.world.files.replace("/f", with: content)
            let region = FileRegion(
                file: try server.world.files.open("/f", .read), position: 1,
                count: content.count - 1)
            let body: [Payload] = [.bytes(content), .bytes(.empty), .file(region)]
            let reply = try send(
                "PUT", "https://127.0.0.1:\(server.port)", body: body, by: client(server))
            let expected = expectation == .answers ? [] : content.array + content.array.dropFirst()
            let isWhole = Bytes(server.requests[0].body) == Bytes(expected)
            #expect(reply.status == 403 && isWhole)
        }
    }

    @Test("a body can be streamed, and an error's body is cut")
    func bodies() throws {
        let server = try MockServer([
            .status(200, "a"), .status(500, String(repeating: "x", count: 70_000)),
        ])
        let (client, pieces) = (try client(server), Inbox<Bytes>())
        var call = HTTPCall("GET", try HTTPAddress(server.url), byteLimit: 5)
        call.receive = { pieces.add($0) }
        let sizes: [Int] = try (0..<2).map { _ in
            try outcome { client.send(call, completion: $0) }.body.count
        }
        #expect(sizes == [0, 64 << 10])
        #expect(try pieces.next().text == "a")
    }

    @Test("a flowing body comes at its receiver's pace, until the call is cancelled")
    func flowing() throws {
        let count = 4 << 20
        let head = "HTTP/1.1 200 OK\r\nContent-Length: \(count + 1)\r\n\r\n"
        let server = try MockServer([.raw(head + String(repeating: "x", count: count))])
        let client = try client(server)
        let pieces = Inbox<(count: Int, proceed: @Sendable () -> Void)>()
        let unanswered = Guarded(0)
        let ends = Inbox<String>()
        let cancel = client.stream(
            HTTPCall("GET", try HTTPAddress(server.url), byteLimit: .max),
            to: { piece, proceed in
                unanswered.withLock { $0 += 1 }
                pieces.add((piece.count, proceed))
            }, completion: { result in ends.add(sentence { _ = try result.get() }) })
        var received = 0
        while received < count {
            let piece = try pieces.next()
            received += piece.count
            #expect(unanswered.withLock { exchange(&$0, with: 0) } == 1)
            piece.proceed()
        }
        cancel()
        #expect(try ends.next().contains("cancelled"))
    }

    @Test("silence, a full queue, closing and a line break in a header each fail a call")
    func failures() throws {
        let server = try MockServer([.silence])
        let impatient = try client(server) { $0.silenceMilliseconds = 20 }
        #expect(
            sentence { _ = try send("GET", server.url, by: impatient) }.contains("within 20 ms"))
        let narrow = try client(server) { ($0.maximumConnections, $0.maximumWaiting) = (1, 1) }
        var call = HTTPCall(
            "GET", try HTTPAddress(server.url), fields: [("A", "b\r\nC: d")], byteLimit: 0)
        let ends = Inbox<String>()
        for number in 0..<5 {
            if number == 4 { narrow.close() }
            narrow.send(call) { result in ends.add(sentence { _ = try result.get() }) }
            call.fields = []
        }
        for words in ["line break", "waiting", "closed", "closed", "closed"] {
            #expect(try ends.next().contains(words))
        }
    }

    @Test("https goes through the proxy's tunnel, and the server's name is still checked")
    func tunnel() throws {
        let server = try MockServer([.status(200, "hi")], isEncrypted: true)
        let proxy = try MockServer([.status(407), .tunnel(server.port)])
        let client = try client(proxy) {
            $0.proxy = try HTTPProxy(variables: [
                "HTTPS_PROXY": "http://a:b%40c@127.0.0.1:\(proxy.port)/"
            ])
        }
        let url = "https://localhost:\(server.port)/x"
        #expect(sentence { _ = try send("GET", url, by: client) }.contains("407"))
        for _ in 0..<2 { #expect(try send("GET", url, by: client).body.text == "hi") }
        #expect(
            proxy.requests.map(\.target) == Array(repeating: "localhost:\(server.port)", count: 2))
        #expect(proxy.requests[1].fields["proxy-authorization"] == "Basic YTpiQGM=")
        #expect(server.requests.allSatisfy { $0.fields["proxy-authorization"] == nil })
        // The mock leads every tunnel to the same server.
        let other = "https://127.0.0.2:\(server.port)"
        #expect(sentence { _ = try send("GET", other, by: client) }.contains("another host"))
    }

    @Test("NO_PROXY names hosts, domains and ranges")
    func exceptions() throws {
        let list = "Exact.test, .below.test,*.star.test port.test:8443,10.1.0.0/16,::1"
        let proxy = try #require(
            try HTTPProxy(variables: ["https_proxy": "proxy.test:3128", "NO_PROXY": list]))
        let direct = [
            "exact.test", "a.exact.test", "below.test", "a.star.test", "port.test:8443", "10.1.9.9",
            "[::1]",
        ]
        let carried = ["inexact.test", "port.test", "10.2.0.1"]
        #expect(
            try (direct + carried).filter { proxy.carries(try HTTPAddress("https://\($0)")) }
                == carried)
        #expect(!proxy.carries(try HTTPAddress("http://inexact.test")))
        #expect(try HTTPProxy(variables: ["HTTPS_PROXY": ""]) == nil)
        let refusal = sentence {
            _ = try HTTPProxy(variables: ["HTTPS_PROXY": "socks5://a:hush@b"])
        }
        #expect(refusal.hasPrefix("HTTPS_PROXY") && !refusal.contains("hush"))
    }
}
