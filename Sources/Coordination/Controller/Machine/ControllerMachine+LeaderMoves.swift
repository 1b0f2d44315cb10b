internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// The end of a live leader's epoch, which fails the writes that it has not acknowledged yet.
package struct LeaderMove: Hashable, Sendable {
    package let partition: TopicIDPartition
    package let leader: BrokerID
    package let epoch: LeaderEpoch
    /// The leader itself if only a replica leaves the assignment. `BrokerID.none` if the other in-sync replicas are stopping too.
    package let successor: BrokerID
}

/// The followers that had not caught up with their leaders by the end of a hold.
struct LaggingFollowers: Sendable {
    private var byPartition: [TopicIDPartition: (epoch: LeaderEpoch, ids: Set<BrokerID>)] = [:]

    /// Empty unless the leader has named some in the epoch of the move.
    subscript(move: LeaderMove) -> Set<BrokerID> {
        get { byPartition[move.partition].flatMap { $0.epoch == move.epoch ? $0.ids : nil } ?? [] }
        set { byPartition[move.partition] = (move.epoch, newValue) }
    }
}

extension ControllerMachine {
    /// Those that the records of a decision would make.
    package func leaderMoves(in records: [MetadataRecord]) -> [LeaderMove] {
        records.compactMap(leaderMove)
    }

    private func leaderMove(in record: MetadataRecord) -> LeaderMove? {
        guard case .partitionChange(let change) = record,
            change.leader >= BrokerID.none.rawValue,
            let partition = image.topic(change.topicId)?[PartitionIndex(change.partitionId)],
            image.broker(partition.leader)?.isFenced == false,
            change.leader >= 0 || partition.isr.count > 1
        else { return nil }
        return LeaderMove(
            partition: TopicIDPartition(change.topicId, partition.index),
            leader: partition.leader, epoch: partition.leaderEpoch,
            successor: BrokerID(change.leader))
    }

    /// The record that takes the lagging followers out of the in-sync set, so that the leader can acknowledge what it
    /// has stored. nil if acks=all needs them, or if no successor would be left.
    func removal(of lagging: LaggingFollowers, before move: LeaderMove) -> MetadataRecord? {
        let topic = move.partition.topic
        guard let partition = image.topic(topic)?[move.partition.index] else { return nil }
        var change = PartitionChange(partition)
        change.after.isr.removeAll { $0 != move.leader && lagging[move].contains($0) }
        let staying = change.after.isr
        let minimum =
            image.minimumInSync(of: topic)
            ?? image.configuredMinimumInSync(of: topic, or: settings.minimumInSync)
        let hasSuccessor =
            move.successor == move.leader
            || staying.contains { $0 != move.leader && image.isAble($0, for: partition) }
        guard staying != partition.isr, staying.count >= minimum, hasSuccessor else { return nil }
        let record = change.record(of: topic, in: image)
        return change.after.leaderEpoch == partition.leaderEpoch ? record : nil
    }

    /// The named followers, and this node's own broker where it would succeed a leader that leaves and that it cannot reach.
    /// Its replica is cut off from that leader too.
    func doubting(
        _ own: BrokerID?, beside lagging: LaggingFollowers, in records: [MetadataRecord],
        unanswered: Set<TopicIDPartition>
    ) -> LaggingFollowers {
        var doubtful = lagging
        for record in records {
            guard let move = leaderMove(in: record), move.successor == own,
                unanswered.contains(move.partition),
                case .partitionChange(let change) = record,
                change.isr?.contains(move.leader.rawValue) == false
            else { continue }
            doubtful[move].insert(move.successor)
        }
        return doubtful
    }

    /// The records, with an in-sync replica that has caught up in place of each successor that lags.
    func replacingSuccessors(
        in records: [MetadataRecord], that lagging: LaggingFollowers
    ) -> [MetadataRecord] {
        records.map { record in
            guard let move = leaderMove(in: record), lagging[move].contains(move.successor),
                case .partitionChange(var change) = record,
                let partition = image.topic(change.topicId)?[move.partition.index]
            else { return record }
            let inSync = change.isr?.map { BrokerID($0) } ?? partition.isr
            let better = inSync.first {
                $0 != move.leader && !lagging[move].contains($0) && image.isAble($0, for: partition)
            }
            change.leader = (better ?? move.successor).rawValue
            return .partitionChange(change)
        }
    }
}
