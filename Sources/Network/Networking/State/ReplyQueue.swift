package import ApusPrimitives

/// Puts replies that are completed in any order back into the order of their requests.
///
/// Invariant: the first place, if there is one, is not completed.
package struct ReplyQueue {
    /// A request that has no reply yet, so its memory is taken.
    private struct Request {
        var bytes: Int
        var isLongPoll = false
        var hasShortReply = false
        /// Whoever makes the reply may want to know that the connection ends.
        var ending: (@Sendable () -> Void)?
    }
    private enum Place {
        case awaited(Request)
        case completed([Payload])
    }

    /// The fixed cost of a place that only bytes bound. Without it, there could be any number of empty ones.
    package static let placeBytes = 256

    private var places = Queue<Place>()
    /// The sequence number of the first place.
    private var first: UInt64 = 0
    /// Bytes of completed places that wait for an earlier reply.
    package private(set) var heldBytes = 0
    /// Bytes of the requests that have no reply yet.
    package private(set) var unansweredBytes = 0
    /// Long polls: requests whose reply waits for something to happen.
    private var waiting = 0
    /// Requests without a reply that have not said that it is short.
    private var unsized = 0
    /// While above 0, the next request has to wait until the last one is carried out.
    package var mutes = 0

    package init() {}

    /// Places not yet sent on, completed or not.
    package var outstanding: Int { places.count }

    /// - Parameter requestBytes: how long the request is.
    package mutating func reserve(requestBytes: Int = 0) -> ReplySlot {
        places.append(.awaited(Request(bytes: requestBytes)))
        unsized += 1
        unansweredBytes += requestBytes
        return ReplySlot(sequence: first + UInt64(outstanding - 1))
    }

    /// Has `endings` hold `body` until the place is completed. Does nothing when it is.
    package mutating func setEnding(
        of slot: ReplySlot, _ wait: ReplyWait, _ body: @escaping @Sendable () -> Void
    ) {
        guard slot.sequence >= first, slot.sequence - first < UInt64(outstanding) else { return }
        let index = Int(slot.sequence - first)
        guard case .awaited(var request) = places[index] else { return }
        unansweredBytes -= request.bytes
        switch wait {
        case .longPoll:
            if !exchange(&request.isLongPoll, with: true) { waiting += 1 }
        case .keeping(let kept): request.bytes = max(request.bytes, kept)
        case .shortReply(let kept):
            if !exchange(&request.hasShortReply, with: true) { unsized -= 1 }
            request.bytes = max(request.bytes, kept + Self.placeBytes)
        }
        unansweredBytes += request.bytes
        if let before = exchange(&request.ending, with: body) {
            request.ending = {
                before()
                body()
            }
        }
        places[index] = .awaited(request)
    }

    /// What is to be run when the connection ends, in the order of the requests.
    package var endings: [@Sendable () -> Void] {
        (0..<outstanding).compactMap { index in
            guard case .awaited(let request) = places[index] else { return nil }
            return request.ending
        }
    }

    /// Completes a place and hands everything that is now in turn to `output`.
    @_specialize(where Payloads == [Payload])
    package mutating func complete<Payloads: Collection<Payload>>(
        _ slot: ReplySlot, with payloads: Payloads, into output: inout WriteQueue
    ) {
        precondition(
            slot.sequence >= first && slot.sequence - first < UInt64(outstanding),
            "a reply for a place that was completed before or never reserved")
        let index = Int(slot.sequence - first)
        guard case .awaited(let request) = places[index] else {
            preconditionFailure("a second reply for one place")
        }
        unansweredBytes -= request.bytes
        if request.isLongPoll { waiting -= 1 }
        if !request.hasShortReply { unsized -= 1 }
        if index > 0 {
            heldBytes += payloads.reduce(Self.placeBytes) { $0 + $1.count }
            places[index] = .completed(Array(payloads))
            return
        }
        for payload in payloads { output.append(payload) }
        advance()
        while case .completed(let next)? = places.first {
            heldBytes -= next.reduce(Self.placeBytes) { $0 + $1.count }
            output.append(next)
            advance()
        }
    }

    private mutating func advance() {
        places.popFirst()
        first += 1
    }
}

// MARK: When a peer has to wait

extension ReplyQueue {
    /// Whether nothing more is read of the peer: it is muted, or owed too much. That may be replies,
    /// bytes of them that wait to be sent (`output` among them), or bytes of requests that wait for
    /// their reply. One request is always let through, however long it is.
    package func hasReached(_ limits: ConnectionOptions, with output: WriteQueue) -> Bool {
        mutes > 0 || unsized >= limits.unsizedReplies || waiting >= limits.waitingReplies
            || output.size + heldBytes >= limits.unsentBytes
            || unansweredBytes >= limits.unansweredBytes
    }

    /// Whether the peer is not muted and half of each limit is free again, so that reading goes on.
    package func isRelieved(of limits: ConnectionOptions, with output: WriteQueue) -> Bool {
        mutes == 0 && unsized <= limits.unsizedReplies / 2
            && waiting <= limits.waitingReplies / 2
            && output.size + heldBytes <= limits.unsentBytes / 2
            && unansweredBytes <= limits.unansweredBytes / 2
    }
}
