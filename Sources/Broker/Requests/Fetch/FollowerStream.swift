internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The leader's side of a `FollowerSession` whose responses do not wait for requests.
/// docs/internals/streaming.md has the protocol.
///
/// States: *accepted*, until the follower's second request shows that it expects a stream; *running*.
/// Inputs: a request; partitions have woken the session; the socket is drained; `deadline` has come. Effect: responses.
///
/// For the connection's loop only.
final class FollowerStream {
    /// A class, because copies of it would cost each record thousands of instructions.
    private final class Running {
        /// Every response has its version and correlation id.
        let call: Call<FetchResponse>
        let reading: FetchReading

        init(call: Call<FetchResponse>, reading: FetchReading) {
            (self.call, self.reading) = (call, reading)
        }
    }

    /// Between two readings of postponed partitions. A throttle gives as much credit, so none of its rate is lost.
    private static let recheckMilliseconds: Int64 = 100
    /// Between two checks that the connection is open, while the follower is silent.
    private static let silenceMilliseconds: Int64 = 5000

    private var partitions: StreamedPartitions
    private var window: StreamWindow
    private var running: Running?
    private var requestCount: Int64 = 0
    private let suspect: @Sendable (Partition, Offset) -> Void
    /// When open partitions are reported even without records. nil from such a response until the next request.
    private var heartbeat: MonotonicTime?
    /// When postponed partitions are read again. Requests have a time of their own, because only they let a follower join.
    private var recheck = (
        withheld: MonotonicTime(nanoseconds: .min), request: MonotonicTime(nanoseconds: .min)
    )

    init(
        _ first: FetchRequest, of session: FollowerSession, windowBytes: Int,
        suspect: @escaping @Sendable (Partition, Offset) -> Void
    ) {
        window = StreamWindow(limit: windowBytes)
        partitions = StreamedPartitions(windowBytes: windowBytes)
        self.suspect = suspect
        partitions.update(first, of: session)
    }

    var partitionCount: Int { partitions.count }

    /// Applies a request. Returns false if it does not fit what was sent.
    func apply(
        _ request: FetchRequest, _ call: Call<FetchResponse>, of session: FollowerSession,
        reading: @autoclosure () -> FetchReading
    ) -> Bool {
        let now = call.connection.loop.now
        guard window.noteReceived(responses: request.streamResponses, at: now) else { return false }
        if running == nil { running = Running(call: call, reading: reading()) }
        if heartbeat == nil { heartbeat = now.adding(milliseconds: Int64(request.maxWaitMs)) }
        requestCount += 1
        partitions.update(request, of: session)
        return true
    }

    func open(_ place: Int) { partitions.open(at: place) }

    func noteDrained() { window.noteDrained() }

    /// When to call `send` at the latest.
    func deadline(after now: MonotonicTime) -> MonotonicTime {
        let time = heartbeat ?? now.adding(milliseconds: Self.silenceMilliseconds)
        return partitions.hasWithheld ? min(time, recheck.withheld) : time
    }

    /// Sends what the window has room for.
    ///
    /// - Parameter isNews: a request has just arrived.
    func send(for session: FollowerSession, isNews: Bool) {
        guard let running else { return }
        let now = session.connection.loop.now
        let isDue = heartbeat.map { $0 <= now } ?? false
        if isDue { heartbeat = nil }
        if isDue || isNews && recheck.request <= now
            || partitions.hasWithheld && recheck.withheld <= now
        {
            // Reading many takes long, and a returning follower's requests must not have that repeated all the time.
            let pause = max(Self.recheckMilliseconds, Int64(partitions.postponedCount / 25))
            partitions.openPostponed()
            recheck.withheld = now.adding(milliseconds: Self.recheckMilliseconds)
            if isNews { recheck.request = now.adding(milliseconds: pause) }
        }
        if window.isClosed { return }
        let awaitedDrain = window.awaitsDrain
        partitions.readOpen(
            running.reading, liveRoom: window.roomForLive, room: window.roomForBacklog,
            isNews: isNews, for: session)
        if respond(running, evenIfEmpty: isDue, at: now) { heartbeat = nil }
        while partitions.hasBacklog, window.roomForBacklog > 0 {
            partitions.readBacklog(running.reading, room: window.roomForBacklog, for: session)
            guard respond(running, evenIfEmpty: false, at: now) else { break }
        }
        if window.awaitsDrain, !awaitedDrain { session.awaitDrain() }
    }

    /// Ends a reading. Returns whether it has sent a response.
    private func respond(_ running: Running, evenIfEmpty: Bool, at now: MonotonicTime) -> Bool {
        defer { partitions.endReading() }
        guard evenIfEmpty || partitions.outcome.byteCount > 0 || !partitions.outcome.isFlat else {
            return false
        }
        partitions.noteSent(to: running.reading.connection, suspect: suspect)
        window.noteSent(bytes: partitions.outcome.byteCount, at: now)
        running.call.push(
            running.call.prepare(
                partitions.outcome, session: running.reading.plan.session,
                streamRequests: requestCount))
        return true
    }

    /// Tells the follower, which would otherwise wait for the next heartbeat until it times out.
    func end(_ session: FollowerSession) {
        partitions.removeAll(of: session)
        var response = FetchResponse.error(.fetchSessionIdNotFound)
        response.sessionId = session.id
        running.take()?.call.push(.message(response))
    }
}
