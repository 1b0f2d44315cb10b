package import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusRecordFormat
package import ApusSecurity

/// Everything a broker was told, checked and typed. A value: a change makes a new one.
///
/// Made at start by `BrokerConfiguration(_:)` or `ConfigurationLoader`, and anew by
/// `applying(forCluster:forBroker:)` when dynamic settings change. What one setting means is said
/// at its declaration. Milliseconds and bytes throughout.
package struct BrokerConfiguration: Sendable {
    package let layers: ConfigurationLayers
    package let addresses: BrokerAddresses

    // The node.
    package let nodeID: BrokerID
    package let roles: Set<ProcessRole>
    package let quorum: QuorumConfiguration
    /// nil unless the node finds its cluster through ZooKeeper.
    package let zooKeeper: ZooKeeperConfiguration?
    /// The id of the cluster that this node may found or join while its directories are empty; nil
    /// for any. Used only at the start.
    package var initialClusterID: String?
    /// SCRAM users of a new cluster, beside `sasl.scram.initial.user`. Used only at the start.
    package var initialUsers: [InitialUser] = []
    package let rack: String?
    /// At least one; no two alike.
    package let logDirectories: [String]
    /// Those of `logDirectories` that get no new partitions; `*` for all.
    package let cordonedDirectories: [String]
    /// Where `__cluster_metadata-0` lies; one of `logDirectories`.
    package let metadataLogDirectory: String

    // Connections.
    /// nil: one for each processor.
    package let networkThreads: Int?
    /// -1 leaves it to the system.
    package let socketSendBufferBytes: Int
    package let socketReceiveBufferBytes: Int
    package let maxRequestBytes: Int
    package let listenBacklog: Int
    /// nil: a silent connection stays open.
    package let maxIdleMilliseconds: Int64?
    package let maxConnections: Int
    package let maxConnectionsPerAddress: Int
    package var maxConnectionsPerAddressOverrides: [String: Int] { addresses.connectionLimits }
    /// nil: a share of the memory.
    package let queuedMaxRequestBytes: Int?
    /// nil: by the machine.
    package let memoryMax: Int?

    // Topics and clients.
    package let defaultPartitions: Int32
    /// nil if it is not set: the number of brokers decides then.
    package let defaultReplicationFactor: Int16?
    package let autoCreateTopics: Bool
    package let deleteTopicsEnabled: Bool
    package let maxDescribedPartitions: Int
    package let fetchMaxBytes: Int
    package let fetchSessionSlots: Int
    package let replicaLagMilliseconds: Int64
    package let producerIDExpirationMilliseconds: Int64

    // Groups and their offsets, and transactions.
    package private(set) var groups: GroupSettings
    package let offsetsTopic: CoordinatorTopic
    package let transactions: TransactionSettings
    package let transactionsTopic: CoordinatorTopic
    package let verifiesTransactions: Bool
    package let shareCoordinator: ShareCoordinatorSettings
    package let shareStatesTopic: CoordinatorTopic
    package var coordinatorTopics: [CoordinatorTopic] {
        [offsetsTopic, transactionsTopic, shareStatesTopic]
    }

    // Audit events.
    package let audits: Bool
    /// Whether they are also written to `auditTopic`.
    package let writesAuditTopic: Bool
    package let auditTopic: CoordinatorTopic

    // Rounds of background work.
    package let retentionCheckMilliseconds: Int64
    package let flushCheckMilliseconds: Int64
    package let recoveryPointCheckpointMilliseconds: Int64
    package let logStartCheckpointMilliseconds: Int64
    package let highWatermarkCheckpointMilliseconds: Int64

    package let cleaner: CleanerConfiguration
    package let replicas: ReplicaConfiguration
    /// nil without a bucket.
    package let archive: ArchiveConfiguration?
    /// What holds for a topic without settings of its own.
    package let topicDefaults: TopicConfiguration

    package init(layers: ConfigurationLayers, addresses: BrokerAddresses) {
        let values = layers.values
        self.layers = layers
        self.addresses = addresses

        let number = values.optionalInt64("broker.id") ?? values.int64("node.id")
        nodeID = BrokerID(Int32(truncatingIfNeeded: number))
        roles = Set(values.list("process.roles").compactMap(ProcessRole.init))
        quorum = QuorumConfiguration(
            values, isController: roles.contains(.controller), addresses)
        zooKeeper = ZooKeeperConfiguration(layers)
        rack = values.optionalText("broker.rack")
        logDirectories = values.logDirectories
        cordonedDirectories = values.list("cordoned.log.dirs")
        metadataLogDirectory = values.metadataLogDirectory ?? logDirectories[0]

        networkThreads = values.optionalInt64("num.network.threads").map { Int($0) }
        socketSendBufferBytes = values.int("socket.send.buffer.bytes")
        socketReceiveBufferBytes = values.int("socket.receive.buffer.bytes")
        maxRequestBytes = values.int("socket.request.max.bytes")
        listenBacklog = values.int("socket.listen.backlog.size")
        let idle = values.int64("connections.max.idle.ms")
        maxIdleMilliseconds = idle < 0 ? nil : idle
        maxConnections = values.int("max.connections")
        maxConnectionsPerAddress = values.int("max.connections.per.ip")
        let queued = values.int("queued.max.request.bytes")
        queuedMaxRequestBytes = queued <= 0 ? nil : queued
        memoryMax = values.optionalInt64("memory.max").map { Int($0) }

        defaultPartitions = Int32(values.int("num.partitions"))
        defaultReplicationFactor = layers.atStart["default.replication.factor"].map { _ in
            Int16(values.int("default.replication.factor"))
        }
        autoCreateTopics = values.bool("auto.create.topics.enable")
        deleteTopicsEnabled = values.bool("delete.topic.enable")
        maxDescribedPartitions = values.int("max.request.partition.size.limit")
        fetchMaxBytes = values.int("fetch.max.bytes")
        fetchSessionSlots = values.int("max.incremental.fetch.session.cache.slots")
        producerIDExpirationMilliseconds = values.int64("producer.id.expiration.ms")

        replicaLagMilliseconds = values.int64("replica.lag.time.max.ms")
        groups = GroupSettings(values)
        offsetsTopic = .ofGroups(values)
        transactions = TransactionSettings(values)
        transactionsTopic = .ofTransactions(values)
        verifiesTransactions = values.bool("transaction.partition.verification.enable")
        shareCoordinator = ShareCoordinatorSettings(values)
        shareStatesTopic = .ofShareStates(values)

        audits = values.bool("audit.enable")
        writesAuditTopic = audits && values.bool("audit.topic.enable")
        auditTopic = .ofAudit(values, replicationFactor: offsetsTopic.replicationFactor)

        retentionCheckMilliseconds = values.int64("log.retention.check.interval.ms")
        flushCheckMilliseconds = values.int64("log.flush.scheduler.interval.ms")
        recoveryPointCheckpointMilliseconds = values.int64(
            "log.flush.offset.checkpoint.interval.ms")
        logStartCheckpointMilliseconds = values.int64(
            "log.flush.start.offset.checkpoint.interval.ms")
        highWatermarkCheckpointMilliseconds = values.int64(
            "replica.high.watermark.checkpoint.interval.ms")

        cleaner = CleanerConfiguration(values)
        replicas = ReplicaConfiguration(values)
        archive = ArchiveConfiguration(values)
        topicDefaults = TopicConfiguration(overrides: [:], layers: layers)
    }

    /// Where clients connect, in the order of `listeners`, without those for controllers.
    package var listeners: [ListenerAddress] { addresses.listeners }
    /// Where other nodes of the quorum connect; empty where none is named.
    package var controllerListeners: [ListenerAddress] { addresses.controllerListeners }
    /// Where other nodes reach this controller: as `controller.quorum.voters` says, else as its listeners
    /// are advertised, with the ports that they took.
    package func controllerEndpoints(at ports: [UInt16]) -> [QuorumVoter.Endpoint] {
        if let named = quorum.namedVoters.first(where: { $0.id == nodeID }) {
            return named.endpoints
        }
        return zip(addresses.advertisedControllerListeners, ports).map { told, port in
            QuorumVoter.Endpoint(
                name: told.name, host: told.host, port: told.port == 0 ? port : told.port)
        }
    }
    /// Whether there may be other nodes, now or later. Without a listener for them there are none.
    package var canHavePeers: Bool { !quorum.isAlone || !controllerListeners.isEmpty }
    /// What clients are told, one for each of `listeners` in the same order. Port 0 stands for the
    /// port that the listener took.
    package var advertisedListeners: [ListenerAddress] { addresses.advertisedListeners }
    /// The same with the ports that the listeners took, one for each.
    package func advertisedListeners(at ports: [UInt16]) -> [ListenerAddress] {
        zip(advertisedListeners, ports).map { told, port in
            ListenerAddress(
                name: told.name, host: told.host, port: told.port == 0 ? port : told.port)
        }
    }
    /// Where metrics are shown, if anywhere.
    package var metricsListener: ListenerAddress? { addresses.metricsListener }
    package var interBrokerListenerName: String { addresses.interBrokerListenerName }

    /// nil: everybody may do everything.
    package var accessPolicy: AccessPolicy? {
        let values = layers.values
        if values.string("authorizer.class.name").isEmpty { return nil }
        var policy = AccessPolicy()
        policy.superUsers = Set(
            ConfigurationText.list(values.string("super.users"), separator: ";")
                .compactMap { Principal($0) })
        policy.allowsWithoutRules = values.bool("allow.everyone.if.no.acl.found")
        return policy
    }

    /// The same with other dynamic settings: those of all brokers, and this one's own.
    ///
    /// They come from the metadata log, which another version may have written: unknown names,
    /// read-only settings and values that do not pass are left out.
    package func applying(
        forCluster: [String: String], forBroker: [String: String]
    ) -> BrokerConfiguration {
        if forCluster.isEmpty, forBroker.isEmpty, layers.changedNames.isEmpty { return self }
        let layers = layers.applying(forCluster: forCluster, forBroker: forBroker)
        var addresses = addresses
        addresses.connectionLimits = ConfigurationLoader.check(layers).addresses.connectionLimits
        return BrokerConfiguration(layers: layers, addresses: addresses)
    }

    /// What the operator is to know about settings that were changed while the broker runs, and were
    /// not the same before.
    package func warnings(after before: BrokerConfiguration) -> [String] {
        let new = layers.changedNames.filter { layers.changed($0) != before.layers.changed($0) }
        let foreign = new.filter { ConfigurationKey.broker($0) == nil }
        return (foreign.isEmpty ? [] : [KnownKeys.warning(about: foreign)])
            + new.compactMap { ConfigurationKey.broker($0)?.warningOfNoEffect }
    }

    #if APUS_SABOTAGE
    /// For a test of the simulator: each step of a group copies a list of all groups.
    package mutating func copyAllGroups() { groups.copiesAllGroups = true }
    #endif
}

extension GroupSettings {
    fileprivate init(_ values: ConfigurationValues) {
        self.init()
        let least = values.int32("group.min.session.timeout.ms")
        sessionTimeouts = least...max(least, values.int32("group.max.session.timeout.ms"))
        initialRebalanceDelay = values.int32("group.initial.rebalance.delay.ms")
        maximumSize = values.int32("group.max.size")
        offsetMetadataLimit = values.int32("offset.metadata.max.bytes")
        offsetRetention =
            values.optionalInt64("offsets.retention.minutes").map { $0 * 60_000 } ?? .max
        offsetExpiryInterval = values.int64("offsets.retention.check.interval.ms")
        consumer = ConsumerGroupSettings(values)
        share = ShareGroupSettings(values)
        streams = StreamsGroupSettings(values)
    }
}

extension TransactionSettings {
    fileprivate init(_ values: ConfigurationValues) {
        self.init()
        maximumTimeout = values.int32("transaction.max.timeout.ms")
        timeoutInterval = values.int64(
            "transaction.abort.timed.out.transaction.cleanup.interval.ms")
        idExpiration = values.int64("transactional.id.expiration.ms")
        idExpiryInterval = values.int64(
            "transaction.remove.expired.transaction.cleanup.interval.ms")
    }
}

extension CoordinatorTopic {
    fileprivate static func ofGroups(_ values: ConfigurationValues) -> CoordinatorTopic {
        CoordinatorTopic(
            name: offsets, partitions: values.int32("offsets.topic.num.partitions"),
            replicationFactor: Int16(clamping: values.int("offsets.topic.replication.factor")),
            segmentBytes: values.int("offsets.topic.segment.bytes"),
            compression: Compression(
                rawValue: Int8(clamping: values.int("offsets.topic.compression.codec"))) ?? .none,
            loadBytes: values.int("offsets.load.buffer.size"))
    }

    fileprivate static func ofAudit(_ values: ConfigurationValues, replicationFactor: Int16)
        -> CoordinatorTopic
    {
        let size = values.int64("audit.topic.retention.bytes")
        // Retention deletes whole segments, so the topic exceeds its size by up to one of them.
        var topic = CoordinatorTopic(
            name: TopicName.audit, partitions: 1, replicationFactor: replicationFactor,
            segmentBytes: Int(min(size / 8, 1 << 30)), compression: .none, loadBytes: 0)
        topic.retentionBytes = size
        return topic
    }

    fileprivate static func ofTransactions(_ values: ConfigurationValues) -> CoordinatorTopic {
        CoordinatorTopic(
            name: transactions,
            partitions: values.int32("transaction.state.log.num.partitions"),
            replicationFactor: Int16(
                clamping: values.int("transaction.state.log.replication.factor")),
            segmentBytes: values.int("transaction.state.log.segment.bytes"), compression: .none,
            loadBytes: values.int("transaction.state.log.load.buffer.size"),
            minInSyncReplicas: values.int("transaction.state.log.min.isr"))
    }
}

/// A listener of other nodes.
package struct PeerListener: Sendable {
    package let name: String
    /// The setting that says by which mechanism nodes log in there.
    package let mechanismKey: String
}

/// The settings that name addresses, taken apart.
package struct BrokerAddresses: Sendable {
    package var listeners: [ListenerAddress] = []
    /// In the order of `controller.listener.names`.
    package var controllerListeners: [ListenerAddress] = []
    package var advertisedListeners: [ListenerAddress] = []
    var advertisedControllerListeners: [ListenerAddress] = []
    package var metricsListener: ListenerAddress?
    package var console: ListenerAddress?
    package var interBrokerListenerName = ""
    /// The listener whose host and security the controller listener has, if `zookeeper.connect` implies that.
    package var impliedListenerModel: String?
    var connectionLimits: [String: Int] = [:]
    /// By the names of listeners.
    var protocols: [String: SecurityProtocol] = [:]
    /// The listeners of other nodes that this one connects to.
    package var peerListeners: [PeerListener] = []

    package func securityProtocol(of listener: String) -> SecurityProtocol {
        protocols[listener] ?? .plaintext
    }

    /// Whether another node would reach this controller at the address, as far as the settings tell.
    func isOwnController(_ endpoint: Endpoint) -> Bool {
        (controllerListeners + advertisedControllerListeners).contains { listener in
            let isNear = listener.isWildcard || Self.loopback.contains(listener.host)
            return listener.port == endpoint.port
                && (listener.host == endpoint.host
                    || isNear && Self.loopback.contains(endpoint.host))
        }
    }

    /// Names for one address. 127.0.0.2 is another, where another node may have the same port.
    private static let loopback: Set<String> = ["localhost", "127.0.0.1", "::1"]
}

extension BrokerConfiguration {
    /// Whether the operator has given the setting a value, even the default one.
    package func isSet(_ key: String) -> Bool { layers.inOrder.contains { $0.values[key] != nil } }
}
