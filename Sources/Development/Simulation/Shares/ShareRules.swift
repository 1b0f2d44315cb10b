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
