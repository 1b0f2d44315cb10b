internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// Whether the client that work is done for is still there.
final class Interest: Sendable {
    private let hasEnded = Atomic<Bool>(false)

    var isLost: Bool { hasEnded.load(ordering: .relaxed) }
    fileprivate func lose() { hasEnded.store(true, ordering: .relaxed) }
}

extension Connection {
    /// Has `work` done in the background for the request of `slot`, with `content`, which is let go of at once
    /// where the connection is closed before a thread has time. The next request waits until it is done. On
    /// the connection's loop.
    ///
    /// Returns false, and does nothing, where too much work waits already.
    func carryOut<Content: Sendable>(
        _ slot: ReplySlot, with content: Content, in background: any BackgroundWork,
        _ lane: BackgroundLane, _ work: @escaping @Sendable (Content, Interest) -> Void
    ) -> Bool {
        let (waiting, interest) = (Handover(content), Interest())
        mute()
        whenEnding(slot, .longPoll) { [self] in
            if !isClosed { return }
            interest.lose()
            _ = waiting.take()
        }
        let isTaken = background.submit(to: lane) { [self] in
            if let content = waiting.take() { work(content, interest) }
            loop.execute { [self] in unmute() }
        }
        if !isTaken { unmute() }
        return isTaken
    }
}

extension RequestRouter {

    /// Reads a request with very many elements, and has it carried out, in the background.
    func serveLarge(
        _ route: Route, _ reader: ByteReader, _ head: RequestHead, _ connection: any Connection,
        _ meter: RequestMeter?, in background: any BackgroundWork
    ) {
        let slot = connection.reserveReply()
        // The slot of a request that was held back does not know its size.
        connection.whenEnding(slot, .keeping(bytes: reader.bytes.count)) {}
        let isTaken = connection.carryOut(slot, with: reader, in: background, .requests) {
            [self] reader, _ in
            var (reader, memo) = (reader, ConnectionMemo())
            reader.elementsLeft = rules.maximumElements
            do throws(DecodeError) {
                try route.decodeAndHandle(&reader, head, connection, slot, meter, rules, &memo)
            } catch {
                connection.loop.execute { [self] in
                    reject(connection, "a malformed request: \(error)")
                }
            }
        }
        if !isTaken { reject(connection, "the background queue for large requests is full") }
    }
}
