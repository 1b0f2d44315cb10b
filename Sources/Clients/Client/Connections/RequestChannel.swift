internal import ApusConnections
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Requests and their responses over one connection to one broker.
///
/// States: *open*; *closed*, for good, with the reason. A request is *queued*, then *sent*.
/// Requests stay queued during a throttle time, and while the `Session` is renewed.
/// Inputs: a request, its withdrawal, a response, a timeout, a throttle time, a login, idleness, the
/// connection's end.
/// Effects: requests are sent in the order of the calls, from whichever threads, without waiting for
/// responses. Each completes exactly once, on the loop, unless it is withdrawn. Those that were sent
/// complete in order. A request that times out ends the connection, because the responses after it
/// would wait too. But a fetch does not time out while a large response keeps arriving.
///
/// `@unchecked Sendable`: the `var`s are touched on the loop's thread only.
final class RequestChannel: ConnectionHandler, @unchecked Sendable {
    /// Gets the response after its header. For a request without a response it gets no bytes, once
    /// the system has taken the request.
    typealias Completion = @Sendable (Result<ByteReader, ClientError>) -> Void

    /// How long a request may take.
    struct Limit {
        /// From when it is sent.
        var milliseconds: Int64
        /// Also bounds the time in the queue.
        var deadline = MonotonicTime(nanoseconds: .max)
    }

    /// What the connection's login means for requests.
    enum Session: Sendable {
        /// There is no login, or it does not end.
        case lasting
        /// The first request from `renewAt` on makes it *draining*.
        case ending(renewAt: MonotonicTime, renew: @Sendable () -> Void)
        /// `renew` is called once no response is awaited.
        case draining(renew: @Sendable () -> Void)
        /// Only the login's requests are sent, until `noteLogin`.
        case renewing
    }

    private struct Queued {
        let frame: [Payload]
        let correlation: Int32
        let apiKey: APIKey
        let version: Int16
        let hasResponse: Bool
        let isLogin: Bool
        let limit: Limit
        let completion: Completion
    }

    private struct Sent {
        let correlation: Int32
        let apiKey: APIKey
        let version: Int16
        let timer: TimerToken
        let sentAt: MonotonicTime
        let completion: Completion
    }

    private struct Outbox {
        var requests: [Queued] = []
        var closedBecause: String?
        var wasIdle = false
    }

    let address: String
    private let clientID: String
    private let connection: any Connection
    private let loop: any EventLoop
    private let usesTLS: Bool
    private let latency: AverageMeter?
    private let nextCorrelation = Atomic<Int32>(0)
    private let served = Atomic<Bool>(false)
    /// In nanoseconds of the monotonic clock.
    private let throttledUntil = Atomic<Int64>(.min)
    /// One queue for all threads: a job from the loop's own thread could overtake the others.
    private let outbox = Mutex(Outbox())
    private var hasResponded = false
    private var session = Session.lasting
    /// For requests that are held back.
    private var queueTimer: TimerToken?
    private var idleTimer: TimerToken?
    /// When a request was last sent or answered.
    private var lastUse = MonotonicTime(nanoseconds: 0)
    /// These wait for their responses.
    private var waiting = InFlightRequests<Sent>()
    /// These have no response, and wait until the system has taken them.
    private var posted: [Sent] = []
    /// The timers of fetches whose time is over while a large response is arriving, by their correlation ids.
    private var overtime: [Int32: TimerToken] = [:]

    private init(
        _ connection: any Connection, address: String, clientID: String, usesTLS: Bool,
        latency: AverageMeter?
    ) {
        self.connection = connection
        self.usesTLS = usesTLS
        self.address = address
        self.clientID = clientID
        self.latency = latency
        loop = connection.loop
    }

    /// Opens a connection; throws why there is none.
    static func open(
        to endpoint: Endpoint, clientID: String, tls: TLSContext? = nil, network: any Network,
        loop: any EventLoop, timeoutMilliseconds: Int64, latency: AverageMeter? = nil
    ) async throws -> RequestChannel {
        var options = ConnectionOptions()
        // That bounds what a server owes to its clients. A client that would not read while much of
        // its own waits to be sent could wait for a server that does the same.
        options.unsentBytes = .max
        // The socket's own limit would end a connection that waits for a long rebalance.
        options.idleMilliseconds = 0
        options.unacknowledgedSeconds = ConnectionOptions.remoteSilenceSeconds
        options.tls = tls
        let opened = Promise<RequestChannel>()
        network.connect(
            to: endpoint, on: loop, options: options, timeoutMilliseconds: timeoutMilliseconds,
            makeHandler: { connection in
                let channel = RequestChannel(
                    connection, address: endpoint.description, clientID: clientID,
                    usesTLS: tls != nil, latency: latency)
                if !opened.finish(.success(channel)) { channel.close() }
                return channel
            },
            failed: { opened.finish(.failure($0)) })
        return try await opened.valueOrCancel()
    }

    /// Whether no further request can be sent.
    var isClosed: Bool { outbox.withLock { $0.closedBecause != nil } }

    /// Whether `close(afterIdle:)` has closed it.
    var wasIdle: Bool { outbox.withLock { $0.wasIdle } }

    /// Whether more than ApiVersions was answered.
    var hasServed: Bool { served.load(ordering: .relaxed) }

    /// Holds requests back while a quota keeps the broker from reading them (KIP-219), so that this
    /// time does not count against their timeout.
    func throttle(until time: MonotonicTime) {
        throttledUntil.max(time.nanoseconds, ordering: .relaxed)
    }

    /// Queues a request. If this throws, nothing was sent and `completion` is never called.
    ///
    /// - Returns: its correlation id, for `withdraw`.
    func send<Request: RequestMessage>(
        _ request: Request, version: Int16, hasResponse: Bool = true, isLogin: Bool = false,
        _ limit: Limit,
        _ completion: @escaping Completion
    ) throws(ClientError) -> Int32 {
        let correlation = nextCorrelation.wrappingAdd(1, ordering: .relaxed).oldValue
        let frame = request.frame(version: version, correlationID: correlation, clientID: clientID)
        guard let frame else {
            throw .unsupported(
                request: Request.apiKey.name, address: address,
                reason: "the request is longer than 2 GiB")
        }
        try enqueue(
            Queued(
                frame: frame, correlation: correlation, apiKey: Request.apiKey, version: version,
                hasResponse: hasResponse, isLogin: isLogin, limit: limit, completion: completion))
        return correlation
    }

    /// Sends a request and waits for its response, of which the header has been read. If the task
    /// is cancelled, the response is dropped and the connection stays.
    func exchange<Request: RequestMessage>(
        _ request: Request, version: Int16, timeoutMilliseconds: Int64,
        by deadline: MonotonicTime = MonotonicTime(nanoseconds: .max), isLogin: Bool = false
    ) async throws -> ByteReader {
        try Task.checkCancellation()
        let response = Promise<ByteReader>()
        let limit = Limit(milliseconds: timeoutMilliseconds, deadline: deadline)
        let correlation = try send(request, version: version, isLogin: isLogin, limit) {
            response.finish($0.mapError { $0 })
        }
        do { return try await response.valueOrCancel() } catch let error as CancellationError {
            withdraw(correlation)
            throw error
        }
    }

    /// Begins a session, and sends what has waited for it.
    func noteLogin(_ session: Session) {
        loop.execute {
            if self.isClosed { return }
            self.session = session
            self.flush()
        }
    }

    func close(because reason: String = "closed by this client") {
        loop.execute { self.end(reason) }
    }

    /// Closes it once it has had no request for so long; nil for never. A load balancer forgets idle
    /// connections without notice, and the next request would wait for its whole timeout.
    func close(afterIdle milliseconds: Int64?) {
        loop.execute { [self] in
            idleTimer.take().map(loop.cancel)
            if let milliseconds { closeIfIdle(for: milliseconds) }
        }
    }

    private func withdraw(_ correlation: Int32) {
        outbox.withLock { $0.requests.removeAll { $0.correlation == correlation } }
    }

    private func enqueue(_ request: Queued) throws(ClientError) {
        let closedBecause = outbox.withLock { outbox in
            if outbox.closedBecause == nil { outbox.requests.append(request) }
            return outbox.closedBecause
        }
        if let closedBecause { throw .connectionLost(address: address, reason: closedBecause) }
        loop.execute { self.flush() }
    }

    // MARK: On the loop

    private func flush() {
        queueTimer.map(loop.cancel)
        queueTimer = nil
        let now = loop.now
        let throttleEnd = MonotonicTime(nanoseconds: throttledUntil.load(ordering: .relaxed))
        let (isThrottled, awaitsLogin) = (now < throttleEnd, advanceSession(now))
        func isHeld(_ request: Queued) -> Bool {
            (isThrottled || awaitsLogin && !request.isLogin) && now < request.limit.deadline
        }
        let (due, deadline): ([Queued], MonotonicTime?) = outbox.withLock { outbox in
            let all = Swift.exchange(&outbox.requests, with: [])
            guard isThrottled || awaitsLogin else { return (all, nil) }
            outbox.requests = all.filter(isHeld)
            return (all.filter { !isHeld($0) }, outbox.requests.map(\.limit.deadline).min())
        }
        if let deadline {
            let time = isThrottled ? min(deadline, throttleEnd) : deadline
            queueTimer = loop.schedule(at: time) { self.flush() }
        }
        for request in due { transmit(request, now) }
    }

    /// Returns whether requests have to wait for a login.
    private func advanceSession(_ now: MonotonicTime) -> Bool {
        switch session {
        case .lasting: return false
        case .ending(let time, let renew):
            if now < time || outbox.withLock({ $0.requests.isEmpty }) { return false }
            session = .draining(renew: renew)
            return advanceSession(now)
        case .draining(let renew) where waiting.isEmpty:
            session = .renewing
            renew()
        case .draining, .renewing: break
        }
        return true
    }

    private func closeIfIdle(for limit: Int64) {
        if isClosed { return }
        let hasQueued = outbox.withLock { !$0.requests.isEmpty }
        if hasQueued || !waiting.isEmpty || !posted.isEmpty { lastUse = loop.now }
        let time = lastUse.adding(milliseconds: limit)
        if loop.now >= time { return end("it was idle for \(limit) ms", wasIdle: true) }
        idleTimer = loop.schedule(at: time) { self.closeIfIdle(for: limit) }
    }

    private func transmit(_ request: Queued, _ now: MonotonicTime) {
        let name = request.apiKey.name
        let time = min(request.limit.milliseconds, request.limit.deadline.milliseconds(since: now))
        if let reason = outbox.withLock({ $0.closedBecause }) {
            return request.completion(.failure(.connectionLost(address: address, reason: reason)))
        }
        guard time > 0 else {
            return request.completion(.failure(.noTimeLeft(request: name, address: address)))
        }
        let (correlation, hasResponse) = (request.correlation, request.hasResponse)
        let timer = loop.schedule(at: now.adding(milliseconds: time)) {
            [key = request.apiKey] in
            guard hasResponse else {
                return self.end("\(name) could not be sent within \(time) ms")
            }
            self.timeOut(key, correlation, after: time)
        }
        let sent = Sent(
            correlation: correlation, apiKey: request.apiKey, version: request.version,
            timer: timer, sentAt: now, completion: request.completion)
        if hasResponse {
            waiting.append(sent, correlationID: correlation)
        } else {
            posted.append(sent)
        }
        lastUse = now
        connection.send(request.frame)
        if hasResponse { return }
        // For all that are queued: there is one notice a connection.
        connection.whenSent { self.endPosts(.success(ByteReader(.empty))) }
    }

    private func timeOut(_ key: APIKey, _ correlation: Int32, after time: Int64) {
        guard key == .fetch || key == .shareFetch,
            let due = connection.lastSlowProgress?.adding(
                milliseconds: FramePace.pauseMilliseconds),
            loop.now < due
        else {
            return end(
                "\(key.name) was not answered within \(time) ms", timedOut: (correlation, time))
        }
        overtime[correlation] = loop.schedule(at: due) {
            self.timeOut(key, correlation, after: time)
        }
    }

    private func endPosts(_ result: Result<ByteReader, ClientError>) {
        let all = posted
        posted = []
        for one in all {
            loop.cancel(one.timer)
            one.completion(result)
        }
    }

    func received(frame: Bytes, on connection: any Connection) {
        hasResponded = true
        guard let request = waiting.remove(answeredBy: frame) else {
            return end("it sent an unexpected response")
        }
        loop.cancel(request.timer)
        if !overtime.isEmpty { overtime.removeValue(forKey: request.correlation).map(loop.cancel) }
        lastUse = loop.now
        defer { if case .draining = session { flush() } }
        if request.apiKey != .apiVersions { served.store(true, ordering: .relaxed) }
        // A fetch waits for records on purpose.
        if request.apiKey != .fetch, request.apiKey != .shareFetch {
            latency?.record(since: request.sentAt)
        }
        do throws(DecodeError) {
            let body = try ByteReader(
                bodyOf: frame, respondingTo: request.apiKey, version: request.version)
            request.completion(.success(body))
        } catch {
            request.completion(
                .failure(.malformed(request: request.apiKey.name, address: address, error)))
        }
    }

    /// A request that a silent peer has left unanswered has timed out, although the connection has noticed it first.
    func closed(_ connection: any Connection, reason: String) {
        end(reason, isSilence: connection.hasTimedOut)
    }

    private func end(
        _ cause: String, timedOut: (correlation: Int32, time: Int64)? = nil,
        isSilence: Bool = false, wasIdle: Bool = false
    ) {
        let advice =
            usesTLS ? "security.protocol asks for TLS" : "for a TLS listener, set security.protocol"
        let reason = hasResponded ? cause : "\(cause), before the first response (\(advice))"
        let unsent: [Queued]? = outbox.withLock { outbox in
            guard outbox.closedBecause == nil else { return nil }
            defer { outbox = Outbox(closedBecause: reason, wasIdle: wasIdle) }
            return outbox.requests
        }
        guard let unsent else { return }
        connection.close(cause)
        for timer in [queueTimer, idleTimer] { timer.map(loop.cancel) }
        for timer in Swift.exchange(&overtime, with: [:]).values { loop.cancel(timer) }
        // The session's closure refers to this channel.
        session = .lasting
        let lost = ClientError.connectionLost(address: address, reason: reason)
        while let request = waiting.removeOldest() {
            loop.cancel(request.timer)
            var error = lost
            if isSilence {
                error = .timedOut(
                    request: request.apiKey.name, address: address,
                    milliseconds: loop.now.milliseconds(since: request.sentAt))
            }
            if let (correlation, time) = timedOut, correlation == request.correlation {
                error = .timedOut(
                    request: request.apiKey.name, address: address, milliseconds: time)
            }
            request.completion(.failure(error))
        }
        endPosts(.failure(lost))
        for request in unsent { request.completion(.failure(lost)) }
    }
}
