internal import ApusPrimitives

/// Chooses brokers for replicas: in a rack where the partition has none if there is such a broker, and then where there
/// are the fewest replicas.
struct ReplicaSpread {
    private let candidates: Set<BrokerID>
    private let settled: Set<BrokerID>
    private let racks: [BrokerID: String]
    /// Replicas of each broker, as they will be.
    private var load: [BrokerID: Int]

    /// - Parameters:
    ///   - candidates: who may get replicas, and keep those that it has.
    ///   - settled: who keeps what it has, and gets none.
    ///   - load: how many replicas each broker has.
    init(
        candidates: Set<BrokerID>, settled: Set<BrokerID> = [], racks: [BrokerID: String] = [:],
        load: [BrokerID: Int]
    ) {
        self.candidates = candidates
        self.settled = settled
        self.racks = racks
        self.load = load
    }

    /// `count` brokers for a partition that has replicas on `current`; nil where there are not as many.
    ///
    /// Who may stay stays in its place. So does the first one, which leads, where another takes its place.
    mutating func place(_ current: [BrokerID], count: Int) -> [BrokerID]? {
        var replicas = current.map { candidates.contains($0) || settled.contains($0) ? $0 : nil }
        while replicas.count > count {
            // Rather one that has to go anyway.
            replicas.remove(at: replicas.lastIndex { $0 == nil } ?? replicas.count - 1)
        }
        while replicas.count < count { replicas.append(nil) }
        for position in replicas.indices where replicas[position] == nil {
            guard let next = next(beside: replicas.compactMap { $0 }) else { return nil }
            replicas[position] = next
            load[next, default: 0] += 1
        }
        let chosen = replicas.compactMap { $0 }
        for broker in current where !chosen.contains(broker) { load[broker, default: 0] -= 1 }
        return chosen
    }

    private func next(beside taken: [BrokerID]) -> BrokerID? {
        let used = Set(taken.compactMap { racks[$0]?.exact })
        func rank(_ broker: BrokerID) -> (Int, Int, BrokerID) {
            let isNear = racks[broker].map { used.contains($0) } ?? false
            return (isNear ? 1 : 0, load[broker] ?? 0, broker)
        }
        return candidates.subtracting(taken).min { rank($0) < rank($1) }
    }
}
