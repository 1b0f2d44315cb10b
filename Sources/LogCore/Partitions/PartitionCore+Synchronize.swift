internal import ApusLogEngine
internal import ApusPrimitives

/// A partition and the offset below which it has to be on the disk.
typealias SyncTarget = (partition: PartitionCore, offset: Int64)

/// Waiting for the disk. All who wait in a store share syncs. A sync may need space, for a partition's
/// leader epochs or aborted transactions, so on a full disk it uses the store's reserve.
extension PartitionCore {
    /// Returns when everything below `offset` is on the disk.
    func synchronize(upTo offset: Int64) throws(LogStoreError) {
        try transactions.reserve.spend(.half) { () throws(LogStoreError) in
            try calling { () throws(LogError) in try log.commit(upTo: Offset(offset)) }
        }
        try storeLog.confirmDirectory()
    }

    /// Returns when all targets, which are of one store, are on the disk.
    static func synchronize(_ targets: [SyncTarget]) throws(LogStoreError) {
        guard let first = targets.first else { return }
        if targets.count == 1 { return try first.partition.synchronize(upTo: first.offset) }
        try first.partition.transactions.reserve.spend(.half) { () throws(LogStoreError) in
            let errors = Log.commit(targets.map { ($0.partition.log, Offset($0.offset)) })
            for (target, error) in zip(targets, errors) {
                if let error { throw target.partition.translate(error) }
            }
        }
        try first.partition.storeLog.confirmDirectory()
    }

    /// As the form that blocks, but no thread waits.
    static func synchronize(
        _ targets: [SyncTarget], _ disk: DiskQueue
    ) async throws {
        guard let first = targets.first else { return }
        guard let (partition, error) = await commit(targets) else {
            return try first.partition.storeLog.confirmDirectory()
        }
        switch error {
        // Too much waits in the background: then a thread of ours waits.
        case .syncRefused: break
        // That thread can also use the reserve.
        case .io(let error) where error.isNoSpace: break
        default: throw partition.translate(error)
        }
        try await disk.run { try synchronize(targets) }
    }

    private typealias Failure = (partition: PartitionCore, error: LogError)

    /// Waits for all targets, of which there is one at least. Returns the first failure.
    private static func commit(_ targets: [SyncTarget]) async -> Failure? {
        await withCheckedContinuation { continuation in
            let state = Guarded<(left: Int, failure: Failure?)>((targets.count, nil))
            for (partition, offset) in targets {
                partition.log.commit(upTo: Offset(offset)) { error in
                    let (left, failure) = state.withLock { state in
                        state = (state.left - 1, state.failure ?? error.map { (partition, $0) })
                        return state
                    }
                    if left == 0 { continuation.resume(returning: failure) }
                }
            }
        }
    }
}
