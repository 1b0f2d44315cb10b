internal import ApusClient
internal import ApusKeyPlacement
internal import ApusPrimitives
internal import ApusRecordFormat

extension KeySample {
    /// Reads nothing from an empty topic.
    static func of(_ partitions: [TopicPartition], _ cluster: Cluster) async throws -> KeySample {
        let admin = Admin(cluster)
        let share = Self.share(among: partitions.count)
        let firsts = try await RecordPlace.query(.earliest).offsets(of: partitions, admin)
        let starts = try await RecordPlace.last(share).offsets(of: partitions, admin)
        let ends = try await RecordPlace.query(.latest).offsets(of: partitions, admin)
        var sample = KeySample(partitionCount: partitions.count, isWhole: starts == firsts)
        let filled = starts.filter { $0.value < ends[$0.key] ?? .zero }
        if !filled.isEmpty { try await sample.read(from: filled, to: ends, cluster) }
        // The oldest records show whether partitions were added since, or the writers have changed.
        let older = firsts.filter { $0.value < starts[$0.key] ?? .zero }
        let limits = older.mapValues { $0.advanced(by: share / 4) }
        if !older.isEmpty { try await sample.read(from: older, to: limits, cluster) }
        return sample
    }

    private mutating func read(
        from starts: [TopicPartition: Offset], to ends: [TopicPartition: Offset], _ cluster: Cluster
    ) async throws {
        var settings = KafkaSettings("")
        // An open transaction would hide what follows it.
        settings.consumer.readsCommitted = false
        // Retention may overtake the sample.
        settings.consumer.resetsOutOfRange = true
        settings.consumer.outageTimeout = .milliseconds(
            cluster.deadline.milliseconds(since: cluster.clock.monotonic()))
        settings.consumer.failsOnMissingTopic = true
        let places = starts.map { (KafkaPartition($0), ReadStart.offset($1.rawValue)) }
        let limits = ends.map { (KafkaPartition($0), $1.rawValue) }
        try await Kafka(cluster, settings: settings).read(
            Dictionary(uniqueKeysWithValues: places), key: .optional(.bytes),
            value: .optional(.bytes), until: .offsets(Dictionary(uniqueKeysWithValues: limits))
        ) { records in
            var size = 0
            for try await found in records {
                let (record, partition) = found.stored
                size += (record.key?.count ?? 0) + (record.value?.count ?? 0)
                guard size <= Self.byteLimit else {
                    isWhole = false
                    return
                }
                add(record.key, in: Int(partition.partition.rawValue))
            }
        }
    }
}
