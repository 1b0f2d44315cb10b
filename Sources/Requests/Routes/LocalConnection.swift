internal import ApusNetworking
internal import ApusPrimitives

/// Carries one request of this process to the broker's handlers, as if a client at `peerAddress` had sent it.
final class LocalConnection: Connection, Sendable {
    let id: UInt64
    let loop: any EventLoop
    let peerAddress: String
    let listenerName: String
    private let answer: Guarded<(@Sendable ([Payload]) -> Void)?>

    /// - Parameter answer: called once, on the loop, with the frame; with nothing if the connection is closed instead.
    init(
        id: UInt64, on loop: any EventLoop, from address: String, listener: String,
        answer: @escaping @Sendable ([Payload]) -> Void
    ) {
        self.id = id
        self.loop = loop
        peerAddress = address
        listenerName = listener
        self.answer = Guarded(answer)
    }

    var peer: String { "the console for \(peerAddress)" }
    var isClosed: Bool { answer.withLock { $0 == nil } }

    func reserveReply() -> ReplySlot { ReplySlot(sequence: 0) }
    func complete(_: ReplySlot, with payloads: [Payload]) { send(payloads) }
    func send(_ payloads: [Payload]) { answer.withLock { $0.take() }?(payloads) }
    func whenSent(_ body: @escaping @Sendable () -> Void) { loop.execute(body) }
    func close(_: String) { loop.enter { self.send([]) } }

    // No request follows, and its sender never leaves.
    func whenEnding(_: ReplySlot, _: ReplyWait, _: @escaping @Sendable () -> Void) {}
    func mute() {}
    func unmute() {}
    func finish(_: String) {}
}
