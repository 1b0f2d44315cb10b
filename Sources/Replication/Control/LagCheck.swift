internal import ApusMetadata
package import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Keeps followers from holding up the partitions that this broker leads.
///
/// - One that lags for `replica.lag.time.max.ms` leaves the in-sync set.
/// - One that sends no Fetch at all is *silent*, much sooner (`FollowerHistory`). If a commit waits for it, it leaves the
///   in-sync set, provided that acks=all can do without it. It stays while this broker is stalled and gives up its
///   partitions, because removing it could leave too few replicas to replace this broker. It also stays for the
///   few ticks that this broker needs to find out whether it is stalled.
/// - Commits also wait for one that is about to join. That ends when its log has not grown for `silenceSeconds`, whatever
///   else it fetches. This goes by the clock, because it costs the follower no place.
/// - If several are silent, the fault is more likely this broker's. It asks the controller to let another replica
///   lead (`Handovers`). If several are on probation and still in sync, the health check is told of their links.
///
/// A producer with few requests in flight reaches its next partition only when the previous one responds. So after a removal
/// or an offer, the partitions are judged many times a second.
///
/// Silence is counted in ticks, so that a paused process does not blame its followers. The checks take partitions'
/// locks, so they run on a client loop and not on the control loop.
package final class LagCheck: Sendable {
    /// A partition that this broker leads, and its other replicas that are in sync or could join.
    private struct Led {
        let partition: Partition
        var image: PartitionImage
        let followers: [BrokerID]
    }

    private typealias Offer = (led: Led, witnesses: [BrokerID])

    private final class State {
        /// As of the view with `viewNumber`, like the next three.
        var led: [Led] = []
        /// Those with a follower that could join.
        var underReplicated: [Partition] = []
        var followers: Set<BrokerID> = []
        var inSync: Set<BrokerID> = []
        /// A log that is opened late gives a new view of the same metadata.
        var viewNumber: UInt64 = 0
        var history: FollowerHistory
        var handovers = Handovers()
        var requestsInFlight = 0
        /// Ticks in a row at which a thread or a disk of this broker had waited for `ownWaitSeconds`.
        var ownWaitTicks = 0
        var reportTicksLeft = 0
        /// Since the last tick, the partitions that silent followers were asked to leave, and whether any was offered.
        var shrinking: Set<TopicPartition> = []
        var hasOffered = false
        /// Until when the partitions are judged between the ticks too.
        var hurriesUntil = MonotonicTime(nanoseconds: .min)
        var isJudgementScheduled = false

        init(silenceTicks: Int) { history = FollowerHistory(silenceTicks: silenceTicks) }
    }

    private static let tickMilliseconds: Int64 = 1000
    /// Between two checks after a removal or an offer. Each 100 partitions add a millisecond.
    private static let hurryMilliseconds: Int64 = 20
    /// A wait of this broker that is so long may be why a follower is silent.
    private static let ownWaitSeconds: Int32 = 2
    /// The `ownWaitTicks` during which the wait may yet turn out to be a stall.
    private static let undecidedTicks = 1...4
    /// Unsteady links are reported for so much longer, because after a handover the successor has yet to notice them.
    private static let reportTicks = 10
    /// Partitions in one request.
    private static let limit = 2000

    private let partitions: PartitionSet
    private let silenceMilliseconds: Int64
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }

    package init(_ partitions: PartitionSet, silenceSeconds: Int, loop: any EventLoop) {
        self.partitions = partitions
        silenceMilliseconds = Int64(Int32(clamping: silenceSeconds)) * Self.tickMilliseconds
        scope = Scope(on: loop)
        bound = LoopBound(State(silenceTicks: silenceSeconds), on: loop)
    }

    /// - Parameter milliseconds: between two checks for lag.
    package func start(every milliseconds: Int64) {
        let heals = partitions.view.now.settings.layers.values.bool("internal.self.healing.enable")
        scope.execute { [self] in
            repeatedly(after: max(milliseconds, 1), partitions.checkLag)
            if heals { repeatedly(after: Self.tickMilliseconds, checkSilence) }
        }
    }

    package func stop() {
        scope.execute { [self] in
            scope.end()
            (state.led, state.underReplicated) = ([], [])
        }
    }

    private func repeatedly(after milliseconds: Int64, _ check: @escaping () -> Void) {
        scope.schedule(after: milliseconds) { [self] in
            check()
            repeatedly(after: milliseconds, check)
        }
    }

    private func checkSilence() {
        tick()
        for partition in state.underReplicated {
            partition.step(.joinCheckDue(milliseconds: silenceMilliseconds))
        }
        (state.shrinking, state.hasOffered) = ([], false)
        judgePartitions()
    }

    private func judgePartitions() {
        let silent = state.history.silent
        if silent.isEmpty { return }
        var offers: [Offer] = []
        var shrinking: [TopicPartition] = []
        let liveness = partitions.view.liveness
        let accepted = liveness.acceptedSets.withLock { $0 }
        let mayGiveWay = liveness.isOnlyStalled || Self.undecidedTicks.contains(state.ownWaitTicks)
        for var led in state.led where led.followers.contains(where: silent.contains) {
            if state.shrinking.contains(led.partition.id) { continue }
            // With a disk that hangs, the view does not show this broker's own last proposal.
            led.image = accepted.updating(led.image, of: led.partition.topicID)
            guard let situation = situation(of: led) else { continue }
            let verdict = state.handovers.judge(
                led.partition.id, situation, silent: silent, fading: state.history.fading,
                canOffer: state.requestsInFlight == 0)
            if !verdict.witnesses.isEmpty { offers.append((led, verdict.witnesses)) }
            if verdict.removesSilent, !mayGiveWay, led.partition.remove(silent) {
                shrinking.append(led.partition.id)
            }
        }
        hurry(hasActed: !shrinking.isEmpty || !offers.isEmpty)
        let names = silent.sorted().map { "\($0)" }.joined(separator: ", ")
        if !shrinking.isEmpty, state.shrinking.isEmpty {
            partitions.context.warn(
                "followers do not fetch (\(names)), and are to leave the in-sync replicas of \(shrinking.firstFew)"
            )
        }
        state.shrinking.formUnion(shrinking)
        if offers.isEmpty { return }
        if !exchange(&state.hasOffered, with: true) {
            partitions.context.warn(
                "no follower fetches (\(names)): this broker offers them its partitions")
        }
        for start in stride(from: 0, to: offers.count, by: Self.limit) {
            send(offers[start...].prefix(Self.limit))
        }
    }

    private func hurry(hasActed: Bool) {
        let now = scope.loop.now
        if hasActed { state.hurriesUntil = now.adding(milliseconds: Self.tickMilliseconds) }
        guard now < state.hurriesUntil, !exchange(&state.isJudgementScheduled, with: true) else {
            return
        }
        scope.schedule(after: Self.hurryMilliseconds + Int64(state.led.count / 100)) { [self] in
            state.isJudgementScheduled = false
            // The other links may be about to return too.
            if partitions.view.liveness.hasFetchedSinceTick(anyOf: state.history.silent) { return }
            findFollowers()
            judgePartitions()
        }
    }

    private func tick() {
        let liveness = partitions.view.liveness
        findFollowers()
        state.handovers.tick()
        state.history.tick(liveness.tick(expecting: state.followers), inSync: state.inSync)
        let isWaiting = liveness.waitSeconds.load(ordering: .relaxed) >= Self.ownWaitSeconds
        state.ownWaitTicks = isWaiting ? state.ownWaitTicks + 1 : 0
        reportUnsteadyLinks()
        for id in liveness.putOnProbation(state.history.onProbation).sorted() {
            partitions.context.warn(
                "broker \(id) fetches on and off: until it is steady, it joins only the in-sync replicas that need it"
            )
        }
    }

    private func reportUnsteadyLinks() {
        let unsteady = state.history.onProbation.intersection(state.inSync)
        if unsteady.count > 1 {
            state.reportTicksLeft = Self.reportTicks
            partitions.view.liveness.reportUnsteadyLinks(to: unsteady)
        } else if state.reportTicksLeft > 0 {
            state.reportTicksLeft -= 1
            if state.reportTicksLeft == 0 { partitions.view.liveness.reportUnsteadyLinks(to: []) }
        }
    }

    /// nil if nobody has used the partition in this leader epoch.
    private func situation(of led: Led) -> Handovers.Situation? {
        led.partition.commits.map { commits in
            Handovers.Situation(
                inSync: led.followers.filter(led.image.isr.contains),
                outOfSync: led.followers.filter { !led.image.isr.contains($0) },
                hasEligible: led.image.eligibleLeaderReplicas.contains(
                    where: led.followers.contains),
                commits: commits)
        }
    }

    /// The outcome arrives with the metadata.
    private func send(_ offers: ArraySlice<Offer>) {
        var request = AlterPartitionRequest()
        for (led, witnesses) in offers {
            var data = AlterPartitionRequest.PartitionData(withdrawingFrom: led.image)
            data.silentFollowers = witnesses
            let topic = led.partition.topicID
            if request.topics.last?.topicId != topic {
                request.topics.append(.with { $0.topicId = topic })
            }
            request.topics[request.topics.count - 1].partitions.append(data)
        }
        state.requestsInFlight += 1
        partitions.context.alterPartition(
            request, scope.callback { [self] _ in state.requestsInFlight -= 1 })
    }

    private func findFollowers() {
        let (view, number) = partitions.view.numbered
        if exchange(&state.viewNumber, with: number) == number { return }
        let node = view.settings.nodeID
        state.led = view.image.topicsByName.flatMap { topic in
            zip(view.partitions(of: topic.name), topic.partitions).compactMap {
                partition, image -> Led? in
                // By the metadata, because the end of a move gives no new view.
                guard let partition, image.leader == node, image.replicas.count > 1 else {
                    return nil
                }
                let followers = image.replicas.filter {
                    $0 != node && (image.isr.contains($0) || view.image.isAble($0, for: image))
                }
                return Led(partition: partition, image: image, followers: followers)
            }
        }
        state.underReplicated = state.led.filter { !$0.followers.allSatisfy($0.image.isr.contains) }
            .map(\.partition)
        state.followers = Set(state.led.lazy.flatMap(\.followers))
        state.inSync = Set(state.led.lazy.flatMap(\.image.isr))
    }
}
