package import ApusPrimitives

/// What an HTTP listener serves. Called on the connection's loop.
package protocol HTTPService: Sendable {
    /// A request with a longer body is refused.
    static var bodyLimit: Int { get }

    /// Calls `completion` once, on any thread.
    func respond(
        to request: HTTPRequest, on connection: any Connection,
        _ completion: @escaping @Sendable (HTTPResponse) -> Void)

    /// The response to a request that is malformed or too slow, or nil to send none. The connection then closes,
    /// because nobody knows where the next request begins.
    func response(to refusal: HTTPRefusal, on connection: any Connection) -> HTTPResponse?

    func closed(_ connection: any Connection)
}

/// The server's side of one HTTP connection, which must be without framing.
///
/// It reads a request, waits for the service's response, sends it, and then reads the next request. It is muted in
/// between, so it holds at most one request and one piece of a response.
package final class HTTPConnection: ConnectionHandler {
    /// From the first byte of a request to its last.
    private static let requestMilliseconds: Int64 = 10_000
    /// How much of a streamed body is produced at a time.
    private static let pieceBytes = 32 << 10

    private let connection: any Connection
    private let service: any HTTPService
    private let clock: any Clock
    /// Ends when the connection closes.
    private let scope: Scope
    private let timeout: Alarm
    private var parser: HTTPRequestParser

    package init(_ connection: any Connection, service: any HTTPService, clock: any Clock) {
        self.connection = connection
        self.service = service
        self.clock = clock
        scope = Scope(on: connection.loop)
        timeout = Alarm(in: scope)
        parser = HTTPRequestParser(bodyLimit: type(of: service).bodyLimit)
    }

    package func received(frame: Bytes, on _: any Connection) {
        parser.append(frame)
        readRequest()
    }

    package func closed(_: any Connection, reason _: String) {
        scope.end()
        service.closed(connection)
    }

    private func readRequest() {
        switch parser.next() {
        case .needsMore:
            guard parser.isAmidRequest, !timeout.isSet else { return }
            timeout.set(after: Self.requestMilliseconds) { [self] in
                let text = "The request took more than \(Self.requestMilliseconds) ms."
                refuse(HTTPRefusal(.requestTimeout, text))
            }
        case .refused(let refusal): refuse(refusal)
        case .request(let request):
            timeout.cancel()
            connection.mute()
            let slot = connection.reserveReply()
            service.respond(
                to: request, on: connection,
                scope.callback { [self] in send($0, to: request, in: slot) })
        }
    }

    private func refuse(_ refusal: HTTPRefusal) {
        timeout.cancel()
        guard let response = service.response(to: refusal, on: connection) else {
            return connection.close(refusal.sentence)
        }
        send(response, to: nil, in: connection.reserveReply())
    }

    /// - Parameter request: nil if it could not be read.
    private func send(_ response: HTTPResponse, to request: HTTPRequest?, in slot: ReplySlot) {
        var (content, rest) = (response.body, response.stream)
        if let first = rest?.nextPiece(limit: Self.pieceBytes) { content = first }
        if rest?.isAtEnd == true { rest = nil }
        let isChunked = rest != nil && request?.isModern == true
        // An HTTP/1.0 client can tell the end of a streamed body only by the end of the connection.
        let keepsAlive = request?.keepsAlive == true && (rest == nil || isChunked)
        let length: HTTPResponse.Length =
            isChunked
            ? .chunked : rest != nil || response.omitsLength ? .unknown : .known(content.count)
        var payloads = [
            Payload.bytes(response.head(length, keepsAlive: keepsAlive, at: clock.wall()))
        ]
        if request?.method == "HEAD" {
            rest = nil
        } else {
            payloads += isChunked ? HTTPChunk.pieces(content) : [.bytes(content)]
        }
        send(payloads, in: slot, then: rest, isChunked: isChunked, keepsAlive: keepsAlive)
    }

    /// Sends `payloads`, and then each piece of `rest` when the one before has left.
    private func send(
        _ payloads: [Payload], in slot: ReplySlot, then rest: (any HTTPBodyStream)?,
        isChunked: Bool, keepsAlive: Bool
    ) {
        guard var rest else {
            connection.complete(slot, with: payloads)
            guard keepsAlive else { return connection.finish("answered") }
            return connection.whenSent(
                scope.signal { [weak self] in
                    self?.readRequest()
                    self?.connection.unmute()
                })
        }
        // The connection owes a reply until the last piece, so that a shutdown waits for it.
        let nextSlot = connection.reserveReply()
        connection.complete(slot, with: payloads)
        connection.whenSent(
            scope.signal { [weak self] in
                let piece = rest.nextPiece(limit: Self.pieceBytes)
                var payloads = isChunked ? HTTPChunk.pieces(piece) : [.bytes(piece)]
                if isChunked, rest.isAtEnd { payloads.append(.bytes(HTTPChunk.end)) }
                self?.send(
                    payloads, in: nextSlot, then: rest.isAtEnd ? nil : rest, isChunked: isChunked,
                    keepsAlive: keepsAlive)
            })
    }
}
