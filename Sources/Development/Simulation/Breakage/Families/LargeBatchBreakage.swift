internal import ApusHealth
internal import ApusMetadata
internal import ApusPrimitives

/// One batch takes many seconds to reach a follower, over a link that is steady all the while.
enum LargeBatchBreakage: Breakage {
    /// Every node has the same limited link, so nothing is broken. Both followers need so many seconds.
    case equalLinks(seconds: Int)
    /// Only the link between the leader and the victim is limited, so writes have to go on without the victim.
    case oneFollower(leader: Int)

    private static let (healthyRate, narrowRate) = (8_000_000, NarrowBreakage.bitsPerSecond)
    /// Seconds that the batch needs on the narrow link.
    private static let narrowSeconds = 30

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.hasReplica, let leader = trial.topic.leader else { return [] }
        // The longer time exceeds the timeout of a follower's fetch.
        return leader === trial.victim
            ? [13, 33].map(Self.equalLinks) : [Self.oneFollower(leader: leader.id)]
    }

    var name: String {
        switch self {
        case .equalLinks(let seconds): "large batch, \(seconds) s on equal links"
        case .oneFollower: "large batch, \(Self.narrowSeconds) s from the leader to one follower"
        }
    }

    var terms: BreakageTerms {
        switch self {
        case .equalLinks: BreakageTerms(duration: 4000, isHarmless: true, hasBulkProducer: true)
        case .oneFollower(let leader):
            BreakageTerms(
                duration: 20_000, settling: .never, naming: .optional,
                clearing: BreakageTerms.relapsingClearing,
                otherSuspects: [leader], hasBulkProducer: true)
        }
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let fabric = trial.cluster.scene.fabric
        switch self {
        case .equalLinks(let seconds):
            for node in trial.cluster.nodes {
                fabric.limit(from: node.host, bitsPerSecond: Self.healthyRate)
                fabric.limit(to: node.host, bitsPerSecond: Self.healthyRate)
            }
            // The two followers share the leader's link.
            trial.clients.bulk?.write(byteCount: seconds * Self.healthyRate / 8 / 2)
            if 1000 * seconds < WatchedCluster.promise { trial.clients.startWriting() }
            try awaitBatch(in: trial, within: Int64(1500 * seconds) + WatchedCluster.promise)
        case .oneFollower:
            let leader = trial.topic.leader?.host
            fabric.limit(from: leader, to: trial.victim.host, bitsPerSecond: Self.narrowRate)
            fabric.limit(from: trial.victim.host, to: leader, bitsPerSecond: Self.narrowRate)
            trial.clients.bulk?.write(byteCount: Self.narrowSeconds * Self.narrowRate / 8)
        }
    }

    /// No deadline for writes applies while the batch is under way, but leaders and in-sync sets must stay as they are.
    private func awaitBatch(in trial: BreakageTrial, within limit: Int64) throws(Violation) {
        let cluster = trial.cluster
        let start = cluster.scene.agenda.now
        let partitions = [BulkProducer.topic, WatchedTopic.id]
        let before = cluster.brokers.image
        while trial.clients.bulk?.waitingSince != nil {
            try cluster.scene.pass(milliseconds: 1000)
            let wait = cluster.scene.agenda.now.milliseconds(since: start)
            guard trial.heals else {
                // With Kafka's timeouts a follower may start its fetch again and again, and never finish.
                if wait > limit { return }
                continue
            }
            try require(wait <= limit, "the batch is not acknowledged in \(wait) ms")
            for id in partitions {
                let partition = cluster.brokers.image?.partition(id)
                try require(
                    partition?.partitionEpoch == before?.partition(id)?.partitionEpoch,
                    "nothing is broken, but after \(wait) ms \(id) has the leader "
                        + "\(partition?.leader ?? .none) and the in-sync set \(partition?.isr ?? [])"
                )
            }
            let problems = try cluster.problems()
            try require(problems.isEmpty, "a false alarm: \(problems.map(\.sentence))")
        }
        try trial.clients.drain()
    }
}
