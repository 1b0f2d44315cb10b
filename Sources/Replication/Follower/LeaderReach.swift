internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Finds out whether this broker can reach another one that it follows, or followed last.
///
/// States: *reached*; *doubted*, once fetches have had no response for two ticks; *unreachable*, after two more. In the
/// last two it probes the broker over a connection of its own, also when that no longer leads anything. A response, or
/// the broker's fencing, leads back to *reached*.
///
/// While a broker is unreachable, it joins no in-sync set here that can do without it. So no election gives it a
/// partition that its followers could not fetch.
///
/// While the fetcher has nothing to ask for, as on a full or slow disk, the probe is an empty Fetch at each tick. Otherwise the
/// leader would take this broker for one that cannot reach it (`Handovers`).
///
/// For its fetcher's loop only.
final class LeaderReach {
    private static let tickMilliseconds: Int64 = 1000
    private static let (doubtTicks, unreachableTicks) = (2, 4)
    private static let probeMilliseconds: Int64 = 2000

    private let leader: BrokerID
    private let view: CurrentView
    private let probes: PeerDirectory
    private let log: any LogSink
    private let timer: Alarm
    private var silentTicks = 0
    private var isProbing = false

    private var isUnreachable: Bool { silentTicks >= Self.unreachableTicks }

    init(
        of leader: BrokerID, view: CurrentView, probes: PeerDirectory, in scope: Scope,
        log: any LogSink
    ) {
        (self.leader, self.view, self.probes, self.log) = (leader, view, probes, log)
        timer = Alarm(in: scope)
    }

    /// Watches for as long as `isFollowed`, or the broker is doubted.
    ///
    /// - Parameters:
    ///   - idleFetch: the empty Fetch, if one is due.
    ///   - recovered: called when a probe finds an unreachable broker again.
    func watch(
        while isFollowed: @escaping () -> Bool, idleFetch: @escaping () -> FetchRequest?,
        recovered: @escaping () -> Void
    ) {
        if timer.isSet { return }
        timer.set(after: Self.tickMilliseconds) { [self] in
            guard isFollowed() || silentTicks >= Self.doubtTicks else { return noteResponse() }
            tick(idleFetch, recovered)
            watch(while: isFollowed, idleFetch: idleFetch, recovered: recovered)
        }
    }

    @inline(__always) func noteResponse() {
        if isUnreachable { view.liveness.note(leader, isReached: true) }
        silentTicks = 0
    }

    func stop() { probes.close() }

    private func tick(_ idleFetch: () -> FetchRequest?, _ recovered: @escaping () -> Void) {
        guard view.now.image.broker(leader)?.isFenced == false else { return noteResponse() }
        silentTicks += 1
        if silentTicks == Self.unreachableTicks {
            view.liveness.note(leader, isReached: false)
            log(.warn, "cannot reach broker \(leader), although it is not fenced")
        }
        if let request = idleFetch() {
            probe(with: request, recovered)
        } else if silentTicks >= Self.doubtTicks {
            probe(with: ApiVersionsRequest.ofThisNode, recovered)
        }
    }

    private func probe(with request: some RequestMessage, _ recovered: @escaping () -> Void) {
        guard !isProbing, let link = probes.link(to: leader) else { return }
        isProbing = true
        link.call(request, within: Self.probeMilliseconds) { [self] result in
            isProbing = false
            guard case .success = result, timer.isSet else { return }
            let wasUnreachable = isUnreachable
            noteResponse()
            if wasUnreachable { recovered() }
        }
    }
}
