internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives

/// Partitions that are not fetched for now: *delayed* until a time, or *queued* for a turn.
///
/// Each partition that is named to a stream gets up to 1 MiB at once, and a throttle is paid only afterwards. So a throttled
/// copy that lags needs a turn to be named. It keeps the turn for a second, unless it has caught up or is delayed before
/// that. After a delay, those go first whose last turn is longest ago.
extension ReplicaFetcher {
    struct Waiting {
        fileprivate var delayed: Set<TopicPartition> = []
        /// No delay ends before it.
        fileprivate var firstEnd = MonotonicTime(nanoseconds: .max)
        fileprivate var turns: [Followed] = []
        fileprivate var queue: ArraySlice<Followed> = []
    }

    /// The turns of a leader's fetchers together get about as much as one plain fetch.
    private var turnCount: Int { max(10 / reach.place.team.size, 1) }
    private static let turnMilliseconds: Int64 = 1000
    /// Between two checks of the turns, because the fetcher is not told when a partition joins the in-sync set.
    private static let turnCheckMilliseconds: Int64 = 20

    /// Resumes the partitions whose delay has ended or whose turn has come.
    func endWaits() {
        if !waiting.turns.isEmpty { passTurns() }
        if !waiting.delayed.isEmpty { endDelays() }
    }

    private func release(_ one: Followed) {
        if let end = one.partition.receivingThrottleEnd { return setDelayed(one, until: end) }
        one.phase = .fetching
        if !session.isStreaming || takeTurn(one) { session.note(one.id) }
    }

    // MARK: Delays

    func backOff(_ one: Followed) {
        delay(one, until: now.adding(milliseconds: one.backoff.next()))
    }

    func delay(_ one: Followed, until end: MonotonicTime) {
        setDelayed(one, until: end)
        session.note(one.id)
    }

    func setDelayed(_ one: Followed, until end: MonotonicTime) {
        // A long throttle is checked again meanwhile, because a new rate ends it. Whole seconds keep those checks together.
        let latest = now.adding(milliseconds: Self.delays.upperBound).nanoseconds
        let time =
            end.nanoseconds <= latest
            ? end : MonotonicTime(nanoseconds: latest - latest % 1_000_000_000)
        one.phase = .delayed(until: time)
        waiting.delayed.insert(one.id)
        waiting.firstEnd = min(waiting.firstEnd, time)
        fetchSoon(at: time)
    }

    private func endDelays() {
        let now = self.now
        if now < waiting.firstEnd { return fetchSoon(at: waiting.firstEnd) }
        var firstEnd = MonotonicTime(nanoseconds: .max)
        var due: [Followed] = []
        waiting.delayed = waiting.delayed.filter { id in
            guard let one = followed[id], case .delayed(let time) = one.phase else { return false }
            if time > now { firstEnd = min(firstEnd, time) } else { due.append(one) }
            return time > now
        }
        waiting.firstEnd = firstEnd
        if !waiting.delayed.isEmpty { fetchSoon(at: firstEnd) }
        for one in due.sorted(by: { ($0.turnEnd, $0.id) < ($1.turnEnd, $1.id) }) { release(one) }
    }

    // MARK: Turns

    /// Whether a stream may be told of the partition. Otherwise it is queued.
    func takeTurn(_ one: Followed) -> Bool {
        if !needsTurn(one) || waiting.turns.contains(where: { $0 === one }) { return true }
        if waiting.turns.count < turnCount {
            one.turnEnd = now.adding(milliseconds: Self.turnMilliseconds)
            waiting.turns.append(one)
            return true
        }
        one.phase = .queued
        waiting.queue.append(one)
        fetchSoon(at: now.adding(milliseconds: Self.turnCheckMilliseconds))
        return false
    }

    /// The request that offers a stream names every partition. The next one takes back those without a turn.
    func startTurns() {
        for id in followed.keys.sorted() where followed[id].map(needsTurn) == true {
            session.note(id)
        }
    }

    private func needsTurn(_ one: Followed) -> Bool {
        if case .delayed = one.phase { return false }
        guard one.scope.isOpen, one.partition.isThrottledCopy,
            let end = try? one.partition.currentLog.logEndOffset
        else { return false }
        return one.leaderHighWatermark.map { end < $0 } ?? true
    }

    private func passTurns() {
        let isStreaming = session.isStreaming
        waiting.turns = waiting.turns.filter { isStreaming && now < $0.turnEnd && needsTurn($0) }
        while waiting.turns.count < turnCount, let one = waiting.queue.popFirst() {
            if one.scope.isOpen, one.phase == .queued { release(one) }
        }
        if waiting.queue.isEmpty {
            // The slice still holds those that have left it.
            waiting.queue = []
        } else {
            fetchSoon(at: now.adding(milliseconds: Self.turnCheckMilliseconds))
        }
    }
}
