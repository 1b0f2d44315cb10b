package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// Decides about the cluster's metadata. Performs no I/O.
///
/// A request yields a decision: the answer, and the records that make it true. The caller appends
/// the records to the metadata log, hands them to `replay`, and sends the answer once they are
/// committed. A decision does not change the machine; only `replay` does, at run time and on load
/// alike. So between asking for a decision and replaying its records no other may be asked for.
///
/// Invariant: replaying a decision's records does not throw, and replaying the log from its start
/// gives the same image.
package struct ControllerMachine: Sendable {
    /// The most partitions, and the most records, that one request may lead to.
    package static let recordLimit = 10_000

    package let settings: ControllerSettings
    let schema: any ConfigurationSchema
    private var log: MetadataReplay

    /// A machine that goes on from `image`, usually the image of an empty log.
    package init(
        from image: MetadataImage, settings: ControllerSettings, schema: any ConfigurationSchema
    ) {
        self.init(from: MetadataReplay(from: image), settings: settings, schema: schema)
    }

    /// A machine that goes on where `replay` has come to.
    package init(
        from replay: MetadataReplay, settings: ControllerSettings, schema: any ConfigurationSchema
    ) {
        self.settings = settings
        self.schema = schema
        log = replay
    }

    /// Everything decided and replayed so far.
    package var image: MetadataImage { log.current }
    /// What may be shown: `image` without the records of a transaction that has not ended.
    package var publishedImage: MetadataImage { log.published }
    var openTransactionStart: Offset? { log.openTransactionStart }

    /// What changed in `publishedImage` since the last call.
    package mutating func takeChanges() -> MetadataChanges { log.takeChanges() }

    /// Takes in records that now lie in the log, one after another from `baseOffset` on.
    ///
    /// Throws for a log that no controller wrote; the machine is of no use then.
    package mutating func replay(
        _ records: [MetadataRecord], at baseOffset: Offset, epoch: LeaderEpoch
    ) throws(MetadataReplayError) {
        try log.replay(records, at: baseOffset, epoch: epoch)
    }
}

/// The node's settings that the controller goes by.
package struct ControllerSettings: Sendable {
    /// `num.partitions`
    package let defaultPartitionCount: Int32
    /// `default.replication.factor`; nil if it is not set (`ReplicationDefaults`).
    package let defaultReplicationFactor: Int16?
    /// `min.insync.replicas`
    package let minimumInSync: Int
    /// Whether that is set, and not only the default.
    package let setsMinimum: Bool
    /// `delete.topic.enable`
    package let topicDeletionEnabled: Bool
    /// The cluster is one process, which no other node can reach.
    package var isAlone = false
    /// A volume of this node ignores case. Those of the brokers are taken to be alike.
    package var volumeIgnoresCase = false
    /// `audit.topic.enable`
    package var protectsAuditTopic = true
    /// What the coordinators' topics and the audit topic are to be like, once there are enough brokers.
    package let internalTopics: [CoordinatorTopic]
    /// The level that a new cluster starts at.
    package let initialMetadataVersion: MetadataVersion
    /// Other features that a new cluster starts with.
    package let initialFeatures: [FeatureLevel]
    /// The users that a new cluster starts with.
    package let initialCredentials: [UserScramCredentialRecord]
    /// What this release can work with, `metadata.version` among it.
    package let supportedFeatures: [FeatureRange]

    /// - Precondition: both defaults are at least 1.
    package init(
        defaultPartitionCount: Int32 = 1, defaultReplicationFactor: Int16? = 1,
        minimumInSync: Int? = nil, topicDeletionEnabled: Bool = true,
        internalTopics: [CoordinatorTopic] = [],
        initialMetadataVersion: MetadataVersion = .initial,
        initialFeatures: [FeatureLevel] = [], initialCredentials: [UserScramCredentialRecord] = [],
        supportedFeatures: [FeatureRange] = [MetadataVersion.supportedFeature]
    ) {
        precondition(
            defaultPartitionCount > 0 && defaultReplicationFactor ?? 1 > 0, "a default below 1")
        self.defaultPartitionCount = defaultPartitionCount
        self.defaultReplicationFactor = defaultReplicationFactor
        (self.minimumInSync, setsMinimum) = (minimumInSync ?? 1, minimumInSync != nil)
        self.topicDeletionEnabled = topicDeletionEnabled
        self.internalTopics = internalTopics
        self.initialMetadataVersion = initialMetadataVersion
        self.initialFeatures = initialFeatures
        self.initialCredentials = initialCredentials
        self.supportedFeatures = supportedFeatures
    }
}
