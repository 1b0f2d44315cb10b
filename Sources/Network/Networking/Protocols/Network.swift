package import ApusPrimitives

// What the server knows of the network. The epoll form is in `Posix/`; a simulator gives another.

/// One thread that runs jobs, timers and the connections given to it, one thing at a time.
package protocol EventLoop: JobLoop {
    /// The time at which the current turn began. Read off the loop, it is the clock's own time.
    var now: MonotonicTime { get }
    /// Whether the caller runs on this loop.
    var isCurrent: Bool { get }
    /// The time that all turns so far have taken. From any thread.
    var busyNanoseconds: Int64 { get }
    /// It grows while any of its connections receives a slow frame (`FramePace`). From any thread.
    var slowFrameCount: Int { get }

    /// Runs `job` once on the loop: later in the same turn or in the next one when called from it,
    /// else as soon as it wakes. Jobs of one caller keep their order. A loop that has ended drops the
    /// job.
    func execute(_ job: @escaping @Sendable () -> Void)

    /// Runs `job` once at `deadline` or up to a few milliseconds after it, never in the turn that
    /// schedules it; jobs of one deadline in the order of their scheduling. Only on the loop.
    func schedule(at deadline: MonotonicTime, _ job: @escaping @Sendable () -> Void) -> TimerToken

    /// Forgets a scheduled job. Nothing happens when it has run or was cancelled. Only on the loop.
    func cancel(_ token: TimerToken)
}

extension EventLoop {
    /// Of a loop that does not measure.
    package var busyNanoseconds: Int64 { 0 }
    package var slowFrameCount: Int { 0 }

    /// Runs `job` at once where the caller is on this loop, else soon.
    package func enter(_ job: @escaping @Sendable () -> Void) {
        if isCurrent { job() } else { execute(job) }
    }
}

/// Names one scheduled job of one loop; never names another later.
package struct TimerToken: Hashable, Sendable {
    package let rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// The place of one reply among the replies of a connection.
package struct ReplySlot: Hashable, Sendable {
    package let sequence: UInt64
    package init(sequence: UInt64) { self.sequence = sequence }
}

/// How a request counts from when it begins to wait until it has its reply.
package enum ReplyWait: Sendable {
    /// Towards `ConnectionOptions.waitingReplies`.
    case longPoll
    /// With so many bytes of memory, if that is more than its frame.
    case keeping(bytes: Int)
    /// As `keeping`, and those bytes cover its reply too. So it leaves `ConnectionOptions.unsizedReplies`.
    case shortReply(keeping: Int)
}

/// A stream of length-delimited frames to and from one peer; or of bytes as they come, where the
/// options ask for no framing.
///
/// It belongs to one loop for life, and everything here but `close` and the constants is called on
/// that loop. After it is closed every call is still allowed and does nothing.
package protocol Connection: AnyObject, Sendable {
    /// Unique in this process.
    var id: UInt64 { get }
    var loop: any EventLoop { get }
    /// The peer's address and port, for the operator.
    var peer: String { get }
    /// The peer's address alone, in its shortest numeric form.
    var peerAddress: String { get }
    /// The name of the listener that accepted it; empty for an outbound connection.
    var listenerName: String { get }

    /// Whether it is closed, so that nothing more can reach the peer.
    var isClosed: Bool { get }

    /// Whether it was closed because the peer stopped acknowledging what was sent. On the loop.
    var hasTimedOut: Bool { get }

    /// The subject of the certificate that the peer has shown, and that was checked, as RFC 2253 writes it;
    /// nil where there is none. On the loop, from the first frame on.
    var peerCertificateName: String? { get }

    /// Whether more has been received than the frame that the handler is being given. If so, `received` or
    /// `receivingPaused` follows before the loop does anything else.
    var hasMoreInput: Bool { get }

    /// When a frame that takes long last made progress, which takes a least rate (`FramePace`). On the loop.
    var lastSlowProgress: MonotonicTime? { get }

    /// From the next frame on a longer one closes the connection; nil for what its options say. On the loop.
    func limitFrames(to bytes: Int?)

    /// Says whether the peer is another node. If it is not, and was accepted beyond the limits, the connection is closed
    /// (`ListenerOptions.keepsPlacesForNodes`). On the loop.
    func identify(asNode isNode: Bool)

    /// Takes the next place in the order of replies. It counts as the reply to the frame that the
    /// handler is just being given, if it is: reading stops while too much of what was received has
    /// no reply yet.
    func reserveReply() -> ReplySlot

    /// Gives a place its content, frame length included; it goes out when every place before it has
    /// its own. An empty array takes the place away without sending anything (acks=0).
    ///
    /// - Precondition: `slot` came from this connection and was not completed before.
    func complete(_ slot: ReplySlot, with payloads: [Payload])

    /// The same for one piece of memory, which needs no array.
    func complete(_ slot: ReplySlot, withFrame frame: Bytes)

    /// Runs `body` on the loop when the peer sends no more or the process stops, and again when the
    /// connection is closed; neither once `slot` has its content. For whoever would go on waiting
    /// for a peer that is gone. Several for one slot run in the order of the calls. A long poll that
    /// is registered after the connection has ended gets its call in the next turn.
    func whenEnding(_ slot: ReplySlot, _ wait: ReplyWait, _ body: @escaping @Sendable () -> Void)

    /// Keeps the next frame from the handler until as many calls of `unmute` have followed, so that a request
    /// that is carried out away from the loop is done before those that were sent after it.
    func mute()
    func unmute()

    /// Sends a frame, its length included, after everything queued before: requests of an outbound
    /// connection.
    func send(_ payloads: [Payload])

    /// Runs `body` once, on the loop, when nothing that was queued waits to be sent any more; never
    /// when the connection is closed before. One at a time: a second call takes the first one's
    /// place. For who makes a long answer piece by piece.
    func whenSent(_ body: @escaping @Sendable () -> Void)

    /// Goes on with TLS, as the client of `host`, in a tunnel that a proxy has opened. Nothing may be under way in
    /// either direction. Returns false if it cannot.
    func startTLS(_ context: TLSContext, host: String) -> Bool

    /// Reads no more, sends what is queued and what reserved places still get, then closes.
    func finish(_ reason: String)

    /// Closes at once, from any thread; what is queued is lost.
    func close(_ reason: String)
}

/// What a connection's frames are for. Called on the connection's loop, never inside another call
/// of itself.
package protocol ConnectionHandler: AnyObject {
    /// One frame without its length, at most the connection's frame limit long, possibly empty.
    /// Without framing: what came, never empty.
    ///
    /// Nobody else reads or writes its memory, so it may be stamped in place. A small frame shares
    /// its storage with its neighbours: what keeps a piece of it for long keeps up to 64 KiB alive.
    func received(frame: Bytes, on connection: any Connection)

    /// No frame follows for now, although `hasMoreInput` was true during the last one.
    func receivingPaused(on connection: any Connection)

    /// The last call: the connection is closed, for `reason`.
    func closed(_ connection: any Connection, reason: String)
}

extension ConnectionHandler {
    package func receivingPaused(on _: any Connection) {}
}

/// Makes the handler of a new connection, on the connection's loop, before the first frame.
package typealias HandlerFactory = @Sendable (any Connection) -> any ConnectionHandler

/// Has an address, and accepts connections there from `accept` on until it is closed. Until `listen` or
/// `accept`, connections are refused.
package protocol Listener: AnyObject, Sendable {
    var name: String { get }
    /// The address asked for, with the port in use (never 0).
    var endpoint: Endpoint { get }
    /// From here on, clients that connect wait for `accept`. Idempotent, from any thread.
    func listen()
    /// Begins to accept. Once, from any thread.
    func accept(_ makeHandler: @escaping HandlerFactory)
    /// Stops accepting, from any thread; connections stay. Idempotent.
    func close()
}

/// The loops of a process, and the ways in and out of it.
package protocol Network: AnyObject, Sendable {
    var loops: [any EventLoop] { get }

    /// Takes an address to listen on; connections go to the loops in turn. Blocks for as long as a
    /// host name takes to resolve.
    func bind(
        to endpoint: Endpoint, name: String, options: ListenerOptions
    ) throws(NetworkError) -> any Listener

    /// Opens a connection on `loop`, resolving the host's name afresh. Of `makeHandler` and
    /// `failed` exactly one is called, once, on `loop`. May be called from any thread.
    func connect(
        to endpoint: Endpoint, on loop: any EventLoop, options: ConnectionOptions,
        timeoutMilliseconds: Int64, makeHandler: @escaping HandlerFactory,
        failed: @escaping @Sendable (NetworkError) -> Void)

    /// Stops listening, lets connections send the replies they owe for up to `drainMilliseconds`,
    /// closes them, and ends the loops. Returns when their threads have ended. Not on a loop.
    func shutdown(drainMilliseconds: Int64)

    /// Another network of this process, with one loop of its own: for what must not wait for the
    /// connections of this one. It is shut down by itself.
    func companion(_ name: String) throws(NetworkError) -> any Network

    /// Closes the connections that these listeners have accepted so far, each on its loop. From any thread.
    func closeConnections(of listeners: Set<String>, _ reason: String)

    /// Runs `begin` and blocks until somebody calls what is given to it. Not on a loop.
    ///
    /// Returns false where that never happens, since the process has ended: in a simulator.
    func wait(for begin: (@escaping @Sendable () -> Void) -> Void) -> Bool
}

extension Connection {
    package var hasTimedOut: Bool { false }
    package var peerCertificateName: String? { nil }
    package var hasMoreInput: Bool { false }
    package var lastSlowProgress: MonotonicTime? { nil }
    package func limitFrames(to _: Int?) {}
    package func identify(asNode _: Bool) {}
    package func startTLS(_: TLSContext, host _: String) -> Bool { false }
    package func complete(_ slot: ReplySlot, withFrame frame: Bytes) {
        complete(slot, with: [.bytes(frame)])
    }
}

extension Listener {
    /// For a listener without a backlog, which refuses connections until it accepts.
    package func listen() {}
}

extension Network {
    /// Takes an address and accepts connections there at once.
    package func listen(
        on endpoint: Endpoint, name: String, options: ListenerOptions,
        makeHandler: @escaping HandlerFactory
    ) throws(NetworkError) -> any Listener {
        let listener = try bind(to: endpoint, name: name, options: options)
        listener.accept(makeHandler)
        return listener
    }
}

/// A host, by name or numeric address, and a port.
package struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    package var description: String {
        host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

/// Why there is no listener, connection or loop, as a sentence for the operator.
package enum NetworkError: Error, Hashable, Sendable, CustomStringConvertible {
    case cannotListen(Endpoint, reason: String)
    case cannotResolve(host: String, reason: String)
    case cannotConnect(Endpoint, reason: String)
    /// The machine answers that nobody listens there.
    case refused(Endpoint)
    case cannotStartLoop(reason: String)

    package var description: String {
        switch self {
        case .cannotListen(let endpoint, let reason): "cannot listen on \(endpoint): \(reason)"
        case .cannotResolve(let host, let reason):
            "cannot resolve the host name '\(host)': \(reason)"
        case .cannotConnect(let endpoint, let reason): "cannot connect to \(endpoint): \(reason)"
        case .refused(let endpoint): "cannot connect to \(endpoint): Connection refused"
        case .cannotStartLoop(let reason): "cannot start an event loop: \(reason)"
        }
    }
}

/// The reasons for the end of a connection that a handler may have to recognise.
package enum CloseReasons {
    /// The peer has ended the stream in good order.
    package static let byPeer = "closed by the peer"
}
