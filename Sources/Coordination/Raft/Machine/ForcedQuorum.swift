package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// The batch that makes one controller the only voter, without the consent of a majority.
///
/// An operator has it appended while the controller is stopped. Its epoch is millions ahead, which
/// keeps the old voters out:
/// - While they stay in their old epochs, every node of the new quorum fences their requests.
/// - Once they learn the new epoch, they do not stand for election until they have a record of it.
///   The first such record is this batch, which takes their votes away.
package struct ForcedQuorum: Sendable {
    /// A forced quorum begins at a multiple of this epoch.
    private static let epochStep: Int64 = 1 << 24
    /// Elections alone do not take an epoch this far ahead of a log.
    static let epochGap = epochStep / 2

    package let epoch: LeaderEpoch
    package let records: [ControlRecord]

    /// Returns nil if no epoch is left.
    ///
    /// - Parameter latest: the highest epoch that the survivor has seen.
    package init?(of survivor: QuorumVoter, after latest: LeaderEpoch) {
        let steps = (Int64(latest.rawValue) + Self.epochGap) / Self.epochStep + 1
        guard let next = Int32(exactly: steps * Self.epochStep) else { return nil }
        epoch = LeaderEpoch(next)
        let voters = [LeaderChange.Voter(id: survivor.id)]
        records = [
            .leaderChange(
                LeaderChange(leader: survivor.id, voters: voters, grantingVoters: voters)),
            .kraftVersion(1), .voters([survivor]),
        ]
    }

    /// How many epochs have passed since a quorum was last forced, or since the cluster began.
    package static func elections(before epoch: LeaderEpoch) -> Int64 {
        Int64(epoch.rawValue) % epochStep
    }
}

extension ForcedQuorum {
    /// More than a partition's elections, and a cluster's producer ids, that a survivor can have missed.
    static let (leaderEpochGap, producerIDGap): (Int32, Int64) = (1 << 20, 1 << 32)

    /// The records that keep lost metadata from harming the partitions, which went on with it.
    ///
    /// - Leader epochs skip ahead: nobody can follow a leader whose epoch is below that of the records.
    /// - Producer ids skip ahead: a new producer must not inherit an old one's sequence numbers.
    /// - In-sync sets are emptied, so that leaders are elected by comparing logs (`PendingElections`).
    ///   Without eligible leader replicas they cannot be empty.
    package static func safeguards(after replay: MetadataReplay) -> [MetadataRecord] {
        let image = replay.published
        var records: [MetadataRecord] = []
        image.forEachRecord { record in
            guard case .partition(var partition) = record,
                partition.leaderEpoch < .max - 2 * leaderEpochGap
            else { return }
            partition.leaderEpoch += leaderEpochGap
            if image.hasEligibleLeaders, partition.replicas.count > 1 {
                (partition.leader, partition.isr) = (BrokerID.none.rawValue, [])
                partition.eligibleLeaderReplicas = nil
            }
            records.append(.partition(partition))
        }
        // A log without metadata must stay so, for the first controller to initialize it.
        if image.provenance == .none { return [] }
        if image.nextProducerID.rawValue < .max - 2 * producerIDGap {
            var ids = ProducerIdsRecord()
            (ids.brokerId, ids.nextProducerId) = (-1, image.nextProducerID.rawValue + producerIDGap)
            records.append(.producerIds(ids))
        }
        // The next controller would abort an open transaction, and these records with it.
        if replay.openTransactionStart == nil { return records }
        return [.abortTransaction(AbortTransactionRecord())] + records
    }
}

extension QuorumMachine {
    /// Whether this node knows the epoch of a forced quorum, but has none of its records yet.
    var hasMissedRecovery: Bool {
        Int64(epoch.rawValue) - Int64(log.lastEpoch.rawValue) >= ForcedQuorum.epochGap
    }

    /// This node cannot follow, because it has applied records that the forced quorum lacks.
    mutating func reportRecordsLostInRecovery(leader: BrokerID, at now: MonotonicTime) {
        let time = now.adding(milliseconds: settings.fetchTimeout)
        links.rest(leader, until: time)
        links.rest(PeerLinks.anyController, until: time)
        emit(
            .reportViolation(
                "The quorum was recovered without records that this node has committed. Stop this "
                    + "node, remove its \(TopicName.clusterMetadata)-0, and start it again."))
    }
}
