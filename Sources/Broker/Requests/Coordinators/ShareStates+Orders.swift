internal import ApusGroupsAndTransactions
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
            case .initialize(let start, let progress):
                initialize(
                    item.key, stateEpoch: order.epoch.rawValue, startOffset: start,
                    progress: progress, done)
            case .delete: delete(item.key, stateEpoch: order.epoch.rawValue, done)
            case .restore:
                restore(item.key) { lease.perform { $0.restored(item.key, at: $1) } }
            }
        }
    }

    /// The summary may come from a coordinator that has been replaced. Then the initialization is fenced.
    private func restore(_ key: SharePartitionKey, _ didRestore: @escaping @Sendable () -> Void) {
        summary(key) { [self] summary in
            guard case .success(let state) = summary, state == .absent else { return }
            initialize(key, stateEpoch: SharePartitionState.restoredEpoch, startOffset: .none) {
                if case .success = $0 { didRestore() }
            }
        }
    }
}
