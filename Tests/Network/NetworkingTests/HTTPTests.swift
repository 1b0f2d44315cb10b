import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusHTTP
@testable import ApusNetworking

@Suite("Fetching a document") struct HTTPTests {
    private static let ok = "HTTP/1.1 200 OK\r\n"
    private static let chunked = ok + "Transfer-Encoding: Chunked\r\n\r\n"

    /// Asks a server that sends `response`.
    private func get(
        _ response: String, scheme: String = "http", closes: Bool = true, byteLimit: Int = 5,
        timeout: Int64 = HangDeadline.milliseconds
    ) throws -> String? {
        let server = try TLSContext(TLSPair.settings(isServer: true, "server.pem"))
        let fixture = try Fixture {
            $0.framing = .none
            $0.tls = scheme == "https" ? server : nil
        } onFrame: { request, connection in
            guard request.text?.hasPrefix("GET /keys?a HTTP/1.1\r\nHost: 127.0.0.1:") == true else {
                return connection.close("another request")
            }
            connection.send([.bytes(Bytes(response))])
            if closes { connection.finish("answered") }
        }
        let outcomes = Inbox<Result<Bytes, HTTPFailure>>()
        fixture.group.get(
            try HTTPAddress("\(scheme)://\(fixture.listener.endpoint)/keys?a#b"),
            tls: try TLSContext(TLSPair.settings(isServer: false, nil)), on: fixture.group.loops[0],
            byteLimit: byteLimit, timeoutMilliseconds: timeout
        ) { outcomes.add($0) }
        return try withExtendedLifetime(fixture) { try outcomes.next().get().text }
    }

    @Test(
        "a body ends by its length, its last chunk or the connection's end",
        arguments: [
            ok + "Content-Length: 5\r\n\r\nhello!", ok + "\r\nhello",
            chunked + "2;x=y\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n",
            "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n\(ok)\r\nhello",
        ])
    func bodies(response: String) throws {
        for scheme in ["http", "https"] { #expect(try get(response, scheme: scheme) == "hello") }
        var parser = HTTPResponseParser(byteLimit: 5)
        let replies = try response.utf8.compactMap { try parser.take(Bytes([$0])) }
        let byteByByte = replies.first ?? parser.takeClose(isOrderly: true)
        #expect(byteByByte?.body.text == "hello")
    }

    @Test("a long document comes whole over TLS")
    func long() throws {
        let body = String(repeating: "0123456789", count: 100_000)
        let text = try get("\(Self.ok)\r\n\(body)", scheme: "https", byteLimit: 1 << 20)
        #expect(text?.utf8.count == body.utf8.count)
    }

    @Test("a body of megabytes is whole", arguments: [(2 << 20) - 1, 2 << 20, (4 << 20) + 1])
    func huge(count: Int) throws {
        let body = Bytes(String(repeating: "0123456789", count: count / 10 + 1)).slice(0..<count)
        var parser = HTTPResponseParser(byteLimit: count)
        #expect(try parser.take(Bytes("\(Self.ok)Content-Length: \(count)\r\n\r\n")) == nil)
        #expect(try parser.take(body.slice(0..<7)) == nil)
        #expect(try parser.take(body.slice(7..<count))?.body == body)
    }

    @Test("a bad response fails with its reason")
    func failures() throws {
        let (ok, chunked) = (Self.ok, Self.chunked)
        let cases: [(String, String)] = [
            ("SSH-2.0\r\n", "not HTTP"), ("HTTP/1.1 404 No\r\n", "404"),
            ("HTTP/1.1 302 Found\r\n", "redirects"), ("\(ok)\r\nhello!", "more than 5"),
            ("\(ok)Content-Length: 6\r\n\r\n", "more than 5"),
            ("\(ok)Content-Length: -1\r\n", "not a number"),
            ("\(ok)Content-Length: 1\r\nContent-Length: 2\r\n", "two different"),
            ("\(ok)Content-Length: 5\r\n\r\nhell", "closed"), ("\(chunked)1\r\na\r\n", "closed"),
            ("\(chunked)1\r\na\r\n7fffffffffffffff\r\n", "more than 5"),
            ("\(chunked)1\r\nab\r\n", "longer"),
            (ok + String(repeating: "a", count: 70_000), "head"),
        ]
        for (response, words) in cases {
            let failure = try #require(throws: HTTPFailure.self) { try get(response) }
            #expect(failure.description.contains(words))
        }
    }

    @Test("a server that stalls runs into the time limit")
    func stalls() throws {
        let failure = try #require(throws: HTTPFailure.self) {
            try get(Self.ok + "\r\nhe", closes: false, timeout: 100)
        }
        #expect(failure.description.contains("within 100 ms"))
    }

    @Test("a URL gives host and port, or is refused")
    func addresses() throws {
        #expect(try HTTPAddress("HTTPS://a.example").endpoint.description == "a.example:443")
        #expect(try HTTPAddress("http://[::1]?a").endpoint == Endpoint(host: "::1", port: 80))
        #expect(try HTTPAddress("http://[::1]:8?a").target == "/?a")
        for url in [
            "file:/a", "http://", "http://a:65536", "http://u@a", "http://a/\r\nX:y", "http://::1",
        ] {
            #expect(throws: HTTPFailure.self) { try HTTPAddress(url) }
        }
    }
}
