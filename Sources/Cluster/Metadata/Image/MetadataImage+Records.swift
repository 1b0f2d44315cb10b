package import ApusPrimitives
package import ApusWireProtocol

/// The image as records, for a snapshot.
extension MetadataImage {
    /// Gives `body` the records that make this image from an empty one, in Kafka's order: features,
    /// brokers, controllers, each topic with its partitions, settings, quotas, producer ids, access
    /// control, credentials, tokens.
    package func forEachRecord<Failure: Error>(
        _ body: (MetadataRecord) throws(Failure) -> Void
    ) throws(Failure) {
        for name in featureNames {
            var record = FeatureLevelRecord()
            (record.name, record.featureLevel) = (name, features[name] ?? 0)
            try body(.featureLevel(record))
        }
        try forEachRetained([.migrationState], body)
        let hasDirectories = metadataVersion.recordsDirectories
        for broker in brokers.values {
            try body(.registerBroker(broker.record(withDirectories: hasDirectories)))
        }
        for controller in controllers.values { try body(.registerController(controller.record)) }
        for record in archiveRecords { try body(record) }
        for topic in topicsByName {
            try body(.topic(.with { ($0.name, $0.topicId) = (topic.name, topic.id) }))
            for record in topic.archiveRecords { try body(record) }
            for partition in topic.partitions {
                try body(
                    .partition(partition.record(of: topic.id, withDirectories: hasDirectories)))
            }
        }
        for resource in configuredResources {
            for setting in configuration(of: resource).settings {
                var record = ConfigRecord()
                (record.resourceType, record.resourceName) = (resource.type.rawValue, resource.name)
                (record.name, record.value) = (setting.name, setting.value)
                try body(.config(record))
            }
        }
        for topic in topicsByName where topic.hasImpliedMinimum {
            try body(ReplicationDefaults.minimumRecord(of: topic.name))
        }
        for record in standby?.records ?? [] { try body(record) }
        try clientQuotas.forEachRecord(body)
        try forEachRetained([.clientQuota], body)
        if nextProducerID > ProducerID(0) {
            var record = ProducerIdsRecord()
            record.brokerId = -1
            record.nextProducerId = nextProducerID.rawValue
            try body(.producerIds(record))
        }
        try forEachRetained(
            [.accessControlEntry, .userScramCredential, .delegationToken], body)
    }

    /// `metadata.version` first: it says how the rest is written.
    private var featureNames: [String] {
        let isThere = features[MetadataVersion.featureName] != nil
        return (isThere ? [MetadataVersion.featureName] : [])
            + features.keys.filter { $0 != MetadataVersion.featureName }
    }

    private func forEachRetained<Failure: Error>(
        _ kinds: [RetainedKey.Kind], _ body: (MetadataRecord) throws(Failure) -> Void
    ) throws(Failure) {
        for key in retained.keys where kinds.contains(key.kind) {
            if let retained = retained[key] { try body(retained.record) }
        }
    }
}

extension BrokerImage {
    fileprivate func record(withDirectories: Bool) -> RegisterBrokerRecord {
        var record = RegisterBrokerRecord()
        (record.brokerId, record.brokerEpoch) = (id.rawValue, epoch.rawValue)
        record.incarnationId = incarnationID
        record.rack = rack
        record.fenced = isFenced
        record.inControlledShutdown = isInControlledShutdown
        record.endPoints = endpoints.map { .init($0) }
        record.features = features.map { .init($0) }
        if withDirectories { record.logDirs = directories }
        record.cordonedLogDirs = cordonedDirectories
        return record
    }
}

extension ControllerImage {
    fileprivate var record: RegisterControllerRecord {
        var record = RegisterControllerRecord()
        record.controllerId = id.rawValue
        record.incarnationId = incarnationID
        record.endPoints = endpoints.map { .init($0) }
        record.features = features.map { .init($0) }
        return record
    }
}

extension PartitionImage {
    package func record(of topic: TopicID, withDirectories: Bool) -> PartitionRecord {
        func ids(_ brokers: [BrokerID]) -> [Int32] { brokers.map(\.rawValue) }
        var record = PartitionRecord()
        (record.topicId, record.partitionId) = (topic, index.rawValue)
        (record.replicas, record.isr) = (ids(replicas), ids(isr))
        record.removingReplicas = ids(removingReplicas)
        record.addingReplicas = ids(addingReplicas)
        (record.leader, record.leaderEpoch) = (leader.rawValue, leaderEpoch.rawValue)
        record.leaderRecoveryState = leaderRecoveryState.rawValue
        record.recoveryDetails = recoveryDetails
        record.grows = grows
        record.partitionEpoch = partitionEpoch.rawValue
        if withDirectories { record.directories = directories }
        if !eligibleLeaderReplicas.isEmpty {
            record.eligibleLeaderReplicas = ids(eligibleLeaderReplicas)
        }
        if !lastKnownEligibleLeaderReplicas.isEmpty {
            record.lastKnownElr = ids(lastKnownEligibleLeaderReplicas)
        }
        return record
    }
}
