internal import ApusConnections
internal import ApusHealing
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Reports to the `HealingMachine` whether a broker responds that this one follows, or followed last. While the machine
/// doubts that broker, it is probed over a connection of its own.
///
/// While the fetcher receives a large response or has nothing to ask for, the probe is an empty Fetch at each tick. Otherwise
/// the leader would take this broker for one that cannot reach it.
///
/// For its fetcher's loop only.
final class LeaderReach {
    private static let probeMilliseconds: Int64 = 2000
    /// A fault of the whole link may show in one fetcher more than a tick before another, and so may its end.
    private static let handoverTicks = 3

    private let leader: BrokerID
    private let view: CurrentView
    private let probes: PeerDirectory
    private let log: any LogSink
    private let timer: Alarm
    private(set) var place: FetcherPlace
    /// To the fetcher or to a probe, since the last tick.
    private var hasResponded = true
    /// Since the fetcher was served, or began.
    private var unservedTicks = 0
    /// In a row.
    private var ticksLeftBehind = 0
    private var isDoubted = false
    private var isProbing = false

    init(
        of leader: BrokerID, from place: FetcherPlace, view: CurrentView, probes: PeerDirectory,
        in scope: Scope,
        log: any LogSink
    ) {
        (self.leader, self.view, self.probes, self.log) = (leader, view, probes, log)
        self.place = place
        timer = Alarm(in: scope)
    }

    /// Watches for as long as `isFollowed`, or the broker is doubted.
    ///
    /// - Parameters:
    ///   - isWaiting: whether the fetcher expects a response, or is to try again after a failure.
    ///   - idleFetch: the empty Fetch, if one is due.
    ///   - recovered: called when a probe finds an unreachable broker again.
    ///   - leftBehind: called while the fetcher is stalled, and the leader serves another.
    func watch(
        while isFollowed: @escaping () -> Bool, isWaiting: @escaping () -> Bool,
        idleFetch: @escaping () -> FetchRequest?,
        recovered: @escaping () -> Void, leftBehind: @escaping () -> Void
    ) {
        if timer.isSet { return }
        timer.set(after: HealingLimits.tickMilliseconds) { [self] in
            guard isFollowed() || isDoubted else { return rest() }
            unservedTicks += 1
            if unservedTicks > 1 { place.note(isFollowed() && isWaiting() ? .stalled : .none) }
            ticksLeftBehind = place.isLeftBehind ? ticksLeftBehind + 1 : 0
            if ticksLeftBehind >= Self.handoverTicks { leftBehind() }
            tick(idleFetch, recovered)
            watch(
                while: isFollowed, isWaiting: isWaiting, idleFetch: idleFetch, recovered: recovered,
                leftBehind: leftBehind)
        }
    }

    /// The fetcher has no reason to doubt the leader, and none to count as served.
    func rest() {
        noteReached()
        unservedTicks = 0
        place.note(.none)
    }

    /// The fetcher has received a response.
    ///
    /// - Parameter isRefusal: the leader has refused the whole request, so the fetcher is no further.
    @inline(__always) func noteResponse(isRefusal: Bool = false) {
        noteReached()
        if isRefusal { return }
        unservedTicks = 0
        place.note(.served)
    }

    @inline(__always) private func noteReached() {
        hasResponded = true
        guard exchange(&isDoubted, with: false) else { return }
        view.liveness.observe(.leaderFound(leader, fetcher: place.number))
    }

    func stop() { probes.close() }

    private func tick(_ idleFetch: () -> FetchRequest?, _ recovered: @escaping () -> Void) {
        guard view.now.image.broker(leader)?.isFenced == false else { return rest() }
        let (old, new) = view.liveness.observe(
            .leaderTick(
                leader, fetcher: place.number, hasResponded: exchange(&hasResponded, with: false)))
        isDoubted = new.doubts(leader, fetcher: place.number)
        if new.isUnreachable(leader), !old.isUnreachable(leader) {
            log(.warn, "cannot reach broker \(leader), although it is not fenced")
        }
        if let request = idleFetch() {
            probe(with: request, recovered)
        } else if isDoubted {
            probe(with: ApiVersionsRequest.ofThisNode, recovered)
        }
    }

    private func probe(with request: some RequestMessage, _ recovered: @escaping () -> Void) {
        guard !isProbing, let link = probes.link(to: leader) else { return }
        isProbing = true
        link.call(request, within: Self.probeMilliseconds) { [self] result in
            isProbing = false
            guard case .success = result, timer.isSet else { return }
            let wasUnreachable = isDoubted && view.liveness.verdict.isUnreachable(leader)
            noteReached()
            if wasUnreachable { recovered() }
        }
    }
}
