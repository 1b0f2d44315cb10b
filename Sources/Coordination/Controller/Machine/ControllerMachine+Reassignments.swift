internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// Partitions move from brokers to others (KIP-455).
///
/// States of a partition: *at rest*; *being reassigned*, while it has replicas that are being added or removed.
/// It begins with the new replicas beside the old ones. It ends with a change of the partition (`PartitionChange`)
/// after which the new replicas are in sync, and enough of those that stay: then the others go. Leader and in-sync set stay as long as they can.
extension ControllerMachine {
    /// Gives partitions other replicas, or takes back what is under way, each for itself.
    ///
    /// While partitions are being reassigned, another request counts from the replicas of that moment.
    package func alterPartitionReassignments(
        _ request: AlterPartitionReassignmentsRequest
    ) -> Decision<AlterPartitionReassignmentsResponse> {
        typealias Response = AlterPartitionReassignmentsResponse
        var response = Response()
        response.errorMessage = nil
        response.allowReplicationFactorChange = request.allowReplicationFactorChange
        var records: [MetadataRecord] = []
        var named: Set<TopicPartition> = []
        response.responses = request.topics.messages { answer, asked in
            answer.name = asked.name
            let topic = image.topic(named: asked.name)
            answer.partitions = asked.partitions.messages { result, wanted in
                (result.partitionIndex, result.errorMessage) = (wanted.partitionIndex, nil)
                do throws(Refusal) {
                    let index = PartitionIndex(wanted.partitionIndex)
                    guard let topic, let partition = topic[index] else {
                        throw Refusal(.unknownTopicOrPartition, "There is no such partition.")
                    }
                    let id = TopicPartition(topic: topic.name, partition: index)
                    guard named.insert(id).inserted else {
                        throw Refusal(.invalidRequest, "The partition is named twice.")
                    }
                    guard records.count < Self.recordLimit else {
                        throw Refusal(
                            .policyViolation,
                            "One request can reassign at most \(Self.recordLimit) partitions."
                        )
                    }
                    var change = PartitionChange(partition)
                    if let replicas = wanted.replicas?.map({ BrokerID($0) }) {
                        try check(
                            replicas, of: partition,
                            mayResize: request.allowReplicationFactorChange)
                        change.after = reassigned(partition, to: replicas)
                        if replicas.count != partition.targetReplicaCount {
                            change.after.grows = false
                        }
                    } else {
                        change.after = try cancelled(partition, of: topic)
                        if partition.removingReplicas.isEmpty { change.after.grows = false }
                    }
                    if let record = change.record(of: topic.id, in: image) {
                        records.append(record)
                    }
                } catch {
                    (result.errorCode, result.errorMessage) = (error.code.rawValue, error.message)
                }
            }
        }
        return Decision(response, records: records, isAtomic: false)
    }

    private func check(
        _ replicas: [BrokerID], of partition: PartitionImage, mayResize: Bool
    ) throws(Refusal) {
        try checkAssignment(
            replicas, of: partition.index.rawValue, replicationFactor: replicas.count,
            current: partition.replicas)
        let count = partition.targetReplicaCount
        guard mayResize || replicas.count == count else {
            throw Refusal(
                .invalidReplicationFactor,
                "The partition has \(count) replicas, not \(replicas.count), and the request does not "
                    + "allow changing the replication factor.")
        }
    }

    /// The partition on its way to other replicas. Those that it had before the way began, and those that
    /// are to go, stay until the end.
    func reassigned(_ partition: PartitionImage, to target: [BrokerID]) -> PartitionImage {
        let added = partition.addingReplicas
        let original = partition.replicas.filter { !added.contains($0) }
        var next = partition
        next.removingReplicas = partition.replicas.filter { !target.contains($0) }
        next.assign(target + next.removingReplicas) { directoryOfNewReplica(on: $0) }
        next.addingReplicas = next.replicas.filter { !original.contains($0) }
        return next
    }

    /// The partition as it was before its reassignment began. If none of those replicas is in sync any more, only
    /// a topic that accepts the loss of records goes back to them.
    private func cancelled(
        _ partition: PartitionImage, of topic: TopicImage
    ) throws(Refusal) -> PartitionImage {
        guard partition.isBeingReassigned else {
            throw Refusal(.noReassignmentInProgress, "The partition is not being reassigned.")
        }
        let added = partition.addingReplicas
        let original = partition.replicas.filter { !added.contains($0) }
        var next = partition
        next.assign(original)
        (next.addingReplicas, next.removingReplicas) = ([], [])
        next.isr.removeAll { !original.contains($0) }
        if next.isr.isEmpty, !partition.eligibleLeaderReplicas.contains(where: original.contains) {
            let own = image.configuration(of: ConfigResource(.topic, topic.name))
            guard let first = original.first, schema.uncleanElections(in: image)(own) else {
                throw Refusal(
                    .invalidReplicaAssignment,
                    "None of the original replicas is in sync, so canceling the reassignment would "
                        + "lose records.")
            }
            // With an empty in-sync set the logs are compared first. Only eligible leader replicas allow one.
            if original.count == 1 || !image.hasEligibleLeaders {
                next.isr = [first]
                next.noteLoss(hasFlushedRecords: false)
            }
        }
        return next
    }

    /// The partitions that are being reassigned, of those that are named, or of all.
    package func listPartitionReassignments(
        _ request: ListPartitionReassignmentsRequest, balancerStatus: [String] = []
    ) -> Decision<ListPartitionReassignmentsResponse> {
        let named = request.topics.map { topics in
            Dictionary(
                topics.map { ($0.name.exact, Set($0.partitionIndexes)) },
                uniquingKeysWith: { $0.union($1) })
        }
        let topics =
            named.map { $0.keys.sortedTexts.compactMap { image.topic(named: $0) } }
            ?? Array(image.topicsByName)
        var response = ListPartitionReassignmentsResponse()
        (response.errorMessage, response.balancerStatus) = (nil, balancerStatus)
        response.topics = topics.compactMap { topic in
            let wanted = named?[topic.name]
            var answer = ListPartitionReassignmentsResponse.OngoingTopicReassignment()
            answer.name = topic.name
            answer.partitions = topic.partitions.filter { partition in
                partition.isBeingReassigned
                    && wanted?.contains(partition.index.rawValue) ?? true
            }.messages { ongoing, partition in
                ongoing.partitionIndex = partition.index.rawValue
                ongoing.replicas = partition.replicas.map(\.rawValue)
                ongoing.addingReplicas = partition.addingReplicas.map(\.rawValue)
                ongoing.removingReplicas = partition.removingReplicas.map(\.rawValue)
            }
            return answer.partitions.isEmpty ? nil : answer
        }
        return Decision(response)
    }
}
