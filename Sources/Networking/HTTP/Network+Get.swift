package import ApusPrimitives

/// The body of a POST, and the credentials that go with it.
package struct HTTPForm: Sendable, Unprintable {
    fileprivate let body: String
    fileprivate let authorization: String

    /// - Parameter authorization: the header's value, without a line break.
    package init(_ body: String, authorization: [UInt8]) {
        self.body = body
        self.authorization = String(decoding: authorization, as: UTF8.self)
    }
}

extension Network {
    /// Fetches a document over a connection of its own, without blocking. Follows no redirect and
    /// uses no proxy. May be called from any thread.
    ///
    /// - Parameters:
    ///   - form: makes the request a POST.
    ///   - tls: a client's context. Needed for `https`, ignored for `http`.
    ///   - timeoutMilliseconds: for everything, from looking up the name to the last byte.
    ///   - completion: called once, on `loop`, unless the loop has ended.
    package func get(
        _ address: HTTPAddress, posting form: HTTPForm? = nil, tls: TLSContext?,
        on loop: any EventLoop, byteLimit: Int,
        timeoutMilliseconds: Int64,
        completion: @escaping @Sendable (Result<Bytes, HTTPFailure>) -> Void
    ) {
        if address.isEncrypted, tls == nil {
            return loop.execute { completion(.failure(HTTPFailure("https needs TLS settings"))) }
        }
        var options = ConnectionOptions()
        options.framing = .none
        options.tls = address.isEncrypted ? tls : nil
        var head = [
            "\(form == nil ? "GET" : "POST") \(address.target) HTTP/1.1",
            "Host: \(address.authority)", "User-Agent: apus", "Accept: application/json, */*",
            "Accept-Encoding: identity", "Connection: close",
        ]
        if let form {
            head += [
                "Authorization: \(form.authorization)",
                "Content-Type: application/x-www-form-urlencoded",
                "Content-Length: \(form.body.utf8.count)",
            ]
        }
        let request = Bytes(head.joined(separator: "\r\n") + "\r\n\r\n" + (form?.body ?? ""))
        let deadline = loop.now.adding(milliseconds: timeoutMilliseconds)
        connect(
            to: address.endpoint, on: loop, options: options,
            timeoutMilliseconds: timeoutMilliseconds,
            makeHandler: { connection in
                loop.execute { connection.send([.bytes(request)]) }
                let timer = loop.schedule(at: deadline) {
                    connection.close("no response within \(timeoutMilliseconds) ms")
                }
                return Download(byteLimit: byteLimit) { outcome in
                    loop.cancel(timer)
                    completion(outcome)
                }
            },
            failed: { completion(.failure(HTTPFailure("\($0)"))) })
    }
}

/// Collects a response. Reports it when the connection is closed, which happens exactly once.
private final class Download: ConnectionHandler {
    private var parser: HTTPResponseParser
    private var body: [UInt8]?
    private var failure: HTTPFailure?
    private let completion: (Result<Bytes, HTTPFailure>) -> Void

    init(byteLimit: Int, completion: @escaping (Result<Bytes, HTTPFailure>) -> Void) {
        parser = HTTPResponseParser(byteLimit: byteLimit)
        self.completion = completion
    }

    func received(frame: Bytes, on connection: any Connection) {
        do {
            body = try parser.take(frame.array)
            if body != nil { connection.close("the document is complete") }
        } catch {
            failure = error
            connection.close(error.description)
        }
    }

    func closed(_ connection: any Connection, reason: String) {
        // After any other end the body may be cut short.
        if reason == SocketConnection.closedByPeer { body = parser.bodyAtClose }
        completion(body.map { .success(Bytes($0)) } ?? .failure(failure ?? HTTPFailure(reason)))
    }
}
