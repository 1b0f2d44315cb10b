internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension ElectLeadersRequest {
    package var isUnclean: Bool { electionType == ControllerMachine.ElectionType.unclean.rawValue }
}

extension ControllerMachine {
    /// Which leader is wanted (`election_type` of ElectLeaders).
    fileprivate enum ElectionType: Int8 {
        /// The first replica, if it is in sync.
        case preferred = 0
        /// The replica that `namedLeaders` names, for a partition without a leader. Records may be lost.
        case unclean = 1
    }

    /// Elects leaders for the partitions that are named, or for all. Partitions that need none are left
    /// out of the answer where all were meant.
    ///
    /// - Parameters:
    ///   - limit: the most partitions that change.
    ///   - mayHandOver: false where a change of leader could lose records, or have them stored twice.
    package func electLeaders(
        _ request: ElectLeadersRequest, limit: Int = .max,
        mayHandOver: (TopicIDPartition) -> Bool = { _ in true }
    ) -> Decision<ElectLeadersResponse> {
        var response = ElectLeadersResponse()
        guard let type = ElectionType(rawValue: request.electionType) else {
            response.errorCode = ErrorCode.invalidRequest.rawValue
            return Decision(response)
        }
        let leaders = request.namedLeaders
        response.followsNamedLeaders = leaders != nil
        var records: [MetadataRecord] = []
        var elected: Set<TopicPartition> = []
        func elect(_ topic: TopicImage?, _ index: Int32) -> ElectLeadersResponse.PartitionResult {
            var result = ElectLeadersResponse.PartitionResult()
            (result.partitionId, result.errorMessage) = (index, nil)
            do throws(Refusal) {
                guard let topic, let partition = topic[PartitionIndex(index)] else {
                    throw Refusal(.unknownTopicOrPartition, "There is no such partition.")
                }
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                guard elected.insert(id).inserted else {
                    throw Refusal(.invalidRequest, "The partition is named twice.")
                }
                var change = try election(type, of: partition, named: leaders?[id])
                if !mayHandOver(TopicIDPartition(topic.id, partition.index)) {
                    throw Refusal(
                        .preferredLeaderNotAvailable,
                        "An in-sync replica has not caught up with the leader in time.")
                }
                if let record = change.record(of: topic.id, in: image) { records.append(record) }
            } catch {
                (result.errorCode, result.errorMessage) = (error.code.rawValue, error.message)
            }
            return result
        }
        if let named = request.topicPartitions {
            response.replicaElectionResults = named.messages { answer, asked in
                answer.topic = asked.topic
                let topic = image.topic(named: asked.topic)
                answer.partitionResult = Set(asked.partitions).sorted().map { elect(topic, $0) }
            }
            return Decision(response, records: records, isAtomic: false)
        }
        for topic in image.topics.values where records.count < limit {
            var answer = ElectLeadersResponse.ReplicaElectionResult()
            answer.topic = topic.name
            answer.partitionResult = topic.partitions.map { elect(topic, $0.index.rawValue) }
                .filter { $0.errorCode != ErrorCode.electionNotNeeded.rawValue }
            if !answer.partitionResult.isEmpty { response.replicaElectionResults.append(answer) }
        }
        return Decision(response, records: records, isAtomic: false)
    }

    private func election(
        _ type: ElectionType, of partition: PartitionImage, named: BrokerID?
    ) throws(Refusal) -> PartitionChange {
        var change = PartitionChange(partition)
        switch type {
        case .preferred:
            guard let preferred = partition.replicas.first, preferred != partition.leader else {
                throw Refusal(.electionNotNeeded, "The preferred replica is already the leader.")
            }
            guard partition.isr.contains(preferred), image.isAble(preferred, for: partition) else {
                throw Refusal(
                    .preferredLeaderNotAvailable, "The preferred replica is offline or not in sync."
                )
            }
            change.election = .preferred
        case .unclean:
            if partition.leader != .none {
                throw Refusal(.electionNotNeeded, "The partition has a leader.")
            }
            let live = partition.replicas.filter { image.isAble($0, for: partition) }
            guard let first = live.first else {
                throw Refusal(.eligibleLeadersNotAvailable, "All replicas are offline.")
            }
            if let named, !live.contains(named) {
                throw Refusal(.eligibleLeadersNotAvailable, "Broker \(named) has no live replica.")
            }
            if named == nil, live.count > 1 {
                throw Refusal(
                    .eligibleLeadersNotAvailable, "The replicas' logs have not been compared yet.")
            }
            change.election = .unclean(named ?? first)
        }
        return change
    }
}
