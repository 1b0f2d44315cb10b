internal import ApusPrimitives
internal import CApusPlatform
internal import Synchronization

/// A listening socket on one loop. Connections within the limits are passed on; others are closed,
/// or passed on for a trial (`NodePlaces`).
/// Before `listen` Linux refuses connections, and macOS ignores them. From then until `accept` the system
/// keeps as many as its backlog holds.
///
/// `@unchecked Sendable`: variables are touched on `home`'s thread only; the rest is constant or
/// behind a lock.
final class SocketListener: Listener, ReadinessSource, @unchecked Sendable {
    private enum State {
        case bound
        case accepting(registration: UInt64)
        /// Out of descriptors, or beyond the rate: nothing is watched until the timer has run.
        case pausing(registration: UInt64, TimerToken)
        case closed
    }

    /// How many connections one turn takes.
    private static let acceptsATurn = 128
    /// For how long nothing is accepted after the process or the system ran out of descriptors.
    private static let pauseMilliseconds: Int64 = 100
    /// How many refused sockets are held at a time. More are closed at once.
    private static let heldLimit = 128

    let name: String
    let endpoint: Endpoint
    private let descriptor: CInt
    private let home: SocketLoop
    private let limits: ConnectionLimits
    private let isUnlimited: Bool
    private let places: NodePlaces?
    private let descriptors: DescriptorBudget
    private let makeRoom: @Sendable () -> Void
    private var nextRoomMaking = MonotonicTime(nanoseconds: .min)
    private let accepted: @Sendable (CInt, Endpoint, String?, @escaping HandlerFactory) -> Void
    /// The backlog to listen with; nil once the socket listens or is closed.
    private let pendingBacklog: Mutex<Int?>
    private var state = State.bound
    /// nil before `accept`, and once closed: it refers to the whole server, which refers to this listener.
    private var makeHandler: HandlerFactory?
    /// Sockets of addresses beyond their rate, each with the timer that closes it.
    private var held: [CInt: TimerToken] = [:]

    /// - Parameters:
    ///   - descriptor: a bound, non-blocking socket, owned from here on.
    ///   - makeRoom: closes some idle connections of this listener.
    ///   - accepted: takes over a connected socket that is counted in `limits`. One that is on trial comes with the reason.
    init(
        name: String, endpoint: Endpoint, descriptor: CInt, loop: SocketLoop,
        limits: ConnectionLimits, options: ListenerOptions, descriptors: DescriptorBudget,
        places: NodePlaces?,
        makeRoom: @escaping @Sendable () -> Void,
        accepted: @escaping @Sendable (CInt, Endpoint, String?, @escaping HandlerFactory) -> Void
    ) {
        self.name = name
        self.endpoint = endpoint
        self.descriptor = descriptor
        home = loop
        self.limits = limits
        (isUnlimited, self.places) = (options.isUnlimited, places)
        pendingBacklog = Mutex(options.backlog)
        self.descriptors = descriptors
        self.makeRoom = makeRoom
        self.accepted = accepted
    }

    /// Binds a socket to the first of the endpoint's addresses that this machine has,
    /// IPv4 before IPv6 unless every address is meant.
    ///
    /// - Throws: `cannotListen` also where that address is taken: clients of this listener would not
    ///   look for it at another one.
    static func bind(_ endpoint: Endpoint, _ options: ListenerOptions) throws(NetworkError)
        -> (CInt, SocketAddress)
    {
        let addresses = try SocketAddress.resolve(endpoint, listening: true)
        let every = endpoint.host.isEmpty
        let ordered =
            addresses.filter { $0.isIPv6 == every } + addresses.filter { $0.isIPv6 != every }
        for address in ordered {
            switch open(address, options) {
            case .success(let descriptor): return (descriptor, System.localAddress(descriptor))
            case .failure(let refused) where [EAFNOSUPPORT, EADDRNOTAVAIL].contains(refused.code):
                continue
            case .failure(let refused):
                throw .cannotListen(endpoint, reason: reason(refused.code, endpoint))
            }
        }
        throw .cannotListen(endpoint, reason: reason(EADDRNOTAVAIL, endpoint))
    }

    private static func reason(_ code: CInt, _ endpoint: Endpoint) -> String {
        switch code {
        case EADDRINUSE: "port \(endpoint.port) is in use by another process"
        case EADDRNOTAVAIL: "'\(endpoint.host)' is not an address of this machine"
        case EACCES: "no permission for port \(endpoint.port)"
        default: System.text(code)
        }
    }

    private static func open(_ address: SocketAddress, _ options: ListenerOptions)
        -> Result<CInt, RegistrationRefused>
    {
        let descriptor: CInt
        switch System.streamSocket(for: address) {
        case .done(let opened): descriptor = CInt(opened)
        case .failed(let code): return .failure(RegistrationRefused(code: code))
        case .wouldBlock: return .failure(RegistrationRefused(code: EAGAIN))
        }
        if address.isIPv6 {
            System.set(.onlyIPv6, of: descriptor, to: 0)
        }
        // Before `listen`, as the window offered in the handshake follows from it; accepted sockets
        // inherit it.
        if options.connection.receiveBufferBytes > 0 {
            System.set(.receiveBuffer, of: descriptor, to: options.connection.receiveBufferBytes)
        }
        var result = System.bind(descriptor, to: address)
        // Sockets with SO_REUSEADDR share a port until one listens. So it is only set while binding
        // needs it, to get past the closed connections of an earlier process.
        if case .failed(EADDRINUSE) = result {
            System.set(.reuseAddress, of: descriptor, to: 1)
            result = System.bind(descriptor, to: address)
            System.set(.reuseAddress, of: descriptor, to: 0)
        }
        guard case .failed(let code) = result else { return .success(descriptor) }
        System.close(descriptor)
        return .failure(RegistrationRefused(code: code))
    }

    func listen() {
        // Under the lock, so that the descriptor is not closed meanwhile.
        pendingBacklog.withLock { pending in
            guard let backlog = pending.take() else { return }
            // Accepted sockets inherit it, which lets the next process bind the port.
            System.set(.reuseAddress, of: descriptor, to: 1)
            guard case .failed(let code) = System.listen(descriptor, backlog: backlog) else {
                return
            }
            home.log(.error, "cannot listen on \(endpoint): \(Self.reason(code, endpoint))")
            home.execute { self.end() }
        }
    }

    func accept(_ makeHandler: @escaping HandlerFactory) {
        listen()
        home.execute { self.start(makeHandler) }
    }

    private func start(_ makeHandler: @escaping HandlerFactory) {
        guard case .bound = state else { return }
        switch home.register(self, descriptor, .readable) {
        case .success(let registration):
            self.makeHandler = makeHandler
            state = .accepting(registration: registration)
        case .failure(let refusal):
            home.log(.error, "cannot accept on \(endpoint): \(System.text(refusal.code))")
            state = .closed
            System.close(descriptor)
        }
    }

    func ready(_ readiness: Readiness) {
        guard case .accepting(let registration) = state else { return }
        for _ in 0..<Self.acceptsATurn {
            if let delay = limits.acceptDelay(on: name, at: home.now, beyondTotal: isUnlimited) {
                return pause(registration, milliseconds: delay)
            }
            var peer = SocketAddress()
            switch System.accept(descriptor, peer: &peer) {
            case .done(let socket): admit(CInt(socket), peer.endpoint)
            case .wouldBlock: return
            case .failed(let code):
                // Others tell of the one connection that was to be accepted and is gone again.
                guard [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(code) else { return }
                home.peerLog.write(
                    .error, at: home.now, "cannot accept on \(endpoint): \(System.text(code))")
                return pause(registration, milliseconds: Self.pauseMilliseconds)
            }
        }
    }

    /// Passes a connection on, or closes it where the limits are reached.
    private func admit(_ socket: CInt, _ peer: Endpoint) {
        if socket >= descriptors.crowded, home.now >= nextRoomMaking {
            nextRoomMaking = home.now.adding(milliseconds: Self.pauseMilliseconds)
            makeRoom()
        }
        let mayTry = places?.hasRoomForTrial == true
        var trial: String?
        if socket >= descriptors.full {
            let reason = "the node needs the remaining file descriptors itself (ulimit -n)"
            guard mayTry, socket < descriptors.exhausted else {
                logRefusal(of: peer, reason)
                return System.close(socket)
            }
            trial = reason
        }
        var refusal = acquire(peer, isOnTrial: trial != nil)
        if mayTry, let first = refusal, first.isForLackOfRoom {
            (trial, refusal) = ("\(first)", acquire(peer, isOnTrial: true))
        }
        if let refusal {
            logRefusal(of: peer, "\(refusal)")
            if case .rate(_, _, let delay) = refusal, held.count < Self.heldLimit {
                return hold(socket, milliseconds: delay)
            }
            return System.close(socket)
        }
        if trial != nil { places?.trialBegan() }
        if let makeHandler { accepted(socket, peer, trial, makeHandler) }
    }

    private func acquire(_ peer: Endpoint, isOnTrial: Bool) -> ConnectionLimits.Refusal? {
        limits.acquire(
            peer.host, on: name, at: home.now, beyondTotal: isUnlimited || isOnTrial,
            beyondListener: isOnTrial)
    }

    private func logRefusal(of peer: Endpoint, _ reason: String) {
        home.peerLog.write(
            .warn, at: home.now, "refused the connection of \(peer) to \(name): \(reason)")
    }

    /// Closes a socket later, so that its client does not try again at once.
    private func hold(_ socket: CInt, milliseconds: Int64) {
        held[socket] = home.schedule(at: home.now.adding(milliseconds: milliseconds)) {
            self.release(socket)
        }
    }

    private func release(_ socket: CInt) {
        guard let timer = held.removeValue(forKey: socket) else { return }
        home.cancel(timer)
        System.close(socket)
    }

    private func pause(_ registration: UInt64, milliseconds: Int64) {
        home.change(descriptor, registration, [])
        let deadline = home.now.adding(milliseconds: milliseconds)
        let timer = home.schedule(at: deadline) { [weak self] in self?.resume() }
        state = .pausing(registration: registration, timer)
    }

    private func resume() {
        guard case .pausing(let registration, _) = state else { return }
        state = .accepting(registration: registration)
        home.change(descriptor, registration, .readable)
    }

    func close() {
        if home.isCurrent { end() } else { home.execute { self.end() } }
    }

    private func end() {
        held.keys.sorted().forEach(release)
        switch state {
        case .bound: break
        case .accepting(let registration): home.unregister(registration, closing: descriptor)
        case .pausing(let registration, let timer):
            home.unregister(registration, closing: descriptor)
            home.cancel(timer)
        case .closed: return
        }
        (state, makeHandler) = (.closed, nil)
        pendingBacklog.withLock { $0 = nil }
        System.close(descriptor)
    }

    func loopEnds() { end() }
    func abandon(_ reason: String) { end() }
}
