internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

extension Kafka {
    /// Describes and changes the cluster's topics and groups.
    public var admin: KafkaAdmin { KafkaAdmin(admin: Admin(cluster)) }
}

/// Describes and changes a cluster's topics and groups.
///
/// Each call retries for up to `operationTimeout`. A change is sent again after a lost connection,
/// so `topicExists` or `unknownTopic` may be the result of its own first attempt. Brokers learn of a
/// change one after another, so a description may not show it at once.
public struct KafkaAdmin: Sendable {
    let admin: Admin

    private var cluster: Cluster { admin.cluster }

    /// The cluster's id and its brokers.
    public func describeCluster() async throws -> ClusterInfo {
        try await reading {
            let deadline = cluster.deadline
            return ClusterInfo(
                try await cluster.retrying(by: deadline) {
                    try await cluster.metadata(of: [], needsBrokers: true, by: deadline)
                })
        }
    }

    // MARK: Topics

    /// All topics that this client may describe, in the order of their names.
    public func listTopics() async throws -> [TopicInfo] {
        try await reading { try await cluster.describe(topics: nil).topics.map(TopicInfo.init) }
    }

    /// A topic's partitions and replicas. Throws `unknownTopic` if there is no such topic.
    public func describeTopic(_ name: String) async throws -> TopicInfo {
        try await reading { TopicInfo(try await cluster.topic(name)) }
    }

    /// Creates a topic, and waits until the cluster lists it. Throws `topicExists` if it exists.
    ///
    /// - Parameters:
    ///   - partitions: nil for the cluster's default.
    ///   - replicationFactor: nil for the cluster's default.
    ///   - settings: topic settings such as `retention.ms`.
    public func createTopic(
        _ name: String, partitions: Int32? = nil, replicationFactor: Int16? = nil,
        settings: [String: String] = [:]
    ) async throws {
        let deadline = cluster.deadline
        try await changing {
            _ = try await admin.create(
                NewTopic(
                    name: name, partitions: partitions, replicationFactor: replicationFactor,
                    settings: settings.sorted { $0.key < $1.key }.map { ($0, $1) }))
        }
        // The topic exists by now, so a failure of this wait is not one of the call.
        try? await cluster.retrying(by: deadline) {
            let metadata = ClusterMetadata(try await cluster.metadata(of: [name], by: deadline))
            if case .missing? = metadata.refusals[name] {
                throw ClientError.refused(.unknownTopicOrPartition, name)
            }
        }
    }

    /// Deletes a topic with all its records.
    public func deleteTopic(_ name: String) async throws {
        try await changing { try await admin.delete(topic: name) }
    }

    /// Adds partitions so that the topic has `count`. Most keys then belong to another partition.
    public func increasePartitions(of topic: String, to count: Int32) async throws {
        try await changing { try await admin.setPartitions(of: topic, to: count) }
    }

    /// All settings of a topic, defaults too.
    public func settings(ofTopic name: String) async throws -> [String: String] {
        try await reading {
            let all = try await admin.settings(of: .topic(name))
            return Dictionary(all.map { ($0.name, $0.value ?? "") }) { $1 }
        }
    }

    /// The settings of a topic that somebody has set, at any level.
    package func givenSettings(ofTopic name: String) async throws -> [String: String] {
        try await reading {
            try await admin.settings(of: .topic(name)).values { $0.source != .defaultValue }
        }
    }

    /// Changes these settings of a topic, all or none. nil restores a setting's default.
    public func alterSettings(ofTopic name: String, _ changes: [String: String?]) async throws {
        try await alter(.topic(name), changes)
    }

    private func alter(_ owner: SettingOwner, _ changes: [String: String?]) async throws {
        try await changing {
            try await admin.alter(
                owner,
                changes.sorted { $0.key < $1.key }.map { name, value in
                    value.map { .set(name: name, value: $0) } ?? .reset(name: name)
                })
        }
    }

    /// The offset at which `start` lies in each partition of a topic. `.latest` is the high
    /// watermark, and so is a time after the last record.
    public func offsets(of topic: String, at start: ReadStart) async throws -> [KafkaPartition:
        Int64]
    {
        try await reading {
            let partitions = try await cluster.topic(topic).partitions.map {
                TopicPartition(topic: topic, partition: $0.index)
            }
            switch start.kind {
            case .earliest: return try await offsets(of: partitions, at: .earliest)
            case .latest: return try await offsets(of: partitions, at: .latest)
            case .offset(let offset):
                return Dictionary(partitions.map { (KafkaPartition($0), offset.rawValue) }) { $1 }
            case .time(let time):
                // The ends first, so that no record written meanwhile is passed.
                let ends = try await offsets(of: partitions, at: .latest)
                return ends.merging(try await offsets(of: partitions, at: .time(time))) { $1 }
            }
        }
    }

    private func offsets(of partitions: [TopicPartition], at query: OffsetQuery) async throws
        -> [KafkaPartition: Int64]
    {
        var found: [KafkaPartition: Int64] = [:]
        for (partition, outcome) in try await admin.offsets(of: partitions, at: query) {
            found[KafkaPartition(partition)] = try outcome.get()?.rawValue
        }
        return found
    }

    // MARK: Groups

    /// The ids of all groups, in order. Throws if a broker cannot be asked for its groups.
    public func listGroups() async throws -> [String] {
        try await reading {
            let listing = try await admin.listGroups()
            if let failure = listing.failures.first { throw failure }
            return listing.groups.map(\.id)
        }
    }

    /// A group's state and members. Throws `notFound` if there is no such group.
    public func describeGroup(_ id: String) async throws -> GroupInfo {
        try await reading { GroupInfo(try only(id, in: await admin.describe(groups: [id]))) }
    }

    /// Deletes a group that has no members, and its offsets.
    public func deleteGroup(_ id: String) async throws {
        try await changing { try only(id, in: await admin.delete(groups: [id])) }
    }

    /// The offset that a group reads next, in each partition for which it has committed one.
    public func committedOffsets(of group: String) async throws -> [KafkaPartition: Int64] {
        try await reading {
            let all = try await admin.committedOffsets(of: group)
            return Dictionary(all.map { (KafkaPartition($0), $1.offset.rawValue) }) { $1 }
        }
    }

    /// Sets the offsets of a group that has no members. If this throws, some may have been set.
    public func setOffsets(of group: String, to offsets: [KafkaPartition: Int64]) async throws {
        try await set(offsets) { try await admin.setOffsets(of: group, to: $0) }
    }

    private func set(
        _ offsets: [KafkaPartition: Int64],
        with store: ([TopicPartition: Offset]) async throws -> [TopicPartition: ClientError]
    ) async throws {
        guard offsets.values.allSatisfy({ $0 >= 0 }) else {
            throw KafkaError(.invalidArgument, "an offset must not be negative")
        }
        try await changing {
            let failures = try await store(Dictionary(offsets.map { ($0.base, Offset($1)) }) { $1 })
            guard let first = failures.min(by: { $0.key < $1.key })?.value else { return }
            throw KafkaError(first, isOutcomeUnknown: failures.count < offsets.count ? true : nil)
        }
    }

    /// How far a group's committed offsets are behind the ends of their partitions. For a share
    /// group, how many records it has not finished.
    public func lag(of group: String) async throws -> [KafkaPartition: Int64] {
        var committed = try await committedOffsets(of: group)
        var counted: [KafkaPartition: Int64] = [:]
        if committed.isEmpty, try await isShareGroup(group) {
            for (partition, start) in try await reading({ try await admin.shareOffsets(of: group) })
            {
                counted[KafkaPartition(partition)] = start.lag
                if start.lag == nil { committed[KafkaPartition(partition)] = start.offset.rawValue }
            }
        }
        var lag = try await reading {
            try await offsets(of: committed.keys.map(\.base), at: .latest)
        }
        let gaps = try await reading {
            try await admin.gaps(below: Dictionary(lag.map { ($0.base, Offset($1)) }) { $1 })
        }
        for (partition, end) in lag {
            lag[partition] = gaps[partition.base, default: .none].count(
                from: Offset(committed[partition] ?? 0), to: Offset(end))
        }
        return lag.merging(counted) { $1 }
    }

    // MARK: Share groups

    /// The offset of the first record that a share group has not finished, in each partition in which
    /// it has started.
    public func startOffsets(ofShareGroup group: String) async throws -> [KafkaPartition: Int64] {
        let all = try await reading { try await admin.shareOffsets(of: group) }
        return Dictionary(all.map { (KafkaPartition($0), $1.offset.rawValue) }) { $1 }
    }

    /// Makes a share group that has no members start at these offsets, with new delivery counts.
    /// Creates the group if it does not exist. If this throws, some may have been set.
    public func setStartOffsets(ofShareGroup group: String, to offsets: [KafkaPartition: Int64])
        async throws
    {
        try await set(offsets) { try await admin.setShareOffsets(of: group, to: $0) }
    }

    /// Makes a share group that has no members forget a topic. It then starts there as a new group
    /// does.
    public func deleteStartOffsets(ofShareGroup group: String, topic: String) async throws {
        try await changing { try await admin.deleteShareOffsets(of: group, topic: topic) }
    }

    /// Changes these settings of a group, such as `share.auto.offset.reset`, all or none. nil restores
    /// a setting's default. The group need not exist yet.
    public func alterSettings(ofGroup id: String, _ changes: [String: String?]) async throws {
        try await alter(.group(id), changes)
    }

    private func isShareGroup(_ id: String) async throws -> Bool {
        do { return try await describeGroup(id).groupProtocol == "share" } catch let error
            as KafkaError where error.kind == .notFound
        {
            return false
        }
    }

    // MARK: Errors

    private func only<Value>(_ group: String, in all: [ExactString: Admin.Outcome<Value>]) throws
        -> Value
    {
        try (all[group] ?? .failure(.missing(.group(group)))).get()
    }

    func reading<Value>(_ call: () async throws -> Value) async throws -> Value {
        do { return try await call() } catch let error as ClientError {
            throw KafkaError(error, isOutcomeUnknown: false)
        }
    }

    /// The last error of several attempts does not say what became of the earlier ones.
    private func changing(_ call: () async throws -> Void) async throws {
        do { try await call() } catch let error as ClientError {
            throw KafkaError(error, isOutcomeUnknown: error.isRetriable ? true : nil)
        }
    }
}
