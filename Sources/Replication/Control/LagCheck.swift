internal import ApusHealing
internal import ApusMetadata
package import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Keeps followers from holding up the partitions that this broker leads.
///
/// - One that lags for `replica.lag.time.max.ms` leaves the in-sync set.
/// - The `HealingMachine` finds silent ones much sooner, and says whether to evict them or to offer them the partition.
/// - Commits also wait for one that is about to join. That ends when its log has not grown for as long as silence takes,
///   whatever else it fetches. This goes by the clock, because it costs the follower no place.
///
/// A producer with few requests in flight reaches its next partition only when the previous one responds. So after a removal
/// or an offer, the partitions are judged many times a second.
///
/// The checks take partitions' locks, so they run on a client loop and not on the control loop.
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
        var requestsInFlight = 0
        /// Since the last tick, the partitions that silent followers were asked to leave, and whether any was offered.
        var shrinking: Set<TopicPartition> = []
        var hasOffered = false
        /// Until when the partitions are judged between the ticks too.
        var hurriesUntil = MonotonicTime(nanoseconds: .min)
        var isJudgementScheduled = false
    }

    /// Between two checks after a removal or an offer. Each 100 partitions add a millisecond.
    private static let hurryMilliseconds: Int64 = 20
    /// Partitions in one request.
    private static let limit = 2000

    private let partitions: PartitionSet
    private let silenceMilliseconds: Int64
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }
    private var liveness: Liveness { partitions.view.liveness }

    package init(_ partitions: PartitionSet, silenceSeconds: Int, loop: any EventLoop) {
        silenceMilliseconds = Int64(Int32(clamping: silenceSeconds)) * 1000
        self.partitions = partitions
        scope = Scope(on: loop)
        bound = LoopBound(State(), on: loop)
    }

    package func start() { scope.execute { [self] in scheduleLagCheck() } }

    package func stop() {
        scope.execute { [self] in
            scope.end()
            (state.led, state.underReplicated) = ([], [])
        }
    }

    private func scheduleLagCheck() {
        scope.schedule(after: max(partitions.context.maxLag / 2, 1)) { [self] in
            partitions.checkLag()
            scheduleLagCheck()
        }
    }

    /// Call it once a second, on the loop.
    package func tick() {
        findFollowers()
        let (old, new) = liveness.observe(
            .followerTick(expected: state.followers, inSync: state.inSync))
        for id in new.followers.onProbation.subtracting(old.followers.onProbation).sorted() {
            partitions.context.warn(
                "broker \(id) fetches on and off: until it is steady, it joins only the in-sync replicas that need it"
            )
        }
        for partition in state.underReplicated {
            partition.step(.joinCheckDue(milliseconds: silenceMilliseconds))
        }
        (state.shrinking, state.hasOffered) = ([], false)
        judgePartitions()
    }

    private func judgePartitions() {
        let silent = liveness.verdict.followers.overdue
        if silent.isEmpty { return }
        var offers: [Offer] = []
        var shrinking: [TopicPartition] = []
        let accepted = liveness.acceptedSets.withLock { $0 }
        for var led in state.led where led.followers.contains(where: silent.contains) {
            if state.shrinking.contains(led.partition.id) { continue }
            // With a disk that hangs, the view does not show this broker's own last proposal.
            led.image = accepted.updating(led.image, of: led.partition.topicID)
            guard let facts = facts(of: led) else { continue }
            let (id, canOffer) = (led.partition.id, state.requestsInFlight == 0)
            let action = liveness.machine.withLock { $0.action(for: id, facts, canOffer: canOffer) }
            if !action.offer.isEmpty { offers.append((led, action.offer)) }
            if !action.evict.isEmpty, led.partition.remove(action.evict) {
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
        if hasActed {
            state.hurriesUntil = now.adding(milliseconds: HealingLimits.tickMilliseconds)
        }
        guard now < state.hurriesUntil, !exchange(&state.isJudgementScheduled, with: true) else {
            return
        }
        scope.schedule(after: Self.hurryMilliseconds + Int64(state.led.count / 100)) { [self] in
            state.isJudgementScheduled = false
            if liveness.machine.withLock({ $0.isSilenceEnding }) { return }
            findFollowers()
            judgePartitions()
        }
    }

    /// nil if nobody has used the partition in this leader epoch.
    private func facts(of led: Led) -> LedPartitionFacts? {
        guard var facts = led.partition.commits else { return nil }
        facts.inSync = led.followers.filter(led.image.isr.contains)
        facts.outOfSync = led.followers.filter { !led.image.isr.contains($0) }
        facts.hasEligible = led.image.eligibleLeaderReplicas.contains(where: led.followers.contains)
        return facts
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
