internal import ApusClient
internal import ApusClusterBackup
internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads a share group's backlog for a record whose due time has not come. That includes transactions which are still open.
struct DueRecordSearch {
    private static let contentLimit = 512 << 20

    let cluster: Cluster

    /// - Parameter start: `.none` if the group has not started.
    func finds(for group: String, in partition: TopicPartition, from start: Offset) async throws
        -> Bool
    {
        func offset(at query: OffsetQuery) async throws -> Offset {
            try await Admin(cluster).offsets(of: [partition], at: query)[partition]?.get() ?? .zero
        }
        var batches = try await BatchRead(
            partition, from: max(start, offset(at: .earliest)), to: offset(at: .latest),
            readsCommitted: false, cluster)
        while let batch = try await batches.next() {
            var decompressor = Decompressor(limit: Self.contentLimit)
            let content = try batch.content(by: &decompressor, limit: Self.contentLimit)
            let now = cluster.clock.wall()
            var isFound = false
            try batch.forEachDueTime(in: content, for: group, of: partition.topic) { offset, due in
                if offset >= start, due ?? now > now { isFound = true }
            }
            if isFound { return true }
        }
        return false
    }
}
