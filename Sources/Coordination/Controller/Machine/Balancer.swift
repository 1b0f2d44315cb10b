package import ApusBalancing
package import ApusMetadata
package import ApusPrimitives

/// Decides which moves the active controller starts by itself, and when. `BalancePlan` decides where replicas go.
///
/// Input: one `step` per round, with the metadata, the brokers' disks and the time. Output: a `Round`.
///
/// Rules:
/// - Replicas of a broker that has been down for the timeout are replaced before anything else moves.
/// - Nothing else moves while a broker with replicas is down, or one does not report its disks.
/// - Only partitions whose replicas are all in sync move by choice.
/// - No move by choice starts while `maxMoves` partitions with a leader are being reassigned, whoever started that.
///   Replacements have as many slots of their own, so slow moves cannot hold them up.
/// - Bytes are evened out only from twice the plan's tolerance on, and a plan is carried out to its end while it
///   fits the cluster. With the hold time, that keeps replicas from moving back and forth.
///
/// All of its state is in memory. A new active controller starts the timeout and the hold time again.
package struct Balancer: Sendable {
    package struct Round: Sendable {
        package var moves: [BalancePlan.Move] = []
        /// Some partition should go back to its preferred leader.
        package var electsLeaders = false
        /// Something is moving or is about to, so the next round should come soon.
        package var isBusy = false
        /// What is moving, a sentence each.
        package var progress: [String] = []
        /// What cannot move and why, a sentence each.
        package var obstacles: [String] = []
    }

    /// The most moves in one round that only reorder replicas.
    private static let reorderLimit = 1000
    /// A deleted replica's files stay on disk for a minute, by default. Until then the disk looks as full as before.
    private static let deletionMilliseconds: Int64 = 120_000

    /// Since when each broker with replicas was inactive in every round. One that keeps restarting counts too.
    private var down: [BrokerID: MonotonicTime] = [:]
    /// The brokers that each partition was moved from, and when.
    private var departures: [TopicPartition: [(broker: BrokerID, time: MonotonicTime)]] = [:]
    /// When each broker was last seen to lose a replica.
    private var lastRemoval: [BrokerID: MonotonicTime] = [:]
    /// The rest of the plan, and the brokers that were open when it was made.
    private var pending: ArraySlice<BalancePlan.Move> = []
    private var plannedFor: [BrokerID] = []
    /// Why the moves under way were started.
    private var reasons: [TopicPartition: BalancePlan.Reason] = [:]

    package init() {}

    /// - Parameter disks: of the brokers that responded.
    package mutating func step(
        _ image: MetadataImage, disks: [BrokerID: [DiskReport]], _ settings: BalanceSettings,
        at now: MonotonicTime
    ) -> Round {
        let cluster = SurveyedCluster(image, disks: disks)
        remember(cluster, settings, at: now)
        let gone = Set(
            down.filter { now.milliseconds(since: $1) >= settings.brokerTimeout }.keys)
        var round = Round()
        if !gone.isEmpty { replace(gone, in: cluster, settings, &round) }
        let absent = cluster.holders.filter { down[$0] != nil && !gone.contains($0) }
        let silent = image.brokers.values.filter { $0.isActive && disks[$0.id] == nil }.map(\.id)
        round.obstacles += absent.map {
            "broker \($0) is down; nothing else moves until it is back, or its replicas are "
                + "replaced after cluster.balance.broker.timeout.ms"
        }
        round.obstacles += silent.map {
            "broker \($0) does not answer DescribeLogDirs; nothing moves by choice until it does"
        }
        if round.isBusy || !absent.isEmpty || !silent.isEmpty {
            pending = []
        } else {
            improve(cluster, settings, at: now, &round)
        }
        for move in round.moves where move.reason != .leaders {
            reasons[move.partition] = move.reason
        }
        round.isBusy = round.isBusy || !round.moves.isEmpty || !reasons.isEmpty
        round.progress = progress + round.progress
        return round
    }

    private mutating func remember(
        _ cluster: SurveyedCluster, _ settings: BalanceSettings, at now: MonotonicTime
    ) {
        let before = exchange(&down, with: [:])
        for id in cluster.holders where !cluster.image.isActive(id) {
            down[id] = before[id] ?? now
        }
        departures = departures.compactMapValues { all in
            let recent = all.filter { now.milliseconds(since: $0.time) < settings.hold }
            return recent.isEmpty ? nil : recent
        }
        lastRemoval = lastRemoval.filter {
            now.milliseconds(since: $1) < Self.deletionMilliseconds
        }
        for broker in cluster.reassigning.values.flatMap(\.removingReplicas) {
            lastRemoval[broker] = now
        }
        reasons = reasons.filter { cluster.reassigning[$0.key] != nil }
    }

    private func replace(
        _ gone: Set<BrokerID>, in cluster: SurveyedCluster, _ settings: BalanceSettings,
        _ round: inout Round
    ) {
        var leaderless: [TopicPartition] = []
        let layout = cluster.layout(leaving: gone, diskPercent: settings.diskPercent) {
            id, image, partition in
            let isAffected = partition.replicas.contains(where: gone.contains)
            partition.isMovable = isAffected && image.leader != .none
            if isAffected, !partition.isMovable { leaderless.append(id) }
        }
        let plan = BalancePlan(layout, .replicas)
        // A reassignment to a broker that is gone would never end, so it gets another target at once.
        let isStuck = { (move: BalancePlan.Move) in cluster.reassigning[move.partition] != nil }
        round.moves = plan.moves.filter(isStuck)
        round.moves += plan.moves.filter { !isStuck($0) }.prefix(
            cluster.freeSlots(settings) { $0.removingReplicas.contains(where: gone.contains) })
        if plan.moves.count > round.moves.count {
            round.progress.append(
                "more replacements are planned: \(plan.moves.count - round.moves.count)")
        }
        round.isBusy = !plan.moves.isEmpty
        if !plan.unplaced.isEmpty {
            round.obstacles.append(
                "too few brokers have room to replace the missing replicas of "
                    + "\(plan.unplaced.firstFew); add a broker")
        }
        if !leaderless.isEmpty {
            round.obstacles.append(
                "no leader is left to copy from for \(leaderless.firstFew); start one of their brokers"
            )
        }
    }

    private mutating func improve(
        _ cluster: SurveyedCluster, _ settings: BalanceSettings, at now: MonotonicTime,
        _ round: inout Round
    ) {
        var layout = cluster.layout(leaving: [], diskPercent: settings.diskPercent) {
            id, image, partition in
            partition.isMovable = image.isSettled
            partition.avoided = departures[id]?.map(\.broker) ?? []
            if image.isSettled, image.leader != image.replicas.first { round.electsLeaders = true }
        }
        for index in layout.brokers.indices where lastRemoval[layout.brokers[index].id] != nil {
            layout.brokers[index].fullDisks = []
        }
        let open = layout.brokers.filter { $0.state == .open }
        let full = layout.brokers.filter { !$0.fullDisks.isEmpty }.map(\.id)
        func isRelieved(_ broker: BrokerID) -> Bool {
            pending.contains { $0.reason == .fullDisk(broker) }
        }
        if pending.isEmpty || plannedFor != open.map(\.id) || !full.allSatisfy(isRelieved) {
            let isDue = !BalancePlan(layout, .all(tolerance: 2 * BalancePlan.tolerance)).moves
                .isEmpty
            (pending, plannedFor) = (isDue ? BalancePlan(layout).moves[...] : [], open.map(\.id))
        }
        round.obstacles += full.filter { !isRelieved($0) }.map {
            "a disk of broker \($0) is nearly full, and no other broker can take its replicas"
        }
        round.obstacles += open.filter { $0.spareBytes <= 0 && !full.contains($0.id) }.map {
            "broker \($0.id) gets no replicas, because a disk of it is more than "
                + "\(settings.diskPercent - SurveyedCluster.fillMargin) % full"
        }
        round.isBusy = !pending.isEmpty
        round.moves = takeMoves(cluster, onto: open, slots: cluster.freeSlots(settings))
        if round.moves.isEmpty, !pending.isEmpty, reasons.isEmpty {
            round.obstacles.append(
                "other reassignments use up cluster.balance.max.moves; "
                    + "apus partition reassignments shows them")
        }
        for move in round.moves {
            for broker in move.removed {
                departures[move.partition, default: []].append((broker, now))
                lastRemoval[broker] = now
            }
        }
    }

    /// The next moves of the plan. Drops the rest of it if one no longer fits the cluster.
    private mutating func takeMoves(
        _ cluster: SurveyedCluster, onto open: [ClusterLayout.Broker], slots: Int
    ) -> [BalancePlan.Move] {
        var spare = Dictionary(open.map { ($0.id, $0.spareBytes) }, uniquingKeysWith: min)
        var (moves, slots) = ([BalancePlan.Move](), slots)
        while let move = pending.first, moves.count < Self.reorderLimit,
            move.reason == .leaders || slots > 0
        {
            guard let partition = cluster.image.partition(move.partition), partition.isSettled,
                partition.replicas == move.current,
                move.added.allSatisfy({ spare[$0] ?? 0 > move.bytes })
            else {
                pending = []
                break
            }
            for broker in move.added { spare[broker]? -= move.bytes }
            if move.reason != .leaders { slots -= 1 }
            moves.append(pending.removeFirst())
        }
        return moves
    }

    private var progress: [String] {
        let groups = Dictionary(grouping: reasons.keys.sorted()) {
            "\(reasons[$0] ?? .leaders)".exact
        }
        let moving = groups.map { "moving \($1.firstFew) \($0.text)" }.sorted()
        return moving + (pending.isEmpty ? [] : ["more moves are planned: \(pending.count)"])
    }
}

extension PartitionImage {
    /// It has a leader, is not being reassigned, and all of its replicas are in sync.
    fileprivate var isSettled: Bool {
        leader != .none && !isBeingReassigned && isr.count == replicas.count
    }
}
