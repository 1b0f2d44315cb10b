package import ApusNetworking
package import ApusPrimitives

/// One request that a service has taken over. Its body and the response flow in pieces, both at once, and each only
/// as fast as its receiver takes it.
///
/// Callable from any thread. Every completion is called exactly once, on the connection's loop. The service must
/// finish the exchange: with `respond`, or with `begin` and then `end`.
package struct HTTPExchange: Sendable {
    /// Without its body.
    package let request: HTTPRequest
    package let connection: any Connection
    private let open: LoopBound<OpenExchange>

    init(_ open: OpenExchange, on connection: any Connection) {
        request = open.request
        self.connection = connection
        self.open = LoopBound(open, alreadyOn: connection.loop)
    }

    /// Asks for the next piece of the request's body, which is nil at its end. One call at a time.
    ///
    /// It fails if the body is malformed or cut short, if nothing arrives in time, or if the exchange is over.
    package func read(
        withinMilliseconds limit: Int64,
        _ completion: @escaping @Sendable (Result<Bytes?, HTTPRefusal>) -> Void
    ) {
        open.execute { $0.read(withinMilliseconds: limit, completion) }
    }

    /// Sends a whole response.
    package func respond(_ response: HTTPResponse) { open.execute { $0.respond(response) } }

    /// Sends the head of a response, and its body as the first piece.
    package func begin(_ response: HTTPResponse) { open.execute { $0.begin(response) } }

    /// Sends a piece after `begin`.
    ///
    /// - Parameter completion: gets true when the piece has left, and false if it cannot.
    package func write(_ piece: Bytes, _ completion: @escaping @Sendable (Bool) -> Void) {
        open.execute { $0.write(piece, completion) }
    }

    /// Ends the response that `begin` began.
    package func end() { open.execute { $0.end() } }

    /// Calls `body` once if the peer ends its sending or leaves, or the process stops, before the exchange is over.
    package func whenPeerLeaves(_ body: @escaping @Sendable () -> Void) {
        open.execute { $0.whenPeerLeaves(body) }
    }
}

/// The state of an `HTTPExchange`, on its connection's loop.
///
/// Invariant: until it is over it holds one reply slot, so that the connection stays open for the response.
final class OpenExchange {
    private enum Phase {
        case awaitingResponse(ReplySlot)
        case flowing(ReplySlot)
        case over
    }

    let request: HTTPRequest
    /// Nil once the exchange is over.
    private var owner: HTTPConnection?
    private var phase = Phase.over
    private let silence: Alarm
    private var reader: (@Sendable (Result<Bytes?, HTTPRefusal>) -> Void)?
    /// Why no more of the body can be read.
    private var failure: HTTPRefusal?
    private var writers: [@Sendable (Bool) -> Void] = []
    private var watchers: [@Sendable () -> Void] = []
    private var hasPeerLeft = false
    private var owesContinue: Bool

    private static let cutShort = HTTPRefusal(.badRequest, "The request's body is incomplete.")

    init(_ request: HTTPRequest, of owner: HTTPConnection) {
        self.request = request
        self.owner = owner
        silence = Alarm(in: owner.scope)
        owesContinue = request.expectsContinue
        phase = .awaitingResponse(reserveSlot(of: owner))
    }

    private func reserveSlot(of owner: HTTPConnection) -> ReplySlot {
        let slot = owner.connection.reserveReply()
        if !hasPeerLeft {
            owner.connection.whenEnding(
                slot, .longPoll, owner.scope.signal { [self] in peerLeft() })
        }
        return slot
    }

    // MARK: The request

    func read(
        withinMilliseconds limit: Int64,
        _ completion: @escaping @Sendable (Result<Bytes?, HTTPRefusal>) -> Void
    ) {
        guard let owner, reader == nil else { return completion(.failure(Self.cutShort)) }
        if exchange(&owesContinue, with: false) { send([.bytes(HTTPConnection.goOn)]) }
        reader = completion
        owner.advance()
        guard reader != nil else { return }
        silence.set(after: limit) { [self] in
            failure = HTTPRefusal(.requestTimeout, "The request's body did not arrive in time.")
            deliverInput()
        }
    }

    /// Gives the reader what has arrived, if there is a reader.
    func deliverInput() {
        guard let owner, let reader else { return }
        var content: [Bytes] = []
        var isAtEnd = false
        // Small chunks go together. Content before a malformed chunk is delivered first.
        reading: while failure == nil, !isAtEnd {
            do {
                switch try owner.parser.readPiece() {
                case .content(let piece): content.append(piece)
                case .end: isAtEnd = true
                case .needsMore:
                    if hasPeerLeft { failure = Self.cutShort }
                    break reading
                }
            } catch {
                failure = error
            }
        }
        guard isAtEnd || failure != nil || !content.isEmpty else { return }
        self.reader = nil
        silence.cancel()
        if content.isEmpty { return reader(failure.map { .failure($0) } ?? .success(nil)) }
        reader(.success(content.count == 1 ? content[0] : Bytes(content.flatMap(\.array))))
    }

    func whenPeerLeaves(_ body: @escaping @Sendable () -> Void) {
        if hasPeerLeft { body() } else if owner != nil { watchers.append(body) }
    }

    private func peerLeft() {
        hasPeerLeft = true
        deliverInput()
        for watcher in exchange(&watchers, with: []) { watcher() }
    }

    // MARK: The response

    /// Whether the connection can find the end of the request. A client that was not told to continue may or may not
    /// send its body.
    private var canReachEnd: Bool { failure == nil && !owesContinue }

    func respond(_ response: HTTPResponse) {
        guard case .awaitingResponse(let slot) = phase, let owner else { return }
        var request = request
        request.keepsAlive = request.keepsAlive && canReachEnd
        let discardsBody = canReachEnd && owner.parser.isAmidBody
        leave(wasSent: true)
        owner.send(response, to: request, in: slot, discardsBody: discardsBody)
    }

    func begin(_ response: HTTPResponse) {
        guard case .awaitingResponse(let slot) = phase, let owner else { return }
        phase = .flowing(slot)
        var payloads: [Payload] = []
        if exchange(&owesContinue, with: false) { payloads.append(.bytes(HTTPConnection.goOn)) }
        payloads.append(
            owner.head(of: response, request.isModern ? .chunked : .unknown, keepsAlive: keepsAlive)
        )
        send(payloads + framed(response.body))
    }

    /// An HTTP/1.0 client can tell the end of a flowing body only by the end of the connection.
    private var keepsAlive: Bool { request.keepsAlive && request.isModern && canReachEnd }

    private func framed(_ piece: Bytes) -> [Payload] {
        if request.method == "HEAD" || piece.isEmpty { return [] }
        return request.isModern ? HTTPChunk.pieces(piece) : [.bytes(piece)]
    }

    func write(_ piece: Bytes, _ completion: @escaping @Sendable (Bool) -> Void) {
        guard case .flowing = phase, let owner else { return completion(false) }
        send(framed(piece))
        writers.append(completion)
        owner.connection.whenSent(
            owner.scope.signal { [self] in
                for writer in exchange(&writers, with: []) { writer(true) }
            })
    }

    /// Sends something that is not the end of the response.
    private func send(_ payloads: [Payload]) {
        guard let owner else { return }
        switch phase {
        case .awaitingResponse(let slot):
            phase = .awaitingResponse(reserveSlot(of: owner))
            owner.connection.complete(slot, with: payloads)
        case .flowing(let slot):
            phase = .flowing(reserveSlot(of: owner))
            owner.connection.complete(slot, with: payloads)
        case .over: break
        }
    }

    func end() {
        guard case .flowing(let slot) = phase, let owner else { return }
        let ending = HTTPConnection.Ending(
            keepsAlive: keepsAlive, discardsBody: canReachEnd && owner.parser.isAmidBody)
        let isChunked = request.isModern && request.method != "HEAD"
        leave(wasSent: true)
        owner.sendLast(isChunked ? [.bytes(HTTPChunk.end)] : [], in: slot, ending)
    }

    /// The connection has closed.
    func close() {
        peerLeft()
        leave(wasSent: false)
    }

    private func leave(wasSent: Bool) {
        (phase, owner, watchers) = (.over, nil, [])
        silence.cancel()
        reader.take()?(.failure(Self.cutShort))
        for writer in exchange(&writers, with: []) { writer(wasSent) }
    }
}
