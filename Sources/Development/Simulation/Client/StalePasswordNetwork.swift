internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A program's network. Until `staleUntil`, it spoils the password of each PLAIN login, so the
/// broker refuses it as it would a token that was renewed late.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class StalePasswordNetwork: Network, @unchecked Sendable {
    var staleUntil = MonotonicTime(nanoseconds: .min)
    private let inner: SimulatedNetwork

    init(_ inner: SimulatedNetwork) { self.inner = inner }

    var loops: [any EventLoop] { inner.loops }
    fileprivate var isStale: Bool { loops[0].now < staleUntil }

    func connect(
        to endpoint: Endpoint, on loop: any EventLoop, options: ConnectionOptions,
        timeoutMilliseconds: Int64, makeHandler: @escaping HandlerFactory,
        failed: @escaping @Sendable (NetworkError) -> Void
    ) {
        inner.connect(
            to: endpoint, on: loop, options: options, timeoutMilliseconds: timeoutMilliseconds,
            makeHandler: { [self] in makeHandler(SpoilingConnection($0, self)) }, failed: failed)
    }

    func bind(to endpoint: Endpoint, name: String, options _: ListenerOptions)
        throws(NetworkError) -> any Listener
    {
        throw .cannotListen(endpoint, reason: "a client has no listener \(name)")
    }

    func companion(_: String) -> any Network { self }
    func closeConnections(of listeners: Set<String>, _ reason: String) {
        inner.closeConnections(of: listeners, reason)
    }

    func shutdown(drainMilliseconds time: Int64) { inner.shutdown(drainMilliseconds: time) }
    func wait(for work: (@escaping @Sendable () -> Void) -> Void) -> Bool { inner.wait(for: work) }
}

private final class SpoilingConnection: Connection {
    private let real: any Connection
    private let network: StalePasswordNetwork

    init(_ real: any Connection, _ network: StalePasswordNetwork) {
        (self.real, self.network) = (real, network)
    }

    func send(_ payloads: [Payload]) {
        guard network.isStale else { return real.send(payloads) }
        var queue = WriteQueue()
        queue.append(payloads)
        guard var frame = try? queue.take(upTo: .max).array,
            frame.dropFirst(4).starts(with: [0, UInt8(APIKey.saslAuthenticate.rawValue)])
        else { return real.send(payloads) }
        // The password ends the message. Only the count of tagged fields follows it.
        frame[frame.count - 2] ^= 1
        real.send([.bytes(Bytes(frame))])
    }

    var id: UInt64 { real.id }
    var loop: any EventLoop { real.loop }
    var peer: String { real.peer }
    var peerAddress: String { real.peerAddress }
    var listenerName: String { real.listenerName }
    var isClosed: Bool { real.isClosed }
    var hasTimedOut: Bool { real.hasTimedOut }
    var lastSlowProgress: MonotonicTime? { real.lastSlowProgress }
    func mute() { real.mute() }
    func unmute() { real.unmute() }
    func whenSent(_ body: @escaping @Sendable () -> Void) { real.whenSent(body) }
    func finish(_ reason: String) { real.finish(reason) }
    func close(_ reason: String) { real.close(reason) }
    func reserveReply() -> ReplySlot { real.reserveReply() }
    func complete(_ slot: ReplySlot, with reply: [Payload]) { real.complete(slot, with: reply) }
    func whenEnding(_ slot: ReplySlot, _ wait: ReplyWait, _ body: @escaping @Sendable () -> Void) {
        real.whenEnding(slot, wait, body)
    }
}
