internal import ApusWireProtocol

/// The settings of the share group of one run, and how its clients behave.
struct ShareRules: Sendable {
    static let group = "workers"
    static let topic = "topic"
    static let stateTopic = "__share_group_state"
    static let deadLetterTopic = "dlq.topic"

    /// The topics have `acknowledge.after.flush`, whatever the brokers have.
    let isSynced: Bool
    /// The group's topic has two replicas, of which one is enough and any may lead.
    let isUnclean: Bool
    let partitions: Int
    /// In milliseconds.
    let lockDuration: Int64
    let deliveryLimit: Int16
    let startsAtLatest: Bool
    let hasTransactions: Bool
    let readsCommitted: Bool
    let hasDeadLetters: Bool
    let copiesDeadLetters: Bool
    let deletesRecords: Bool
    /// Members also drop connections on which they await a response.
    let dropsRequests: Bool
    /// In milliseconds. It doubles up to `longestBackoff`.
    let firstBackoff: Int64
    /// The most milliseconds by which a record is due after it is produced; 0 if none has a due time.
    let longestWait: Int
    let keepsFailedRecords: Bool

    static let longestBackoff: Int64 = 2000

    init(_ random: inout SeededRandom, isSynced: Bool, isUnclean: Bool, sabotage: Sabotage) {
        self.isSynced = isSynced
        self.isUnclean = isUnclean
        partitions = 1 + random.below(3)
        lockDuration = sabotage == .shortLocks ? 3000 : [1000, 2000][random.below(2)]
        deliveryLimit = [2, 3, 5][random.below(3)]
        startsAtLatest = random.chance(5)
        hasTransactions = random.chance(3)
        readsCommitted = hasTransactions && !random.chance(4)
        hasDeadLetters = random.chance(2) || sabotage == .droppedLetters
        copiesDeadLetters = random.chance(2)
        deletesRecords = random.chance(3)
        dropsRequests = random.chance(2)
        // Each sabotage has a seed that is quick to find it, in a group without waits.
        let waits = sabotage == .none
        firstBackoff = waits ? [0, 100, 500][random.below(3)] : 0
        longestWait = waits ? [0, 1000, 8000, 20_000][random.below(4)] : 0
        keepsFailedRecords = waits && !random.chance(5)
    }

    func backoff(afterDeliveries count: Int16) -> Int64 {
        min(firstBackoff << (count - 1), Self.longestBackoff)
    }

    /// Creates the group's topic.
    func topicRequest(nodes: Int) -> CreateTopicsRequest {
        let unclean = [
            ("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true"),
            ("acknowledge.after.flush", "\(isSynced)"),
        ]
        return CreateTopicsRequest(
            Self.topic, partitions: partitions, replicas: isUnclean ? 2 : nodes,
            configuration: isUnclean ? unclean : topicSettings)
    }

    /// Of every topic of the run that has no unclean elections.
    var topicSettings: [(String, String)] {
        [("min.insync.replicas", "2"), ("acknowledge.after.flush", "\(isSynced)")]
    }

    /// Sets the group's configuration.
    var request: IncrementalAlterConfigsRequest {
        var settings = [
            ("share.record.lock.duration.ms", "\(lockDuration)"),
            ("share.delivery.count.limit", "\(deliveryLimit)"),
            ("share.partition.max.record.locks", "100"),
            ("share.retry.backoff.ms", "\(firstBackoff)"), ("share.retry.backoff.multiplier", "2"),
            ("share.retry.backoff.max.ms", "\(Self.longestBackoff)"),
            ("share.keep.failed.records", "\(keepsFailedRecords)"),
            ("share.auto.offset.reset", startsAtLatest ? "latest" : "earliest"),
            ("share.isolation.level", readsCommitted ? "read_committed" : "read_uncommitted"),
        ]
        if hasDeadLetters {
            settings += [
                ("errors.deadletterqueue.topic.name", Self.deadLetterTopic),
                ("errors.deadletterqueue.copy.record.enable", "\(copiesDeadLetters)"),
            ]
        }
        return IncrementalAlterConfigsRequest(group: Self.group, settings)
    }
}

extension IncrementalAlterConfigsRequest {
    /// The `ConfigResource` type of a group.
    private static let groupResource: Int8 = 32

    /// Sets a group's settings.
    init(group: String, _ settings: [(String, String)]) {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (Self.groupResource, group)
        resource.configs = settings.map { name, value in
            var entry = IncrementalAlterConfigsRequest.AlterableConfig()
            (entry.name, entry.value) = (name, value)
            return entry
        }
        self.init()
        resources = [resource]
    }
}
