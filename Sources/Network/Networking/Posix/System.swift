internal import CApusPlatform
internal import CApusSockets

/// What a call on a non-blocking descriptor came to. An interrupted call is repeated and never seen
/// here.
enum IOResult {
    case done(Int)
    case wouldBlock
    /// `errno`.
    case failed(CInt)
}

/// The calls of `CPlatform` on sockets.
enum System {
    /// What a connection can do without, so that a refusal is no error.
    enum Option {
        case noDelay, keepAlive, sendBuffer, receiveBuffer, reuseAddress, onlyIPv6
        case keepAliveDelay, keepAliveInterval, keepAliveCount
    }

    /// Whether `sendFile` works on this system.
    static var canSendFiles: Bool { apus_can_send_files() }

    static func text(_ code: CInt) -> String { unsafe String(cString: apus_error_text(code)) }

    static func isTimeout(_ code: CInt) -> Bool { code == ETIMEDOUT }

    static func io(_ result: some SignedInteger) -> IOResult {
        if result >= 0 { return .done(Int(truncatingIfNeeded: result)) }
        let code = CInt(truncatingIfNeeded: 0 - result)
        if code == EAGAIN { return .wouldBlock }
        // A descriptor that is not open, or memory that is not ours, is a mistake of this module.
        precondition(code != EBADF && code != EFAULT, "system call failed: \(text(code))")
        return .failed(code)
    }

    /// Receives into `first` and, when that is full, into `second`.
    static func receive(
        _ socket: CInt, into first: UnsafeMutableRawBufferPointer,
        then second: UnsafeMutableRawBufferPointer
    ) -> IOResult {
        io(
            unsafe apus_receive(
                socket, first.baseAddress, first.count, second.baseAddress, second.count))
    }

    /// Sends the first `count` of `vectors`; `more` holds back a last partial segment for what
    /// follows.
    static func send(
        _ socket: CInt, _ vectors: UnsafeMutableBufferPointer<WriteVector>, count: Int, more: Bool
    ) -> IOResult {
        io(unsafe apus_send(socket, vectors.baseAddress, CInt(count), more))
    }

    /// Sends from `file` without passing through this process; 0 means that the file ends at
    /// `position`.
    static func sendFile(_ socket: CInt, file: CInt, position: Int, count: Int) -> IOResult {
        io(apus_send_file(socket, file, position, count))
    }

    static func accept(_ listener: CInt, peer: inout SocketAddress) -> IOResult {
        io(unsafe apus_accept(listener, &peer.raw))
    }

    /// A non-blocking stream socket for the family of `address`.
    static func streamSocket(for address: SocketAddress) -> IOResult {
        io(unsafe apus_open_socket([address.raw]))
    }

    static func bind(_ socket: CInt, to address: SocketAddress) -> IOResult {
        io(unsafe apus_bind(socket, [address.raw]))
    }

    static func listen(_ socket: CInt, backlog: Int) -> IOResult {
        io(apus_listen(socket, CInt(clamping: backlog)))
    }

    /// Begins a connection. If it would block, it goes on by itself.
    static func connect(_ socket: CInt, to address: SocketAddress) -> IOResult {
        io(unsafe apus_connect(socket, [address.raw]))
    }

    /// The error that a socket has met, cleared by asking; 0 for none.
    static func pendingError(_ socket: CInt) -> CInt { apus_pending_error(socket) }

    static func set(_ option: Option, of socket: CInt, to value: Int) {
        let name =
            switch option {
            case .noDelay: APUS_OPTION_NO_DELAY
            case .keepAlive: APUS_OPTION_KEEP_ALIVE
            case .keepAliveDelay: APUS_OPTION_KEEP_ALIVE_DELAY
            case .keepAliveInterval: APUS_OPTION_KEEP_ALIVE_INTERVAL
            case .keepAliveCount: APUS_OPTION_KEEP_ALIVE_COUNT
            case .sendBuffer: APUS_OPTION_SEND_BUFFER
            case .receiveBuffer: APUS_OPTION_RECEIVE_BUFFER
            case .reuseAddress: APUS_OPTION_REUSE_ADDRESS
            case .onlyIPv6: APUS_OPTION_IPV6_ONLY
            }
        apus_set_option(socket, name, CInt(clamping: value))
    }

    /// How long the peer has acknowledged nothing, although it should; nil if nothing awaits an acknowledgement.
    static func unacknowledgedMilliseconds(_ socket: CInt) -> Int64? {
        let milliseconds = apus_unacknowledged_milliseconds(socket)
        return milliseconds < 0 ? nil : Int64(milliseconds)
    }

    static func cork(_ socket: CInt, _ isOn: Bool) { apus_cork(socket, isOn) }

    static func resetAtClose(_ socket: CInt) { apus_reset_at_close(socket) }

    /// The address a socket is bound to.
    static func localAddress(_ socket: CInt) -> SocketAddress {
        SocketAddress(raw: apus_local_address(socket))
    }

    static func close(_ descriptor: CInt) { apus_close(descriptor) }
}
