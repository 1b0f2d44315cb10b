internal import ApusPrimitives
package import ApusWireProtocol

/// The responses to forwarded requests, for a broker that loses one and sends the request again.
///
/// States of a request id: *unknown*; *pending*, while the first attempt is decided; *answered*.
/// An envelope with an error is not kept, because its request has to be decided again.
/// Bounds: the oldest responses are forgotten first, and the controller bounds what is pending.
///
/// Callable from any thread.
package final class RecentResponses: Sendable {
    package typealias Reply = @Sendable (EnvelopeResponse) -> Void

    private static let (countLimit, byteLimit) = (1024, 4 << 20)

    private struct State {
        var pending: [UInt64: [Reply]] = [:]
        var answered: [UInt64: EnvelopeResponse] = [:]
        /// The keys of `answered`, the oldest first.
        var order = Queue<UInt64>()
        var bytes = 0

        mutating func keep(_ response: EnvelopeResponse, for id: UInt64) {
            guard response.errorCode == 0, let data = response.responseData else { return }
            answered[id] = response
            order.append(id)
            bytes += data.count
            while order.count > countLimit || bytes > byteLimit, let oldest = order.popFirst() {
                bytes -= answered.removeValue(forKey: oldest)?.responseData?.count ?? 0
            }
        }
    }

    private let state = Guarded(State())

    package init() {}

    /// Calls `reply` once, with the response to the first request of this id.
    ///
    /// - Parameter serve: called only for the first request; it calls its argument once.
    package func respond(to id: UInt64, _ reply: @escaping Reply, serve: (@escaping Reply) -> Void)
    {
        let (known, isFirst) = state.withLock { state -> (EnvelopeResponse?, Bool) in
            if let known = state.answered[id] { return (known, false) }
            let isFirst = state.pending[id] == nil
            state.pending[id, default: []].append(reply)
            return (nil, isFirst)
        }
        if let known { return reply(known) }
        if isFirst { serve { [self] in finish(id, $0) } }
    }

    private func finish(_ id: UInt64, _ response: EnvelopeResponse) {
        let waiting = state.withLock { state in
            state.keep(response, for: id)
            return state.pending.removeValue(forKey: id) ?? []
        }
        for reply in waiting { reply(response) }
    }
}
