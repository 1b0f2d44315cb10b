internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What follows when a broker registers that has not stopped cleanly, or has lost files.
///
/// Its replicas leave the in-sync and eligible sets. The next leader has to recover in two cases:
/// - A replica has lost records that were on its disk, and no other replica is known to have all committed records.
/// - A power cut may have taken records from a replica of `__transaction_state` that will lead without a comparison of logs.
extension ControllerMachine {
    func restartRecords(after request: BrokerRegistrationRequest) -> [MetadataRecord] {
        let (image, broker) = (image, BrokerID(request.brokerId))
        let (known, possible) = (request.replicasWithKnownLoss, request.replicasWithPossibleLoss)
        return image.topics.values.flatMap { topic in
            topic.partitions.compactMap { partition -> MetadataRecord? in
                guard partition.replicas.contains(broker) else { return nil }
                let id = TopicIDPartition(topic.id, partition.index)
                let leaving = loss(of: broker, by: partition)
                var change = leaving ?? PartitionChange(partition)
                if let lostEnd = known[id] {
                    if partition.reliesAlone(on: broker) {
                        change.after.noteLoss(hasFlushedRecords: false, upTo: lostEnd)
                    }
                    return change.record(of: topic.id, in: image, .lost(broker))
                }
                let isSole = partition.replicas.count == 1
                if topic.name == CoordinatorTopic.transactions, possible.contains(id),
                    isSole || !image.hasEligibleLeaders && partition.isr == [broker]
                {
                    change.after.noteLoss(hasFlushedRecords: isSole)
                } else if leaving == nil {
                    return nil
                }
                return change.record(of: topic.id, in: image, .restarted(broker))
            }
        }
    }
}

extension PartitionImage {
    /// Whether only this broker's replica is known to have had all committed records.
    fileprivate func reliesAlone(on broker: BrokerID) -> Bool {
        let known = lastKnownEligibleLeaderReplicas
        guard replicas == [broker] || (isr + eligibleLeaderReplicas + known).contains(broker) else {
            return false
        }
        // The last leader stays the first of these, even if it has lost records.
        let restarted = leader == .none ? known.dropFirst() : known[...]
        return (isr + eligibleLeaderReplicas + restarted).allSatisfy { $0 == broker }
    }
}
