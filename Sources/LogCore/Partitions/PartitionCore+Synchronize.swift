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

    /// As the form that blocks; for a single target no thread waits.
    static func synchronize(
        _ targets: [SyncTarget], _ disk: DiskQueue
    ) async throws {
        if targets.count == 1 {
            let (partition, offset) = targets[0]
            switch await partition.commit(upTo: offset) {
            case nil: return try partition.storeLog.confirmDirectory()
            // Too much waits in the background: then a thread of ours waits.
            case .syncRefused: break
            // That thread can also use the reserve.
            case .io(let error) where error.isNoSpace: break
            case .some(let error): throw partition.translate(error)
            }
        }
        try await disk.run { try synchronize(targets) }
    }

    private func commit(upTo offset: Int64) async -> LogError? {
        await withCheckedContinuation { continuation in
            log.commit(upTo: Offset(offset)) { continuation.resume(returning: $0) }
        }
    }
}
