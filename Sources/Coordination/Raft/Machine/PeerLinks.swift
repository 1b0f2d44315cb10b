package import ApusPrimitives

/// Requests of this node that wait for an answer, and peers that are left alone for a moment.
///
/// Invariant: at most one request to a peer is in flight. One to any controller is kept under
/// `anyController`.
package struct PeerLinks: Sendable {
    private enum State: Sendable {
        case waiting(SentRequest, until: MonotonicTime)
        case resting(until: MonotonicTime)

        var deadline: MonotonicTime {
            switch self {
            case .waiting(_, let until), .resting(let until): until
            }
        }
    }

    package struct SentRequest: Sendable {
        package let id: QuorumRequestID
        package let peer: BrokerID
        package let request: QuorumRequest
    }

    static let anyController = BrokerID.none

    private var states: [BrokerID: State] = [:]
    /// How many requests in a row a peer has left without an answer.
    private var silences: [BrokerID: Int] = [:]
    private var lastID: UInt64 = 0

    /// The next time at which a peer is ready again or has not answered in time.
    package var deadline: MonotonicTime? { states.values.lazy.map(\.deadline).min() }

    /// Whether any request other than a probe waits for its answer.
    var isWaiting: Bool {
        states.values.contains {
            if case .waiting(let sent, _) = $0 { !sent.isProbe } else { false }
        }
    }

    func isReady(_ peer: BrokerID) -> Bool { states[peer] == nil }

    /// Whether the peer has left the newest request without an answer.
    func isSilent(_ peer: BrokerID) -> Bool { silences[peer] != nil }

    package mutating func begin(
        _ request: QuorumRequest, to peer: BrokerID, until deadline: MonotonicTime
    ) -> QuorumRequestID {
        precondition(isReady(peer), "a second request to peer \(peer)")
        lastID += 1
        let id = QuorumRequestID(rawValue: lastID)
        states[peer] = .waiting(
            SentRequest(id: id, peer: peer, request: request), until: deadline)
        return id
    }

    /// The request that an answer belongs to; nil when nobody waits for it any more.
    package mutating func end(_ id: QuorumRequestID) -> SentRequest? {
        for case (let peer, .waiting(let sent, _)) in states where sent.id == id {
            states[peer] = nil
            return sent
        }
        return nil
    }

    /// Sends nothing to the peer for a while.
    package mutating func rest(_ peer: BrokerID, until time: MonotonicTime) {
        if isReady(peer) { states[peer] = .resting(until: time) }
    }

    /// The peer did not answer. It is left alone for `milliseconds`, and twice as long each time that
    /// this happens again, up to sixteen times.
    mutating func noteSilence(
        of peer: BrokerID, restingFor milliseconds: Int64, at now: MonotonicTime
    ) {
        let earlier = silences[peer, default: 0]
        silences[peer] = min(earlier + 1, 4)
        rest(peer, until: now.adding(milliseconds: milliseconds << Int64(earlier)))
    }

    /// The peer answered, or asked something itself. If it rests because it was silent, that is over.
    mutating func noteLife(of peer: BrokerID) {
        if silences.removeValue(forKey: peer) != nil { endRest(of: peer) }
    }

    /// There is something new to ask the peer.
    mutating func endRest(of peer: BrokerID) {
        if case .resting = states[peer] { states[peer] = nil }
    }

    /// Ends rests that are over. Returns requests that were not answered in time, in their order.
    mutating func expire(at now: MonotonicTime) -> [SentRequest] {
        var unanswered: [SentRequest] = []
        for (peer, state) in states where state.deadline <= now {
            if case .waiting(let sent, _) = state { unanswered.append(sent) }
            states[peer] = nil
        }
        return unanswered.sorted { $0.id < $1.id }
    }

    /// Waits for no answer any more: this node has another role now. Rests go on.
    mutating func abandonRequests() {
        states = states.filter { if case .resting = $0.value { true } else { false } }
    }
}
