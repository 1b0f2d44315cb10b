internal import ApusClient
internal import ApusKeyPlacement
internal import ApusPrimitives

/// Gives the records of one run of `apus produce` their partitions. It samples the topic when the first key comes, and again
/// after partitions are added.
struct RecordPlacer {
    /// Milliseconds for which it trusts the number of partitions.
    var patience: Int64 = 5000
    private var describedAt: MonotonicTime?
    private let topic: String
    private let cluster: Cluster
    /// Whether the user has chosen a partitioner, which then places the keys.
    private let hasPartitioner: Bool
    private var partitions: [TopicPartition] = []
    private var keys: KeyPlacement?

    init(_ topic: String, _ cluster: Cluster, hasPartitioner: Bool) {
        self.topic = topic
        self.cluster = cluster
        self.hasPartitioner = hasPartitioner
    }

    /// Throws `LineForm.Malformed` for a record that has no right partition.
    nonisolated(nonsending) mutating func place(_ record: inout ProducerRecord) async throws {
        let key = hasPartitioner || record.key?.isEmpty != false ? nil : record.key?.bytes
        if key == nil, record.partition == nil { return }
        try await notePartitions()
        // One partition keeps the order of all.
        if partitions.count == 1 {
            record.partition = nil
            return
        }
        if let named = record.partition, named >= partitions.count {
            throw LineForm.Malformed(
                reason: "names partition \(named), and the topic has \(partitions.count) "
                    + "partitions (add some, or leave out \"partition\")")
        }
        guard let key else { return }
        if keys == nil { keys = KeyPlacement(try await sample()) }
        if let named = record.partition {
            try keys?.check(key, in: Int(named))
        } else {
            do { record.partition = try keys?.partition(of: key).map { Int32($0) } } catch {
                throw LineForm.Malformed(reason: "has \(error) (\(KeyPlacement.advice))")
            }
        }
    }

    nonisolated(nonsending) private mutating func notePartitions() async throws {
        let describe = { @Sendable [cluster, topic] in
            try await cluster.describe(topics: [topic]).topic(topic).partitionIDs
        }
        if let describedAt {
            guard cluster.clock.monotonic().milliseconds(since: describedAt) >= patience else {
                return
            }
            // The producer reports a cluster that does not respond.
            if let found = try? await describe(), found.count > partitions.count {
                (partitions, keys) = (found, nil)
            }
        } else {
            partitions = try await cluster.untilSettled { try await describe() }
        }
        describedAt = cluster.clock.monotonic()
    }

    private func sample() async throws -> KeySample {
        do { return try await KeySample.of(partitions, cluster) } catch {
            let cause = (error as? KafkaError)?.underlying ?? error as? ClientError
            guard let cause, !cause.isUnreachable else { throw cause ?? error }
            throw LineForm.Malformed(
                reason: "has a key, and reading where the topic keeps its keys failed: \(cause) "
                    + "(\(KeyPlacement.advice))")
        }
    }
}
