internal import ApusNetworking
internal import ApusPrimitives

/// Carries one request of this process to the broker's handlers, as if a client at `peerAddress` had sent it.
final class LocalConnection: InProcessConnection, Sendable {
    let id: UInt64
    let loop: any EventLoop
    let peerAddress: String
    let listenerName: String
    /// nil once the request is answered or given up.
    private let open: Guarded<Open?>

    private let pause = Guarded(Pause())

    /// A handler mutes a connection until it has carried the request out, so that the next one cannot pass it.
    private struct Pause {
        var mutes = 0
        var next: (@Sendable () -> Void)?
    }

    private struct Open {
        let answer: @Sendable ([Payload]) -> Void
        /// Run if the connection is closed before the response.
        var endings: [@Sendable () -> Void] = []
    }

    /// - Parameter answer: called once, on the loop, with the frame; with nothing if the connection is closed instead.
    init(
        id: UInt64, on loop: any EventLoop, from address: String, listener: String,
        answer: @escaping @Sendable ([Payload]) -> Void
    ) {
        self.id = id
        self.loop = loop
        peerAddress = address
        listenerName = listener
        open = Guarded(Open(answer: answer))
    }

    var peer: String { "this process, for \(peerAddress)" }
    var isClosed: Bool { open.withLock { $0 == nil } }

    func reserveReply() -> ReplySlot { ReplySlot(sequence: 0) }
    func complete(_: ReplySlot, with payloads: [Payload]) { send(payloads) }
    func whenSent(_ body: @escaping @Sendable () -> Void) { loop.execute(body) }

    func send(_ payloads: [Payload]) { open.withLock { $0.take() }?.answer(payloads) }

    func whenEnding(_: ReplySlot, _: ReplyWait, _ body: @escaping @Sendable () -> Void) {
        open.withLock { $0?.endings.append(body) }
    }

    func close(_: String) {
        loop.enter { [self] in
            guard let last = open.withLock({ $0.take() }) else { return }
            for ending in last.endings { ending() }
            last.answer([])
        }
    }

    /// Calls `next` once a socket's next request would be read. Call it after the request has been served.
    func whenCarriedOut(_ next: @escaping @Sendable () -> Void) {
        changePause { $0.next = next }
    }

    func mute() { changePause { $0.mutes += 1 } }
    func unmute() { changePause { $0.mutes -= 1 } }
    // No request follows.
    func finish(_: String) {}

    private func changePause(_ change: (inout Pause) -> Void) {
        let next = pause.withLock { pause in
            change(&pause)
            return pause.mutes <= 0 ? pause.next.take() : nil
        }
        next?()
    }
}
