internal import ApusClient
internal import ApusPrimitives

/// The topic of a schema registry. A registry creates it as soon as it sees a new cluster, so a restore
/// treats it as absent while nothing has been written to it.
enum RegistryTopic {
    static let name = "_schemas"

    /// Whether it has one partition, which has never had a record. The topic must exist.
    static func isUnused(in cluster: Cluster) async throws -> Bool {
        try await cluster.untilSettled {
            let partitions = try await cluster.describe(topics: [name]).topic(name).partitionIDs
            guard partitions.count == 1 else { return false }
            return try await cluster.offsets(of: partitions, at: .latest)[partitions[0]] == .zero
        }
    }
}
