internal import ApusCoordinatorShards
internal import ApusPrimitives
internal import ApusWireProtocol

extension ShareStates {
    /// Carries out a share group's order, and reports the results to its shard. All calls are made
    /// before this returns, so those of a later order cannot overtake them.
    func carryOut(_ order: ShareStateOrder, for lease: ShardLease<GroupShard>) {
        let results = Gathered<Result<Void, Refusal>>(order.items.count) { results in
            lease.perform { $0.finished(order, results, at: $1) }
        }
        for (index, item) in order.items.enumerated() {
            let done: Done<Void> = { results.put($0, at: index) }
            switch item.change {
            case .initialize(let start):
                initialize(item.key, stateEpoch: order.epoch.rawValue, startOffset: start, done)
            case .delete: delete(item.key, done)
            }
        }
    }
}
