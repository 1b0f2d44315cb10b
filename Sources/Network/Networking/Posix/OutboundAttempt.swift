internal import ApusPrimitives
internal import CApusPlatform

/// One attempt to open a connection: resolves the name, and tries its addresses in their order until
/// one answers or the time is over.
///
/// The next address is tried when one fails, or has been silent for a moment. A silent one is not
/// given up, because it may only be slow. The first to answer is taken (RFC 8305).
///
/// `@unchecked Sendable`: variables are touched on `home`'s thread only; the rest is constant.
final class OutboundAttempt: @unchecked Sendable {
    /// A socket that is connecting to one of the addresses.
    private final class Candidate: ReadinessSource {
        let attempt: OutboundAttempt
        let descriptor: CInt
        let address: SocketAddress
        var registration: UInt64 = 0

        init(_ attempt: OutboundAttempt, _ descriptor: CInt, _ address: SocketAddress) {
            self.attempt = attempt
            self.descriptor = descriptor
            self.address = address
        }

        func ready(_ readiness: Readiness) { attempt.check(self, readiness) }
        func loopEnds() { attempt.fail("the process is stopping") }
        func abandon(_ reason: String) { attempt.fail(reason) }
    }

    /// Fails the attempt if the loop ends while the name is being resolved.
    private final class Lookup: ReadinessSource {
        private let attempt: OutboundAttempt

        init(_ attempt: OutboundAttempt) { self.attempt = attempt }

        func ready(_: Readiness) {}
        func loopEnds() { attempt.fail("the process is stopping") }
        func abandon(_ reason: String) { attempt.fail(reason) }
    }

    typealias Resolver = @Sendable (Endpoint) throws(NetworkError) -> [SocketAddress]

    /// How long an address may be silent before the next one is tried too.
    private static let headStartMilliseconds: Int64 = 250

    private let id: UInt64
    private let endpoint: Endpoint
    private let home: SocketLoop
    private let options: ConnectionOptions
    private let makeHandler: HandlerFactory
    private let failed: @Sendable (NetworkError) -> Void
    private var untried: ArraySlice<SocketAddress> = []
    private var candidates: [Candidate] = []
    /// Why the last address failed.
    private var lastError = EADDRNOTAVAIL
    private var headStart = headStartMilliseconds
    /// Ends the attempt. nil before it starts and once it is over.
    private var deadlineTimer: TimerToken?
    private var nextAddressTimer: TimerToken?
    /// The registration of the `Lookup`, until the attempt is over.
    private var lookup: UInt64?

    init(
        id: UInt64, endpoint: Endpoint, loop: SocketLoop, options: ConnectionOptions,
        makeHandler: @escaping HandlerFactory, failed: @escaping @Sendable (NetworkError) -> Void
    ) {
        self.id = id
        self.endpoint = endpoint
        home = loop
        self.options = options
        self.makeHandler = makeHandler
        self.failed = failed
    }

    /// Begins. On the loop, once.
    func start(
        timeoutMilliseconds: Int64, background: any BackgroundWork,
        resolve: @escaping Resolver = { name throws(NetworkError) in
            try SocketAddress.resolve(name, listening: false)
        }
    ) {
        if home.isEnding {
            return failed(.cannotConnect(endpoint, reason: "the process is stopping"))
        }
        deadlineTimer = home.schedule(at: home.now.adding(milliseconds: timeoutMilliseconds)) {
            self.fail("no response within \(timeoutMilliseconds) ms")
        }
        lookup = home.register(Lookup(self))
        let submitted = background.submit(to: .lookup) { [self] in
            let resolved = Result { () throws(NetworkError) in try resolve(endpoint) }
            home.execute { self.resolved(resolved, timeoutMilliseconds: timeoutMilliseconds) }
        }
        if !submitted { fail("cannot resolve the name: the background queue is full") }
    }

    private var isOver: Bool { deadlineTimer == nil }

    private func resolved(
        _ result: Result<[SocketAddress], NetworkError>, timeoutMilliseconds: Int64
    ) {
        if isOver { return }
        switch result {
        case .success(let addresses):
            untried = addresses[...]
            // Each address gets its turn, however short the time.
            headStart = min(headStart, timeoutMilliseconds / Int64(addresses.count + 1))
            tryNext()
        case .failure(let error): fail(error)
        }
    }

    private func tryNext() {
        if let timer = nextAddressTimer.take() { home.cancel(timer) }
        while let address = untried.popFirst() {
            guard let code = begin(address) else {
                if untried.isEmpty { return }
                nextAddressTimer = home.schedule(at: home.now.adding(milliseconds: headStart)) {
                    self.tryNext()
                }
                return
            }
            lastError = code
        }
        guard candidates.isEmpty else { return }
        if lastError == ECONNREFUSED { return fail(.refused(endpoint)) }
        fail(System.text(lastError))
    }

    /// Starts with one address; nil when it is under way or done, else why not.
    private func begin(_ address: SocketAddress) -> CInt? {
        let descriptor: CInt
        switch System.streamSocket(for: address) {
        case .done(let opened): descriptor = CInt(opened)
        case .failed(let code): return code
        case .wouldBlock: return EAGAIN
        }
        if options.receiveBufferBytes > 0 {
            System.set(.receiveBuffer, of: descriptor, to: options.receiveBufferBytes)
        }
        switch System.connect(descriptor, to: address) {
        case .done:
            succeed(descriptor, address)
            return nil
        case .failed(let code):
            System.close(descriptor)
            return code
        case .wouldBlock: break
        }
        let candidate = Candidate(self, descriptor, address)
        switch home.register(candidate, descriptor, [.writable, .changesOnly]) {
        case .success(let registration):
            candidate.registration = registration
            candidates.append(candidate)
            return nil
        case .failure(let refusal):
            System.close(descriptor)
            return refusal.code
        }
    }

    private func check(_ candidate: Candidate, _ readiness: Readiness) {
        let code = System.pendingError(candidate.descriptor)
        if code == 0, !readiness.contains(.writable) { return }
        candidates.removeAll { $0 === candidate }
        guard code != 0 else {
            // The connection registers it again, as its own.
            home.unregister(candidate.registration, keeping: candidate.descriptor)
            return succeed(candidate.descriptor, candidate.address)
        }
        close(candidate)
        lastError = code
        tryNext()
    }

    private func close(_ candidate: Candidate) {
        home.unregister(candidate.registration, closing: candidate.descriptor)
        System.close(candidate.descriptor)
    }

    private func succeed(_ descriptor: CInt, _ address: SocketAddress) {
        finish()
        SocketConnection(
            id: id, descriptor: descriptor, peer: address.endpoint, listenerName: "", loop: home,
            options: options, limits: nil, frameMemory: nil, host: endpoint.host
        ).start(makeHandler)
    }

    private func fail(_ reason: String) { fail(.cannotConnect(endpoint, reason: reason)) }

    private func fail(_ error: NetworkError) {
        if isOver { return }
        finish()
        failed(error)
    }

    private func finish() {
        if let lookup = lookup.take() { home.unregister(lookup) }
        candidates.forEach(close)
        (candidates, untried) = ([], [])
        if let timer = deadlineTimer.take() { home.cancel(timer) }
        if let timer = nextAddressTimer.take() { home.cancel(timer) }
    }
}
