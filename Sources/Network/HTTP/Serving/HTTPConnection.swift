package import ApusNetworking
package import ApusPrimitives

/// The server's side of one HTTP connection, which must be without framing.
///
/// It serves one request at a time, in the order of their arrival. It is muted while it cannot use more input, so
/// it holds at most one request, what one read brought after it, and about one piece of responses.
package final class HTTPConnection: ConnectionHandler {
    private enum State {
        case readingHead
        case readingBody(HTTPRequest)
        /// Waits for the service's response, or for the peer to take what it was sent.
        case responding
        case exchanging(OpenExchange)
        /// The response went out before the request's body was read. Closing now would reset the connection, and
        /// the peer might never see the response.
        case discarding(keepsAlive: Bool)
        case ended
    }

    /// From the first byte of a request to its last, unless the service takes it over.
    private static let requestMilliseconds: Int64 = 10_000
    /// How much of a streamed body is produced at a time, and how much of responses is queued before the next
    /// request has to wait.
    private static let pieceBytes = 32 << 10
    static let goOn = Bytes("HTTP/1.1 100 Continue\r\n\r\n")

    let connection: any Connection
    /// Ends when the connection closes.
    let scope: Scope
    var parser: HTTPRequestParser
    private let service: any HTTPService
    private let clock: any Clock
    private let timeout: Alarm
    private var state = State.readingHead
    private var date = HTTPDate()
    private var isAdvancing = false
    private var isMuted = false
    private var owesContinue = false
    /// Of the responses since the connection last had nothing to send.
    private var queuedBytes = 0

    package init(_ connection: any Connection, service: any HTTPService, clock: any Clock) {
        self.connection = connection
        self.service = service
        self.clock = clock
        scope = Scope(on: connection.loop)
        timeout = Alarm(in: scope)
        let kind = type(of: service)
        parser = HTTPRequestParser(bodyLimit: kind.bodyLimit, headLimit: kind.headLimit)
    }

    package func received(frame: Bytes, on _: any Connection) {
        parser.append(frame)
        advance()
    }

    package func closed(_: any Connection, reason _: String) {
        if case .exchanging(let open) = exchange(&state, with: .ended) { open.close() }
        scope.end()
        service.closed(connection)
    }

    // MARK: Requests

    /// Does all that the input allows.
    func advance() {
        if isAdvancing { return }
        isAdvancing = true
        do throws(HTTPRefusal) {
            while !connection.isClosed, try step() {}
        } catch {
            refuse(error)
        }
        isAdvancing = false
        let mustWait =
            switch state {
            case .responding: true
            // It reads on while it can, because only reading shows that the peer has left.
            case .exchanging: parser.hasInput
            default: false
            }
        guard mustWait != exchange(&isMuted, with: mustWait) else { return }
        if mustWait { connection.mute() } else { connection.unmute() }
    }

    /// Returns whether another step may be possible.
    private func step() throws(HTTPRefusal) -> Bool {
        switch state {
        case .readingHead:
            guard let head = try parser.readHead() else { return awaitInput() }
            begin(head)
        case .readingBody(var request):
            guard let body = try parser.readBody() else { return awaitInput() }
            request.body = body
            serve(request)
        case .exchanging(let open):
            open.deliverInput()
            return false
        case .discarding(let keepsAlive): return discard(keepsAlive: keepsAlive)
        case .responding, .ended: return false
        }
        return true
    }

    private func awaitInput() -> Bool {
        if exchange(&owesContinue, with: false) {
            connection.complete(connection.reserveReply(), withFrame: Self.goOn)
        }
        guard parser.isAmidRequest, !timeout.isSet else { return false }
        timeout.set(after: Self.requestMilliseconds) { [self] in
            let text = "The request took more than \(Self.requestMilliseconds) ms."
            refuse(HTTPRefusal(.requestTimeout, text))
        }
        return false
    }

    private func begin(_ head: HTTPRequest) {
        guard let serve = service.takeOver(head) else {
            (state, owesContinue) = (.readingBody(head), head.expectsContinue)
            return
        }
        timeout.cancel()
        let open = OpenExchange(head, of: self)
        state = .exchanging(open)
        serve(HTTPExchange(open, on: connection))
    }

    private func serve(_ request: HTTPRequest) {
        timeout.cancel()
        (state, owesContinue) = (.responding, false)
        let slot = connection.reserveReply()
        let bound = LoopBound(self, alreadyOn: connection.loop)
        service.respond(to: request, on: connection) { response in
            if bound.loop.isCurrent, bound.value.isAdvancing {
                return bound.value.send(response, to: request, in: slot)
            }
            bound.execute { $0.send(response, to: request, in: slot) }
        }
    }

    private func refuse(_ refusal: HTTPRefusal) {
        timeout.cancel()
        state = .ended
        guard let response = service.response(to: refusal, on: connection) else {
            return connection.close(refusal.sentence)
        }
        send(response, to: nil, in: connection.reserveReply())
    }

    private func discard(keepsAlive: Bool) -> Bool {
        let piece = try? parser.readPiece()
        if case .content? = piece { return true }
        if case .needsMore? = piece { return false }
        timeout.cancel()
        conclude(keepsAlive: keepsAlive && piece != nil)
        return true
    }

    // MARK: Responses

    func head(of response: HTTPResponse, _ length: HTTPResponse.Length, keepsAlive: Bool) -> Payload
    {
        .bytes(response.head(length, keepsAlive: keepsAlive, date: date.text(at: clock.wall())))
    }

    /// - Parameters:
    ///   - request: nil if it could not be read.
    ///   - discardsBody: whether the rest of the request's body is still to come.
    func send(
        _ response: HTTPResponse, to request: HTTPRequest?, in slot: ReplySlot,
        discardsBody: Bool = false
    ) {
        guard scope.isOpen else { return }
        state = .responding
        var (content, rest) = (response.body, response.stream)
        if let first = rest?.nextPiece(limit: Self.pieceBytes) { content = first }
        if rest?.isAtEnd == true { rest = nil }
        let isChunked = rest != nil && request?.isModern == true
        // An HTTP/1.0 client can tell the end of a streamed body only by the end of the connection.
        let keepsAlive = request?.keepsAlive == true && (rest == nil || isChunked)
        let hasLength = rest == nil && !response.omitsLength && response.status != .noContent
        let length: HTTPResponse.Length =
            isChunked ? .chunked : hasLength ? .known(content.count) : .unknown
        var payloads = [head(of: response, length, keepsAlive: keepsAlive)]
        if request?.method == "HEAD" || response.status == .noContent {
            rest = nil
        } else {
            payloads += isChunked ? HTTPChunk.pieces(content) : [.bytes(content)]
        }
        let ending = Ending(keepsAlive: keepsAlive, discardsBody: discardsBody)
        send(payloads, in: slot, then: rest, isChunked: isChunked, ending)
    }

    /// What happens after a response.
    struct Ending {
        let keepsAlive: Bool
        let discardsBody: Bool
    }

    /// Sends `payloads`, and then each piece of `rest` when the one before has left.
    private func send(
        _ payloads: [Payload], in slot: ReplySlot, then rest: (any HTTPBodyStream)?,
        isChunked: Bool, _ ending: Ending
    ) {
        guard var rest else { return sendLast(payloads, in: slot, ending) }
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
                    ending)
            })
    }

    /// Sends the end of a response, and goes on to the next request.
    func sendLast(_ payloads: [Payload], in slot: ReplySlot, _ ending: Ending) {
        queuedBytes += payloads.reduce(0) { $0 + $1.count }
        connection.complete(slot, with: payloads)
        if ending.discardsBody {
            state = .discarding(keepsAlive: ending.keepsAlive)
            timeout.set(after: Self.requestMilliseconds) { [self] in conclude(keepsAlive: false) }
        } else {
            conclude(keepsAlive: ending.keepsAlive)
        }
        advance()
    }

    private func conclude(keepsAlive: Bool) {
        guard keepsAlive else {
            state = .ended
            return connection.finish("answered")
        }
        state = queuedBytes < Self.pieceBytes ? .readingHead : .responding
        guard case .responding = state else { return }
        connection.whenSent(
            scope.signal { [weak self] in
                guard let self else { return }
                (queuedBytes, state) = (0, .readingHead)
                advance()
            })
    }
}
