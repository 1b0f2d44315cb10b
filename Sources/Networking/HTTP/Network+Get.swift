package import ApusPrimitives

extension Network {
    /// Fetches a document over a connection of its own, without blocking. Follows no redirect and
    /// uses no proxy. May be called from any thread.
    ///
    /// - Parameters:
    ///   - tls: a client's context. Needed for `https`, ignored for `http`.
    ///   - timeoutMilliseconds: for everything, from looking up the name to the last byte.
    ///   - completion: called once, on `loop`, unless the loop has ended.
    package func get(
        _ address: HTTPAddress, tls: TLSContext?, on loop: any EventLoop, byteLimit: Int,
        timeoutMilliseconds: Int64,
        completion: @escaping @Sendable (Result<Bytes, HTTPFailure>) -> Void
    ) {
        if address.isEncrypted, tls == nil {
            return loop.execute { completion(.failure(HTTPFailure("https needs TLS settings"))) }
        }
        var options = ConnectionOptions()
        options.framing = .none
        options.tls = address.isEncrypted ? tls : nil
        let request = Bytes(
            "GET \(address.target) HTTP/1.1\r\nHost: \(address.authority)\r\nUser-Agent: apus\r\n"
                + "Accept: */*\r\nAccept-Encoding: identity\r\nConnection: close\r\n\r\n")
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
            connection.close(error.description)
        }
    }

    func closed(_ connection: any Connection, reason: String) {
        // After any other end the body may be cut short.
        if reason == SocketConnection.closedByPeer { body = parser.bodyAtClose }
        completion(body.map { .success(Bytes($0)) } ?? .failure(HTTPFailure(reason)))
    }
}
