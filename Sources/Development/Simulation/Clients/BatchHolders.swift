internal import ApusPrimitives

/// Finds out which nodes have a batch that a leader has acknowledged. Create it when the batch is sent.
struct BatchHolders {
    private let nodes: [SimulatedNode]
    private let leader: SimulatedNode?
    private let powerLosses: Int

    /// - Parameter leader: the node to which the batch is sent.
    init(among nodes: [SimulatedNode], leader: Int32) {
        self.nodes = nodes
        self.leader = nodes.first { $0.id == leader }
        powerLosses = self.leader?.powerLossCount ?? 0
    }

    /// The nodes that have the same batch at the offset as the leader.
    ///
    /// A leader that has lost power since counts without its copy. It had responded by then, or no response would
    /// have come.
    func find(at offset: Int64, of log: String) -> Set<BrokerID> {
        find(at: offset, of: log) { [$0.content] }
    }

    /// Also the nodes that had the batch when they last lost power. The fetch that confirms it may reach the leader
    /// long after that.
    func findIncludingFormer(at offset: Int64, of log: String) -> Set<BrokerID> {
        find(at: offset, of: log) { [$0.content, $0.contentAtPowerLoss] }
    }

    private func find(
        at offset: Int64, of log: String, on disks: (SimulatedNode) -> [DiskState]
    ) -> Set<BrokerID> {
        guard let leader else { return [] }
        let found = nodes.flatMap { node in
            disks(node).compactMap { disk in
                StoredLog(of: log, on: disk).batches.first { $0.start == offset }
                    .map { (id: node.id, batch: $0) }
            }
        }
        let isExcused = leader.powerLossCount > powerLosses
        let original = found.first { $0.id == leader.id } ?? (isExcused ? found.first : nil)
        let ids = found.filter { $0.batch == original?.batch }.map(\.id)
        return Set((isExcused ? ids + [leader.id] : ids).map { BrokerID(Int32($0)) })
    }
}
