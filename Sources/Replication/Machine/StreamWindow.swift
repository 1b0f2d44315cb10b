package import ApusPrimitives

/// How many bytes of records a leader may have on their way to one follower.
///
/// Inputs: a response was sent; the socket has taken all responses; the follower has received so many responses. Output: the room for more.
///
/// Whatever exceeds the link's capacity waits in a queue, and delays the next record of every partition. So a backlog
/// gets what the link carries in one and a half round trips and 20 ms. Live partitions have headroom beyond that.
///
/// Invariant: there is no room while `limit` bytes or `responseLimit` responses are on their way.
package struct StreamWindow {
    private struct Response {
        let time: MonotonicTime
        /// The totals when it was sent, with its own bytes.
        let sent: Int
        let received: Int
    }

    static let responseLimit = 4096
    static let smallest = 64 << 10
    static let headroom = 2 << 20
    /// The most of a backlog in one response.
    static let piece = 1 << 20
    private static let queueNanoseconds: Int64 = 20_000_000
    private static let patienceMilliseconds: Int64 = 2000

    private let limit: Int
    /// For backlogs.
    private var size = smallest
    private var responses = Queue<Response>()
    private var receivedResponses: Int64 = 0
    /// Bytes since the start.
    private var (sent, received) = (0, 0)
    /// Bytes that the socket may not have taken yet. With 4 MiB, the connection would read no confirmations.
    private var queued = 0
    /// Nanoseconds of a round trip without a queue.
    private var roundTrip = Int64.max
    private var pressedSince: MonotonicTime?

    package init(limit: Int) { self.limit = limit }

    /// A part of the window at a time, so that the link stays busy while a receipt is on its way.
    package var roomForBacklog: Int {
        awaitsDrain ? 0 : min(room(within: size), max(size / 4, Self.smallest / 2), Self.piece)
    }
    package var roomForLive: Int {
        min(room(within: size + Self.headroom), max(3 * Self.piece - queued, 0))
    }
    /// A backlog has no room until `noteDrained`.
    package var awaitsDrain: Bool { queued >= Self.piece }
    /// Not even a response without records may be sent.
    package var isClosed: Bool { responses.count >= Self.responseLimit }

    private func room(within size: Int) -> Int {
        let used = sent - received
        if isClosed || used >= min(size, limit) { return 0 }
        // Rounded up, so that small confirmations do not lead to ever smaller responses.
        return min(max(size - used, Self.smallest), limit - used)
    }

    package mutating func noteSent(bytes: Int, at now: MonotonicTime) {
        sent += bytes
        queued += bytes
        responses.append(Response(time: now, sent: sent, received: received))
    }

    package mutating func noteDrained() { queued = 0 }

    /// Returns false if the count has fallen, or is higher than that of the responses sent.
    package mutating func noteReceived(responses count: Int64, at now: MonotonicTime) -> Bool {
        guard count >= receivedResponses, count - receivedResponses <= responses.count else {
            return false
        }
        var last: Response?
        for _ in exchange(&receivedResponses, with: count)..<count { last = responses.popFirst() }
        if let last { resize(after: last, at: now) }
        return true
    }

    private mutating func resize(after response: Response, at now: MonotonicTime) {
        received = response.sent
        let bytes = response.sent - response.received
        let time = max(now.nanoseconds - response.time.nanoseconds, 1)
        roundTrip = min(roundTrip, time)
        let target = roundTrip + roundTrip / 2 + Self.queueNanoseconds
        // A burst can pass faster than the link lasts, so one round trip at most quadruples the window.
        let fitting = Int(Double(bytes) * min(Double(target) / Double(time), 4))
        // Without a queue, few bytes only show that there was little to send.
        size = max(time > target ? fitting : max(size, fitting), Self.smallest)
        // If holding the backlog back does not shorten the time, the route has become longer.
        let isPressed = time > target && (size == Self.smallest || sent - received >= size)
        pressedSince = isPressed ? pressedSince ?? now : nil
        if let pressedSince,
            response.time > pressedSince.adding(milliseconds: Self.patienceMilliseconds)
        {
            roundTrip = time
        }
    }
}
