internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What creating a topic and adding partitions to one have in common.
extension ControllerMachine {
    /// The records of new partitions, numbered from `first` on, that lie on `assignments`.
    ///
    /// - Parameter mayGrow: nobody has chosen the number of replicas.
    func partitionRecords(
        of topic: TopicID, from first: Int, on assignments: [[BrokerID]], mayGrow: Bool
    ) throws(Refusal) -> [MetadataRecord] {
        var records: [MetadataRecord] = []
        records.reserveCapacity(assignments.count)
        let keepsCeilings = image.allFollowRecoveryRules
        for (position, replicas) in assignments.enumerated() {
            let inSync = replicas.filter { image.isActive($0) }
            guard let leader = inSync.first else {
                throw Refusal(
                    .invalidReplicaAssignment,
                    "All brokers assigned to partition \(first + position) are fenced or "
                        + "shutting down; one must be live to lead it.")
            }
            var record = PartitionRecord()
            record.partitionId = Int32(first + position)
            record.topicId = topic
            record.replicas = replicas.map(\.rawValue)
            record.isr = inSync.map(\.rawValue)
            record.leader = leader.rawValue
            record.leaderEpoch = 0
            record.partitionEpoch = 0
            record.grows = mayGrow && replicas.count < ReplicationDefaults.replicas
            if keepsCeilings { record.recoveryDetails.ceiling = Offset(OffsetGap.unit) }
            if image.metadataVersion.recordsDirectories {
                record.directories = replicas.map { directoryOfNewReplica(on: $0) }
            }
            records.append(.partition(record))
        }
        return records
    }

    /// A broker with several directories chooses by itself later (KIP-858).
    func directoryOfNewReplica(on broker: BrokerID) -> UUID128 {
        guard let directories = image.broker(broker)?.directories else {
            return DirectoryID.unassigned
        }
        switch directories.count {
        case 0: return DirectoryID.migrating
        case 1: return directories[0]
        default: return DirectoryID.unassigned
        }
    }

    /// Checks an assignment that a client chose.
    ///
    /// - Parameter current: the replicas that the partition has already.
    func checkAssignment(
        _ replicas: [BrokerID], of partition: Int32, replicationFactor: Int,
        current: [BrokerID] = []
    ) throws(Refusal) {
        guard !replicas.isEmpty else {
            throw Refusal(
                .invalidReplicaAssignment, "Partition \(partition) is assigned to no broker.")
        }
        guard replicas.count == replicationFactor else {
            throw Refusal(
                .invalidReplicaAssignment,
                "Partition \(partition) is assigned to \(replicas.count) brokers, where the "
                    + "topic's other partitions have \(replicationFactor).")
        }
        var seen: Set<BrokerID> = []
        for replica in replicas {
            guard let broker = image.broker(replica) else {
                throw Refusal(
                    .invalidReplicaAssignment,
                    "Partition \(partition) is assigned to broker \(replica), which is not "
                        + "registered.")
            }
            guard current.contains(replica) || !image.isCordoned(broker) else {
                throw Refusal(
                    .invalidReplicaAssignment,
                    "Broker \(replica) gets no new replicas: cordoned.log.dirs names all of its "
                        + "log directories.")
            }
            guard seen.insert(replica).inserted else {
                throw Refusal(
                    .invalidReplicaAssignment,
                    "Partition \(partition) is assigned to broker \(replica) twice.")
            }
        }
    }

    /// Brokers for new partitions of one topic.
    func place(
        partitions count: Int, replicationFactor: Int, _ context: DecisionContext
    ) throws(Refusal) -> [[BrokerID]] {
        let image = self.image
        let brokers = image.brokers.values.filter { !image.isCordoned($0) }
        return try ReplicaPlacement(among: brokers, start: context.random.next())
            .place(partitions: count, replicationFactor: replicationFactor)
    }
}

/// The elements that occur more than once.
func repeated<Element: Hashable>(in elements: some Sequence<Element>) -> Set<Element> {
    var seen: Set<Element> = []
    var repeated: Set<Element> = []
    for element in elements where !seen.insert(element).inserted { repeated.insert(element) }
    return repeated
}
