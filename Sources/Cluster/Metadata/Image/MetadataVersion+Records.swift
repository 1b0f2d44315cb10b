package import ApusWireProtocol

/// What the levels of `metadata.version` have changed about records.
extension MetadataVersion {
    /// 3.4-IV0: registrations say whether a broker migrates from ZooKeeper.
    static let withMigration = MetadataVersion(rawValue: 8)
    /// 3.7-IV0: controllers register (KIP-919).
    package static let withControllers = MetadataVersion(rawValue: 15)
    /// 3.7-IV2: replicas are assigned to log directories (KIP-858).
    static let withDirectories = MetadataVersion(rawValue: 17)
    /// 4.0-IV1: partitions have eligible leader replicas (KIP-966).
    package static let withEligibleLeaders = MetadataVersion(rawValue: 23)
    /// 4.3-IV0: registrations name cordoned log directories (KIP-1066).
    package static let withCordons = MetadataVersion(rawValue: 30)
    /// 4.4-IV0: every node knows dead letters (KIP-1191).
    package static let withDeadLetters = MetadataVersion(rawValue: 31)
    /// 4.4-IV2: controllers can be unregistered (KIP-1312).
    package static let withControllerUnregistration = MetadataVersion(rawValue: 33)

    /// The levels that brought new records, or new versions of some: below them, what these say is lost.
    /// Level 32 brought address ranges in ACLs (KIP-1276), which earlier releases of Kafka ignore.
    private static let ofNewRecords: [Int16] = [8, 11, 13, 14, 15, 17, 23, 30, 32, 33]

    /// Whether controllers register.
    package var hasControllers: Bool { self >= .withControllers }
    /// Whether records name the log directory of each replica.
    package var recordsDirectories: Bool { self >= .withDirectories }

    /// Whether nodes at the other, lower level can read all that this one may have written.
    package func isReadable(at lower: MetadataVersion) -> Bool {
        !Self.ofNewRecords.contains { lower.rawValue < $0 && $0 <= rawValue }
    }

    /// The same as a node tells it when it registers.
    package static let supportedFeature = FeatureRange(
        name: featureName, minimum: supported.lowerBound.rawValue,
        maximum: supported.upperBound.rawValue)

    /// The version in which nodes at this level write `record`.
    package func version(of record: MetadataRecord) -> Int16 {
        switch record {
        case .registerBroker where self >= .withCordons: 4
        case .registerBroker:
            if recordsDirectories { 3 } else { self >= .withMigration ? 2 : 1 }
        case .partition, .partitionChange:
            if self >= .withEligibleLeaders { 2 } else { recordsDirectories ? 1 : 0 }
        // As low as its content allows, so that older nodes read what concerns them.
        case .brokerRegistrationChange(let change) where change.cordonedLogDirs != nil: 3
        case .brokerRegistrationChange(let change):
            if !change.logDirs.isEmpty { 2 } else { change.inControlledShutdown == 0 ? 0 : 1 }
        default: 0
        }
    }
}
