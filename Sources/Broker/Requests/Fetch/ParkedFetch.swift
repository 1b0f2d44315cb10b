internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// A fetch that waits for more bytes, or for its time to run out.
///
/// States: *waiting* (parked with every partition that is there, a timer set) and *done* (answered,
/// or its connection is gone; parked nowhere). Inputs: `wake` from any thread when a partition's high
/// watermark moved; the deadline; the end of what the client sends. Effect: the answer, once. All
/// steps but `wake` run on the connection's loop, so only `woken` is shared.
///
/// A fetch whose records are being checked (`ReadChecks`) waits for that as for a disk, also past its deadline
/// and while the broker stops. It reads again when the last of its checks has ended, and responds at once if one of
/// its partitions is no longer led here.
///
/// It is not parked with the quiet partitions of its session. The session wakes it when one of them changes,
/// and from then on it reads that one too.
///
/// An append costs a look at its own partition. All that the fetch names are read again only when
/// there may be enough. A fetch that has records and keeps waiting for more looks less and less often, down
/// to every 20 ms: else a thousand of them would multiply the cost of each append.
final class ParkedFetch: PartitionWaiter, Sendable {
    /// A partition that is there.
    private struct Source {
        let partition: Partition
        /// Where the fetch names it.
        let target: Int
        let wasLeading: Bool
        /// What there was to read last.
        var byteCount: Int
    }

    private final class State {
        var reading: FetchReading
        var sources: [Source]
        /// Of all sources.
        var byteCount: Int
        var timer: TimerToken?
        var isDone = false
        /// The last reading withheld records for a check.
        var isChecking: Bool
        /// The targets of those records, until their partitions wake the fetch.
        var checking: Set<Int> = []
        /// Its session is closed or has a newer request, so it would miss changes.
        var isSuperseded = false
        var isOverdue = false
        var isSentBack = false
        /// How often it was woken although it had records already.
        var wakeCount: Int64 = 0

        init(_ reading: FetchReading, _ sources: [Source], byteCount: Int, isChecking: Bool) {
            self.reading = reading
            (self.sources, self.byteCount, self.isChecking) = (sources, byteCount, isChecking)
        }
    }

    /// How long past its deadline a fetch waits for a check.
    private static let overtimeMilliseconds: Int64 = 2000
    /// The longest wait of a fetch that is sent back to the leader, which may return it at once.
    private static let sendBackMilliseconds: Int64 = 250

    private let call: Call<FetchResponse>
    private var reading: FetchReading { state.reading }
    private let sessions: FetchSessions
    private let longPolls: LongPolls
    /// It waits so briefly that a response without records counts against its client.
    private let isImpatient: Bool
    private var loop: any EventLoop { call.connection.loop }

    private let bound: LoopBound<State>
    private var state: State { bound.hotValue }
    /// Places among `sources` whose high watermark moved.
    private let woken = Guarded<Set<Int>>([])

    /// - Parameter outcome: what the fetch has found so far, which is not enough.
    init(
        _ call: Call<FetchResponse>, _ reading: FetchReading, after outcome: FetchOutcome,
        sessions: FetchSessions, longPolls: LongPolls, isImpatient: Bool
    ) {
        self.isImpatient = isImpatient
        self.call = call
        self.sessions = sessions
        self.longPolls = longPolls
        let sources = outcome.sources.enumerated().compactMap { target, partition in
            partition.map {
                Source(
                    partition: $0, target: target, wasLeading: $0.isLeading,
                    byteCount: outcome.byteCount(at: target))
            }
        }
        bound = LoopBound(
            State(reading, sources, byteCount: outcome.byteCount, isChecking: outcome.isChecking),
            on: call.connection.loop)
    }

    /// Waits until woken with enough, or until `deadline`. On the loop.
    func park(until deadline: MonotonicTime) {
        for (place, source) in state.sources.enumerated() {
            source.partition.park(self, at: place, forEnd: reading.follower != nil)
        }
        state.timer = loop.schedule(at: deadline) { [self] in
            state.timer = nil
            passDeadline()
        }
        call.connection.whenEnding(call.slot, .longPoll) { [self] in passDeadline() }
        // An append between the first reading and the parking woke nobody.
        check(Array(state.sources.indices), opening: true)
    }

    /// The time is up, or the client or the broker is leaving. Only a check is still waited for.
    private func passDeadline() {
        if exchange(&state.isOverdue, with: true) { return finish(isLast: false) }
        if let token = state.timer.take() { loop.cancel(token) }
        finish(isLast: false)
        if state.isDone { return }
        let end = loop.now.adding(milliseconds: Self.overtimeMilliseconds)
        state.timer = loop.schedule(at: end) { [self] in finish(isLast: true) }
    }

    /// There may be more to read at `place`. From any thread; many calls before the loop comes
    /// around are one.
    func wake(at place: Int) {
        let isFirst = woken.withLock { places in
            defer { places.insert(place) }
            return places.isEmpty
        }
        if !isFirst { return }
        loop.execute { [self] in
            if state.byteCount > 0 { state.wakeCount += 1 }
            let pause = min(state.wakeCount / 4, 20)
            if pause == 0 { return checkWoken() }
            _ = loop.schedule(at: loop.now.adding(milliseconds: pause)) { [self] in checkWoken() }
        }
    }

    private func checkWoken() {
        let places = woken.withLock { places in
            defer { places = [] }
            return places
        }
        var sorted = places.sorted()
        let isFromSession = sorted.first == GuardedSessions.place
        if isFromSession { sorted.removeFirst() }
        check(sorted, opening: isFromSession)
    }

    /// - Parameter opening: quiet partitions of the session may have changed too.
    private func check(_ changed: [Int], opening: Bool) {
        if state.isDone { return }
        var places = changed
        if opening { places += openWoken() }
        if state.isChecking {
            for place in places { state.checking.remove(state.sources[place].target) }
            let hasLostLeader = places.contains {
                state.sources[$0].wasLeading && !state.sources[$0].partition.isLeading
            }
            if state.checking.isEmpty || hasLostLeader { finish(isLast: hasLostLeader) }
        } else if longPolls.haveEnded || state.isSuperseded || mayHaveEnough(at: places) {
            finish(isLast: false)
        }
    }

    /// Adds the session's partitions that are no longer quiet. Returns their places among `sources`.
    private func openWoken() -> Range<Int> {
        let first = state.sources.count
        guard state.reading.plan.hasQuiet else { return first..<first }
        let opened = state.reading.plan.table?.openWoken(for: state.reading.plan, waiter: self)
        if opened == nil { state.isSuperseded = true }
        for entry in opened ?? [] {
            entry.partition.park(self, at: state.sources.count)
            state.sources.append(
                Source(
                    partition: entry.partition, target: state.reading.plan.targets.count,
                    wasLeading: true, byteCount: 0))
            state.reading.plan.targets.append(entry.target)
        }
        return first..<state.sources.count
    }

    /// Whether reading everything again is worth it, after something changed at `places`.
    private func mayHaveEnough(at places: some Collection<Int>) -> Bool {
        if places.isEmpty { return false }
        let reading = state.reading
        if places.count == reading.plan.targets.count { return true }
        for place in places {
            let source = state.sources[place]
            if source.wasLeading, !source.partition.isLeading {
                #if APUS_SABOTAGE
                if !isSabotaged("fetchAtFormerLeader") { return true }
                #else
                return true
                #endif
            }
            if !source.wasLeading, reading.mustLeave(source.partition) { return true }
            do throws(Refusal) {
                let slice = try reading.read(
                    reading.plan.targets[source.target], of: source.partition,
                    room: reading.maxBytes, minOneBatch: true
                ).slice
                if slice.isTruncatedByLimit { return true }
                state.byteCount += slice.count - source.byteCount
                state.sources[place].byteCount = slice.count
            } catch {
                return true
            }
        }
        return state.byteCount >= reading.minBytes
    }

    /// Reads everything again, and answers if there is enough, or nothing more to wait for.
    private func finish(isLast: Bool) {
        if state.isDone { return }
        if !call.connection.isClosed {
            _ = openWoken()
            let reading = state.reading
            var outcome = reading.read()
            let isOverdue = state.isOverdue || state.isSuperseded || longPolls.haveEnded
            guard outcome.isEnough || isLast || isOverdue && !outcome.isChecking else {
                return note(outcome)
            }
            if isImpatient { call.countIfEmpty(outcome) }
            sessions.answer(call, reading, &outcome)
        } else if reading.plan.hasQuiet {
            reading.plan.table?.abandon(reading.plan)
        }
        state.isDone = true
        for source in state.sources { source.partition.unpark(self) }
        if let token = state.timer.take() { loop.cancel(token) }
    }

    private func note(_ outcome: FetchOutcome) {
        if !state.isSentBack, outcome.data.contains(where: { $0.preferredReadReplica != .none }) {
            state.isSentBack = true
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.sendBackMilliseconds)) {
                [self] in
                if !state.isDone, !state.isOverdue { passDeadline() }
            }
        }
        state.byteCount = outcome.byteCount
        state.isChecking = outcome.isChecking
        let checking = Set(outcome.checking)
        state.checking = []
        for place in state.sources.indices {
            let target = state.sources[place].target
            if checking.contains(target) { state.checking.insert(target) }
            state.sources[place].byteCount = outcome.byteCount(at: target)
        }
    }
}

extension Call<FetchResponse> {
    @inline(__always) func countIfEmpty(_ outcome: borrowing FetchOutcome) {
        if outcome.byteCount == 0, !outcome.isForFollower { count(ClientCounts(emptyFetches: 1)) }
    }
}
