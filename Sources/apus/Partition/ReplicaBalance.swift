internal import ApusPrimitives

/// Evens out how many replicas brokers have and how many partitions they lead, by as few moves as it needs.
///
/// What is even already stays as it is, so that a second run changes nothing.
struct ReplicaBalance {
    private let candidates: Set<BrokerID>
    private let racks: [BrokerID: String]
    /// Of each broker, as it will be.
    private var replicaCounts: [BrokerID: Int] = [:]
    private var leaderCounts: [BrokerID: Int] = [:]

    /// - Parameters:
    ///   - candidates: who may get more.
    ///   - partitions: the replicas of all partitions of the cluster; the first ones lead.
    init(
        candidates: Set<BrokerID>, racks: [BrokerID: String],
        partitions: some Sequence<[BrokerID]>
    ) {
        self.candidates = candidates
        self.racks = racks
        for replicas in partitions {
            for broker in replicas { replicaCounts[broker, default: 0] += 1 }
            if let leader = replicas.first { leaderCounts[leader, default: 0] += 1 }
        }
    }

    /// Changes the replicas of `partitions`, which are among those that `init` was given.
    mutating func even(_ partitions: inout [[BrokerID]]) {
        for index in partitions.indices { moveReplicas(of: &partitions[index]) }
        // A leader that moves may make room for another one.
        var changed = true
        var rounds = 0
        while changed, rounds < 10 {
            changed = false
            rounds += 1
            for index in partitions.indices where moveLeader(of: &partitions[index]) {
                changed = true
            }
        }
    }

    private mutating func moveReplicas(of replicas: inout [BrokerID]) {
        for position in replicas.indices {
            let from = replicas[position]
            let others = Set(replicas).subtracting([from])
            let usedRacks = Set(others.compactMap { racks[$0]?.exact })
            func isNear(_ broker: BrokerID) -> Bool {
                racks[broker].map { usedRacks.contains($0) } ?? false
            }
            let possible = candidates.subtracting(replicas).filter { !isNear($0) || isNear(from) }
            let rank = { [replicaCounts] (broker: BrokerID) in (replicaCounts[broker] ?? 0, broker)
            }
            guard let to = possible.min(by: { rank($0) < rank($1) }),
                (replicaCounts[from] ?? 0) - (replicaCounts[to] ?? 0) > 1
            else { continue }
            replicas[position] = to
            replicaCounts[from, default: 0] -= 1
            replicaCounts[to, default: 0] += 1
            if position == 0 { moveLead(from, to) }
        }
    }

    /// Puts the replica first whose broker leads the fewest partitions.
    private mutating func moveLeader(of replicas: inout [BrokerID]) -> Bool {
        let rank = { [leaderCounts] (broker: BrokerID) in (leaderCounts[broker] ?? 0, broker) }
        guard let first = replicas.first,
            let next = replicas.filter(candidates.contains).min(by: { rank($0) < rank($1) }),
            (leaderCounts[first] ?? 0) - (leaderCounts[next] ?? 0) > 1,
            let place = replicas.firstIndex(of: next)
        else { return false }
        replicas.swapAt(0, place)
        moveLead(first, next)
        return true
    }

    private mutating func moveLead(_ from: BrokerID, _ to: BrokerID) {
        leaderCounts[from, default: 0] -= 1
        leaderCounts[to, default: 0] += 1
    }
}
