internal import ApusPrimitives

/// A connection over a stream socket. Reading is in `SocketConnection+Reading.swift`, sending in
/// `+Writing.swift`.
///
/// Invariants: the descriptor is open, registered and counted in the limits exactly until `phase`
/// is `closed`; the handler hears `closed` once. While nothing is under way it holds no buffer.
///
/// `@unchecked Sendable`: everything but the constants is touched on `home`'s thread only, which
/// every entry from outside checks.
///
/// `@exclusivity(unchecked)`: these three call nobody while they change, and the checks cost a short request a twentieth.
final class SocketConnection: Connection, ReadinessSource, @unchecked Sendable {
    enum Phase {
        case open
        /// Reads no more; closes for the reason given when nothing is owed and nothing waits to be
        /// sent.
        case finishing(String)
        case closed
    }

    let id: UInt64
    let peer: String
    let peerAddress: String
    let listenerName: String
    let home: SocketLoop
    let options: ConnectionOptions
    let descriptor: CInt
    /// The server that a client wanted to reach; empty for an accepted connection.
    private let host: String
    /// nil for plain text.
    private(set) var tls: TLSSession?
    private let limits: ConnectionLimits?
    /// nil if it gets what it needs.
    var frameMemory: FrameMemory?
    /// Whether it is known to be between nodes, so that it does not wait while clients crowd the loop.
    var isOfCluster: Bool
    let places: NodePlaces?
    var standing = Standing.client
    private var registration: UInt64 = 0
    private var idleTimer: TimerToken?
    private var lingerTimer: TimerToken?
    /// It runs while sent bytes may await their acknowledgement.
    var silenceTimer: TimerToken?
    var hasTimedOut = false
    /// Kept until the handler has heard of the end.
    private(set) var handler: (any ConnectionHandler)?

    private(set) var phase = Phase.open
    /// When a byte last went either way.
    var lastActivity: MonotonicTime

    // Reading
    @safe @exclusivity(unchecked) var frames: FrameAssembler
    var pace = FramePace()
    /// A longer frame closes the connection.
    private(set) var frameLimit: Int
    /// Received but not yet cut into frames: reading stopped in the middle.
    var unparsed: Bytes?
    /// Whether the socket may have more; it says so once and again only after a read that would
    /// block.
    var mayRead = true
    var waitsToRead = false
    /// Whether it is to go on when memory is given back.
    var waitsForMemory = false
    /// When it looks who keeps the memory.
    var memoryTimer: TimerToken?
    /// What it kept in memory when that was last looked at.
    private(set) var memoryUse = KeptMemory.Use()
    /// The system has told of the end of what the peer sends; bytes before it may be left.
    private(set) var peerEnded = false
    var isHeldBack = false
    /// When others have their turn.
    var turnEnds = MonotonicTime(nanoseconds: 0)
    /// What was read last took longer than a turn's share. So does the first request of a client, until it is
    /// known better: else a new connection for each would be a way around the line.
    var takesLong: Bool
    /// Turns since the last one that took long.
    var shortTurns = 0
    /// There is more to read than this turn had time for.
    var wantsNextTurn = false
    /// How long the frame is that the handler has at the moment.
    var deliveredBytes = 0
    var hasMoreInput = false

    // Sending
    @safe @exclusivity(unchecked) var replies = ReplyQueue()
    @safe @exclusivity(unchecked) var output = WriteQueue()
    var mayWrite = true
    var waitsForFlush = false
    var sentNotice: (@Sendable () -> Void)?

    /// - Parameters:
    ///   - descriptor: a connected, non-blocking socket, owned from here on.
    ///   - limits: where the connection is counted already, under its peer's address.
    ///   - frameMemory: nil for a connection of the cluster's own.
    ///   - host: the server that a client wanted to reach.
    init(
        id: UInt64, descriptor: CInt, peer: Endpoint, listenerName: String, loop: SocketLoop,
        options: ConnectionOptions, limits: ConnectionLimits?, frameMemory: FrameMemory?,
        places: NodePlaces? = nil, host: String = ""
    ) {
        self.id = id
        self.descriptor = descriptor
        self.peer = peer.description
        self.peerAddress = peer.host
        self.listenerName = listenerName
        home = loop
        self.host = host
        self.options = options
        self.limits = limits
        self.frameMemory = frameMemory
        self.places = places
        isOfCluster = frameMemory == nil
        takesLong = frameMemory != nil
        frames = FrameAssembler(options.framing)
        frameLimit = options.maximumFrameBytes
        lastActivity = loop.now
    }

    var loop: any EventLoop { home }

    var isOpen: Bool {
        if case .open = phase { return true }
        return false
    }

    var isClosed: Bool {
        if case .closed = phase { return true }
        return false
    }

    var lastSlowProgress: MonotonicTime? { pace.lastSlowProgress }

    var keptBytes: Int { memoryUse.kept }

    /// Looks at how much it keeps in memory: after requests were handed out, and after answers have left.
    func noteMemory() {
        var now = isClosed ? 0 : output.memory + replies.heldBytes + replies.unansweredBytes
        if !mayWrite, !isClosed, let tls { now += tls.heldBytes }
        let share = isOfCluster ? 0 : min(now + (unparsed?.count ?? 0), KeptMemory.modest)
        let use = KeptMemory.Use(kept: now, share: share)
        if use == memoryUse { return }
        home.keeps(use, after: memoryUse)
        memoryUse = use
    }

    /// Begins to receive. On the loop, once.
    func start(_ makeHandler: HandlerFactory) {
        home.requireCurrent()
        System.set(.noDelay, of: descriptor, to: 1)
        startKeepAlives()
        if options.resetsAtClose { System.resetAtClose(descriptor) }
        if options.sendBufferBytes > 0 {
            System.set(.sendBuffer, of: descriptor, to: options.sendBufferBytes)
        }
        if let context = options.tls {
            tls = context.open(descriptor, host: host)
            if tls == nil {
                handler = makeHandler(self)
                return end("there is no memory for a TLS session")
            }
        }
        handler = makeHandler(self)
        if isClosed { return }
        switch home.register(self, descriptor, [.readable, .writable, .changesOnly]) {
        case .success(let registration):
            self.registration = registration
            watchIdleness()
            if home.isEnding { loopEnds() }
        case .failure(let refusal):
            end("cannot be watched: \(System.text(refusal.code))")
        }
    }

    func startTLS(_ context: TLSContext, host: String) -> Bool {
        home.requireCurrent()
        guard isOpen, tls == nil, output.isEmpty else { return false }
        tls = context.open(descriptor, host: host)
        return tls != nil
    }

    // MARK: ReadinessSource

    var peerCertificateName: String? { tls?.peerName }

    func limitFrames(to bytes: Int?) {
        frameLimit = min(bytes ?? .max, options.maximumFrameBytes)
    }

    func ready(_ readiness: Readiness) {
        if !readiness.isDisjoint(with: .broken) {
            let code = System.pendingError(descriptor)
            // A peer that refuses our certificate says why, and often resets the connection next.
            if let refusal = tls?.unreadRefusal() { return violation("TLS failed: \(refusal)") }
            return code == 0 ? end("the peer hung up") : end("connection failed", code: code)
        }
        // TLS may have to read before it can write, and the other way round.
        let isReadable = !readiness.isDisjoint(with: .readable)
        if readiness.contains(.writable) || isReadable && tls?.writingAwaitsReading == true,
            !mayWrite
        {
            mayWrite = true
            askForFlush()
        }
        if readiness.contains(.peerEnded) { peerEnded = true }
        if isReadable || readiness.contains(.writable) && tls?.readingAwaitsWriting == true {
            mayRead = true
            readWhenDue()
        }
    }

    func loopEnds() { stopReading("the process is stopping") }

    func abandon(_ reason: String) { end(reason) }

    // MARK: The end

    func close(_ reason: String) {
        if home.isCurrent { end(reason) } else { home.execute { self.end(reason) } }
    }

    func finish(_ reason: String) {
        home.requireCurrent()
        stopReading(reason)
        guard case .finishing = phase, lingerTimer == nil else { return }
        let deadline = home.now.adding(milliseconds: options.lingerMilliseconds)
        lingerTimer = home.schedule(at: deadline) { [weak self] in self?.end(reason) }
    }

    private func stopReading(_ reason: String) {
        guard case .open = phase else { return }
        phase = .finishing(reason)
        unparsed = nil
        dropFrameUnderWay()
        replies.endings.forEach(home.execute)
        endIfNothingIsOwed()
    }

    /// The peer sends no more, but may still read: what it asked for gets its answer, if it comes
    /// soon.
    func inputEnded() {
        finish(
            frames.isBetweenFrames
                ? CloseReasons.byPeer : "closed by the peer in the middle of a frame")
    }

    func endIfNothingIsOwed() {
        guard case .finishing(let reason) = phase else { return }
        if replies.outstanding == 0, output.isEmpty { end(reason) }
    }

    /// Closes because of what the peer did, with a line in the log.
    func violation(_ what: String) {
        if isClosed { return }
        home.peerLog.write(.warn, at: home.now, "closing the connection of \(peer): \(what)")
        end(what)
    }

    /// Closes because of the system's error `code`.
    func end(_ what: String, code: CInt) {
        if !isClosed { hasTimedOut = System.isTimeout(code) }
        end("\(what): \(System.text(code))")
    }

    func end(_ reason: String) {
        if isClosed { return }
        phase = .closed
        dropFrameUnderWay()
        unparsed = nil
        output.removeAll()
        sentNotice = nil
        replies.endings.forEach(home.execute)
        replies = ReplyQueue()
        noteMemory()
        for timer in [idleTimer, lingerTimer, memoryTimer, silenceTimer] {
            if let timer { home.cancel(timer) }
        }
        giveUpStanding()
        home.unregister(registration, closing: descriptor)
        tls.take()?.close()
        System.close(descriptor)
        limits?.release(peerAddress, on: listenerName)
        // Not at once: the caller may be the handler, in the middle of a frame.
        home.execute {
            let handler = self.handler
            self.handler = nil
            handler?.closed(self, reason: reason)
        }
    }

    // MARK: Idleness

    /// One timer a connection, set again only when it runs out; on a coarse grid, so that many
    /// connections share a wake-up.
    private func watchIdleness() {
        let limit = options.idleMilliseconds
        if limit <= 0 { return }
        let grid = max(limit / 8, 1).multipliedReportingOverflow(by: 1_000_000)
        var deadline = lastActivity.adding(milliseconds: limit)
        if !grid.overflow, deadline.nanoseconds < Int64.max - grid.partialValue {
            let beyond = deadline.nanoseconds % grid.partialValue
            if beyond > 0 { deadline.nanoseconds += grid.partialValue - beyond }
        }
        idleTimer = home.schedule(at: deadline) { [weak self] in self?.idleTimeout() }
    }

    /// Owing a reply is not idleness, unless the peer does not take what it is sent.
    func isIdle(forMilliseconds limit: Int64) -> Bool {
        home.now.milliseconds(since: lastActivity) >= limit
            && (replies.outstanding == 0 || !output.isEmpty)
    }

    private func idleTimeout() {
        idleTimer = nil
        if isClosed { return }
        let limit = options.idleMilliseconds
        if isIdle(forMilliseconds: limit) { return end("idle for \(limit) ms") }
        if home.now.milliseconds(since: lastActivity) >= limit { lastActivity = home.now }
        watchIdleness()
    }
}
