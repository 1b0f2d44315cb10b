package import ApusPrimitives

/// Puts replies that are completed in any order back into the order of their requests.
///
/// Invariant: the first place, if there is one, is not completed.
package struct ReplyQueue {
    private enum Place {
        /// The request of so many bytes has no reply yet, so its memory is taken. Who makes the
        /// reply may want to hear that the connection ends.
        case awaited(requestBytes: Int, isLongPoll: Bool, ending: (@Sendable () -> Void)?)
        case completed([Payload])
    }

    private var places = Queue<Place>()
    /// The sequence number of the first place.
    private var first: UInt64 = 0
    /// Bytes completed that wait for an earlier reply.
    package private(set) var heldBytes = 0
    /// Bytes of the requests that have no reply yet.
    package private(set) var unansweredBytes = 0
    /// Long polls: requests whose reply waits for something to happen.
    private var waiting = 0
    /// While above 0, the next request has to wait until the last one is carried out.
    package var mutes = 0

    package init() {}

    /// Places not yet sent on, completed or not.
    package var outstanding: Int { places.count }

    /// - Parameter requestBytes: how long the request is.
    package mutating func reserve(requestBytes: Int = 0) -> ReplySlot {
        places.append(.awaited(requestBytes: requestBytes, isLongPoll: false, ending: nil))
        unansweredBytes += requestBytes
        return ReplySlot(sequence: first + UInt64(outstanding - 1))
    }

    /// Has `endings` hold `body` until the place is completed. Does nothing when it is.
    package mutating func setEnding(
        of slot: ReplySlot, _ wait: ReplyWait, _ body: @escaping @Sendable () -> Void
    ) {
        guard slot.sequence >= first, slot.sequence - first < UInt64(outstanding) else { return }
        let index = Int(slot.sequence - first)
        guard case .awaited(var bytes, var isLongPoll, let before) = places[index] else { return }
        switch wait {
        case .longPoll:
            if !isLongPoll { waiting += 1 }
            isLongPoll = true
        case .keeping(let kept):
            unansweredBytes += max(kept - bytes, 0)
            bytes = max(kept, bytes)
        }
        var ending = body
        if let before {
            ending = {
                before()
                body()
            }
        }
        places[index] = .awaited(requestBytes: bytes, isLongPoll: isLongPoll, ending: ending)
    }

    /// What is to be run when the connection ends, in the order of the requests.
    package var endings: [@Sendable () -> Void] {
        (0..<outstanding).compactMap { index in
            guard case .awaited(_, _, let ending) = places[index] else { return nil }
            return ending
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
        guard case .awaited(let requestBytes, let isLongPoll, _) = places[index] else {
            preconditionFailure("a second reply for one place")
        }
        unansweredBytes -= requestBytes
        if isLongPoll { waiting -= 1 }
        if index > 0 {
            heldBytes += payloads.reduce(0) { $0 + $1.count }
            places[index] = .completed(Array(payloads))
            return
        }
        for payload in payloads { output.append(payload) }
        advance()
        while case .completed(let next)? = places.first {
            heldBytes -= next.reduce(0) { $0 + $1.count }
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
        mutes > 0 || outstanding >= limits.outstandingReplies || waiting >= limits.waitingReplies
            || output.size + heldBytes >= limits.unsentBytes
            || unansweredBytes >= limits.unansweredBytes
    }

    /// Whether the peer is not muted and half of each limit is free again, so that reading goes on.
    package func isRelieved(of limits: ConnectionOptions, with output: WriteQueue) -> Bool {
        mutes == 0 && outstanding <= limits.outstandingReplies / 2
            && waiting <= limits.waitingReplies / 2
            && output.size + heldBytes <= limits.unsentBytes / 2
            && unansweredBytes <= limits.unansweredBytes / 2
    }
}
