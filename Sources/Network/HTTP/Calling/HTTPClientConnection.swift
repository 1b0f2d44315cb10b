internal import ApusNetworking
internal import ApusPrimitives

/// One connection of an `HTTPClient`, which carries one call after another. For its loop only.
///
/// States: *new* → *connecting* → *tunnelling* (only through a proxy) → *asking* (only before a long body) →
/// *exchanging* → *idle* or *closed*. From *idle* it takes the next call. Each call gets exactly one outcome.
final class HTTPClientConnection: ConnectionHandler {
    private enum Phase { case new, connecting, tunnelling, asking, exchanging, idle, closed }

    /// A body is queued in slices, because each one that has left shows progress.
    private static let sliceBytes = 256 << 10
    /// Some servers never send 100 Continue.
    private static let askingMilliseconds: Int64 = 1000

    private let server: HTTPAddress
    private let network: any Network
    private let options: HTTPClient.Options
    private let proxy: HTTPProxy?
    private var phase = Phase.new
    private var socket: (any Connection)?
    /// One call, or one wait between two.
    private var period: Scope
    private var current: (call: HTTPCall, done: (Result<HTTPReply, HTTPFailure>) -> Void)?
    private var parser = HTTPResponseParser(byteLimit: 0)
    private var unsent: ArraySlice<Payload> = []
    private var lastProgress = MonotonicTime(nanoseconds: 0)
    private var hasReceived = false
    private var receiver: HTTPClient.Receiver?
    /// The content of the frame at hand. The receiver gets it as one piece, however many chunks it has.
    private var content = ByteWriter(capacity: 0)
    /// Whether the socket is muted until the receiver proceeds.
    private var isPaused = false
    /// The connection ended before the first byte of the response, and not because this side gave up.
    private(set) var wasClosedUnanswered = false

    init(
        to server: HTTPAddress, _ network: any Network, _ loop: any EventLoop,
        _ options: HTTPClient.Options
    ) {
        self.server = server
        self.network = network
        self.options = options
        proxy = options.proxy.flatMap { $0.carries(server) ? $0 : nil }
        period = Scope(on: loop)
    }

    var isIdle: Bool { phase == .idle && socket?.isClosed == false }

    func reaches(_ address: HTTPAddress) -> Bool {
        address.endpoint == server.endpoint && address.isEncrypted == server.isEncrypted
    }

    /// Only if it is new or idle. `done` is never called inside this call.
    func perform(
        _ call: HTTPCall, receiver: HTTPClient.Receiver?,
        done: @escaping (Result<HTTPReply, HTTPFailure>) -> Void
    ) {
        precondition(phase == .new || phase == .idle, "a connection was given a second call")
        beginPeriod()
        current = (call, done)
        self.receiver = receiver
        if phase == .new { return connect() }
        watchSilence()
        sendRequest()
    }

    /// Fails the current call, if there is one.
    func close(_ failure: HTTPFailure) { end(.failure(failure)) }

    private func beginPeriod() {
        period.end()
        period = Scope(on: period.loop)
        lastProgress = period.loop.now
    }

    private func watchSilence() {
        let limit = options.silenceMilliseconds
        period.schedule(at: lastProgress.adding(milliseconds: limit)) { [self] in
            if isPaused { lastProgress = period.loop.now }
            if period.loop.now < lastProgress.adding(milliseconds: limit) { return watchSilence() }
            close(HTTPFailure("no response within \(limit) ms", cause: .connection))
        }
    }

    // MARK: Connecting

    private func connect() {
        phase = .connecting
        var settings = ConnectionOptions()
        settings.framing = .none
        settings.idleMilliseconds = 0
        settings.lingerMilliseconds = 0
        settings.unacknowledgedSeconds = ConnectionOptions.remoteSilenceSeconds
        // A request that was given up must not go on arriving.
        settings.resetsAtClose = current?.call.asksBeforeBody == true
        settings.tls = server.isEncrypted && proxy == nil ? options.tls : nil
        let this = LoopBound(self, alreadyOn: period.loop)
        let prefix = proxy == nil ? "" : "HTTPS_PROXY: "
        network.connect(
            to: proxy?.endpoint ?? server.endpoint, on: period.loop, options: settings,
            timeoutMilliseconds: options.silenceMilliseconds,
            makeHandler: { socket in
                this.execute { $0.connected(socket) }
                return this.value
            },
            failed: { error in
                this.execute { $0.close(HTTPFailure("\(prefix)\(error)", cause: .connection)) }
            })
    }

    private func connected(_ socket: any Connection) {
        guard phase == .connecting else { return socket.close("the request has ended") }
        self.socket = socket
        lastProgress = period.loop.now
        watchSilence()
        guard let proxy else { return sendRequest() }
        phase = .tunnelling
        parser = HTTPResponseParser(method: "CONNECT", byteLimit: 0)
        socket.send([.bytes(Bytes(proxy.request(to: server.endpoint)))])
    }

    private func proxyAnswered(_ reply: HTTPReply) {
        guard reply.isSuccess else {
            let advice = reply.status == 407 ? "; check its user and password" : ""
            let text = "the proxy of HTTPS_PROXY answers \(reply.status) for \(server.endpoint)"
            return close(HTTPFailure(text + advice, cause: .connection))
        }
        guard let tls = options.tls, socket?.startTLS(tls, host: server.endpoint.host) == true
        else { return close(HTTPFailure("TLS cannot start in the tunnel", cause: .connection)) }
        sendRequest()
    }

    // MARK: Sending

    private func sendRequest() {
        guard let call = current?.call else { return }
        var receive = call.receive
        if receiver != nil {
            let this = LoopBound(self, alreadyOn: period.loop)
            receive = { this.value.content.write(raw: $0) }
        }
        parser = HTTPResponseParser(
            method: call.method, byteLimit: call.byteLimit, receive: receive)
        hasReceived = false
        unsent = call.body.flatMap(Self.slices)[...]
        socket?.send([.bytes(call.head(keepsAlive: options.keptMilliseconds > 0))])
        phase = .asking
        guard call.asksBeforeBody else { return beginBody() }
        period.schedule(after: Self.askingMilliseconds) { [self] in beginBody() }
    }

    private func beginBody() {
        guard phase == .asking else { return }
        phase = .exchanging
        sendSlices()
    }

    private func sendSlices() {
        lastProgress = period.loop.now
        var count = 0
        while count < Self.sliceBytes, let slice = unsent.popFirst() {
            socket?.send([slice])
            count += slice.count
        }
        if count > 0 { socket?.whenSent(period.signal { [self] in sendSlices() }) }
    }

    private static func slices(of payload: Payload) -> [Payload] {
        stride(from: 0, to: payload.count, by: sliceBytes).map { start -> Payload in
            let count = min(sliceBytes, payload.count - start)
            switch payload {
            case .bytes(let bytes): return .bytes(bytes.slice(start..<start + count))
            case .file(let whole):
                let position = whole.position + start
                return .file(FileRegion(file: whole.file, position: position, count: count))
            }
        }
    }

    // MARK: Receiving

    func received(frame: Bytes, on connection: any Connection) {
        guard phase == .tunnelling || phase == .asking || phase == .exchanging else {
            connection.close("the server sent something unasked")
            return close(HTTPFailure("the response is not HTTP/1"))
        }
        (lastProgress, hasReceived) = (period.loop.now, true)
        do {
            let reply = try parser.take(frame)
            deliverContent(isLast: reply != nil)
            if let reply { return complete(reply) }
            if parser.wantsBody { beginBody() }
        } catch { close(error) }
    }

    private func deliverContent(isLast: Bool) {
        guard let receiver, content.count > 0 else { return }
        let piece = exchange(&content, with: ByteWriter(capacity: 0)).finish()
        // The connection may go on to another call, which must not wait for this receiver.
        if isLast { return receiver(piece) {} }
        isPaused = true
        socket?.mute()
        receiver(
            piece,
            period.signal { [self] in
                lastProgress = period.loop.now
                if exchange(&isPaused, with: false) { socket?.unmute() }
            })
    }

    private func complete(_ reply: HTTPReply) {
        if phase == .tunnelling { return proxyAnswered(reply) }
        guard parser.keepsAlive, unsent.isEmpty, options.keptMilliseconds > 0 else {
            return end(.success(reply))
        }
        (phase, unsent) = (.idle, [])
        receiver = nil
        beginPeriod()
        period.schedule(after: options.keptMilliseconds) { [self] in
            close(HTTPFailure("the connection is not needed"))
        }
        current.take()?.done(.success(reply))
    }

    func closed(_: any Connection, reason: String) {
        if phase == .closed { return }
        if let reply = parser.takeClose(isOrderly: reason == CloseReasons.byPeer) {
            return complete(reply)
        }
        wasClosedUnanswered = !hasReceived
        let prefix = phase == .tunnelling ? "HTTPS_PROXY: " : ""
        close(HTTPFailure(prefix + reason, cause: .connection))
    }

    private func end(_ outcome: Result<HTTPReply, HTTPFailure>) {
        (phase, unsent) = (.closed, [])
        receiver = nil
        parser = HTTPResponseParser(byteLimit: 0)
        period.end()
        socket.take()?.close("the request has ended")
        current.take()?.done(outcome)
    }
}
