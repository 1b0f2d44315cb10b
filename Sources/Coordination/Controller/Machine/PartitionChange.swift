internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A change of one partition: what somebody wants of it, and what follows from that.
///
/// Whoever makes one changes `after`. `record` then
/// 1. ends a reassignment once the new replicas are in sync and enough of the old ones are: the others go;
/// 2. keeps the eligible leader replicas (KIP-966): who has left an in-sync set that is smaller than acks=all asks for still
///    has all that is committed, unless it restarted uncleanly. Without that feature the last member of the in-sync set stays;
/// 3. chooses the leader, the first that there is: the first replica, where that is preferred; the present leader; the first
///    replica in sync; if none is left, the first one eligible; the replica that a comparison of logs names; the last
///    leader, if there is no other replica to compare it with; nobody;
/// 4. keeps the last known eligible replicas: those that would be eligible had they not restarted uncleanly. While nobody
///    leads, the last leader is the first of them. Nothing has been committed without any of them.
///
/// The record names a leader, and so begins a leader epoch, exactly when the leader changes or is lost
/// and when a replica leaves the assignment.
struct PartitionChange {
    enum Election: Equatable {
        /// Only where the present leader cannot go on.
        case ifNeeded
        /// The first replica leads, if it can.
        case preferred
        /// This replica leads if no in-sync or eligible one can. See `LogComparison`.
        case unclean(BrokerID)
        /// The same for the replica with the best log of all. It lacks only what no replica had on disk.
        case best(BrokerID)
        /// The same for a replica that is known to have every acknowledged record.
        case complete(BrokerID)
    }

    private let before: PartitionImage
    var after: PartitionImage
    var election = Election.ifNeeded

    init(_ partition: PartitionImage) { (before, after) = (partition, partition) }

    /// The record that makes the change, after which `after` is what the partition will be; nil where nothing
    /// changes.
    ///
    /// - Parameter passing: a broker whose state changes with the same records.
    mutating func record(
        of topic: TopicID, in image: MetadataImage, _ passing: PassingBroker? = nil
    ) -> MetadataRecord? {
        if after.isBeingReassigned { endReassignment(image.configuredMinimumInSync(of: topic)) }
        let minimum = image.minimumInSync(of: topic).map { min($0, after.originalReplicaCount) }
        keepEligible(minimum, passing)
        chooseLeader(of: topic, in: image, passing)
        noteLeadership(minimum, passing)
        let changesRecovery = after.leaderRecoveryState != before.leaderRecoveryState
        if changesRecovery, after.leaderRecoveryState == .recovering { nameCeiling(in: image) }
        if after == before { return nil }
        var record = PartitionChangeRecord()
        record.topicId = topic
        record.partitionId = before.index.rawValue
        if after.leader != before.leader || !before.replicas.allSatisfy(after.replicas.contains) {
            record.leader = after.leader.rawValue
            after.leaderEpoch = LeaderEpoch(before.leaderEpoch.rawValue &+ 1)
        }
        after.partitionEpoch = PartitionEpoch(before.partitionEpoch.rawValue &+ 1)
        record.isr = changed { $0.isr }
        record.replicas = changed { $0.replicas }
        record.addingReplicas = changed { $0.addingReplicas }
        record.removingReplicas = changed { $0.removingReplicas }
        record.eligibleLeaderReplicas = changed { $0.eligibleLeaderReplicas }
        record.lastKnownElr = changed { $0.lastKnownEligibleLeaderReplicas }
        if after.grows != before.grows { record.grows = after.grows }
        if changesRecovery { record.leaderRecoveryState = after.leaderRecoveryState.rawValue }
        // A change of the state without the details would drop the ceiling.
        if after.recoveryDetails != before.recoveryDetails
            || changesRecovery && after.recoveryDetails.ceiling > .zero
        {
            record.recoveryDetails = after.recoveryDetails
        }
        if image.metadataVersion.recordsDirectories, after.directories != before.directories {
            record.directories = after.directories
        }
        return .partitionChange(record)
    }

    /// The leader that recovers gets a ceiling only if its predecessors have kept it.
    private mutating func nameCeiling(in image: MetadataImage) {
        let details = after.recoveryDetails
        after.recoveryDetails.ceiling =
            image.allFollowRecoveryRules && details.ceiling > .zero
            ? OffsetGap.ceiling(named: details.ceiling, gapEnd: details.gapEnd) : .zero
    }

    private func changed(_ list: (PartitionImage) -> [BrokerID]) -> [Int32]? {
        list(after) == list(before) ? nil : list(after).map(\.rawValue)
    }

    /// A replica that stays may be out of sync (KAFKA-19975), unless the replication factor shrinks or
    /// the in-sync set would be too small for acks=all.
    private mutating func endReassignment(_ minimum: Int) {
        let staying = after.replicas.filter { !after.removingReplicas.contains($0) }
        let lagging = staying.filter { !after.isr.contains($0) }
        let inSyncCount = staying.count - lagging.count
        let canSpareLagging =
            !lagging.contains(where: after.addingReplicas.contains)
            && staying.count >= after.originalReplicaCount && inSyncCount >= minimum
        guard inSyncCount > 0, lagging.isEmpty || canSpareLagging else { return }
        after.isr.removeAll { !staying.contains($0) }
        after.assign(staying)
        (after.addingReplicas, after.removingReplicas) = ([], [])
    }

    /// - Parameter minimum: how many must be in sync for acks=all; nil without eligible leader replicas.
    private mutating func keepEligible(_ minimum: Int?, _ passing: PassingBroker?) {
        guard minimum != nil else {
            // Only it has the records.
            if after.isr.isEmpty { after.isr = before.isr }
            return
        }
        let known = before.eligibleLeaderReplicas
        after.eligibleLeaderReplicas = (known + before.isr.filter { !known.contains($0) }).filter {
            after.replicas.contains($0) && !after.isr.contains($0) && !passing.isLost($0)
        }
    }

    /// Once as many are in sync as acks=all asks for, records are committed that others do not have.
    private mutating func noteLeadership(_ minimum: Int?, _ passing: PassingBroker?) {
        if after.isr.count >= minimum ?? 1 { after.eligibleLeaderReplicas = [] }
        guard let minimum else {
            if after.leader != .none { after.lastKnownEligibleLeaderReplicas = [] }
            return
        }
        let (eligible, known) = (
            before.isr + before.eligibleLeaderReplicas, before.lastKnownEligibleLeaderReplicas
        )
        var restarted: [BrokerID] = []
        // A leader from outside these sets may have another log than they had.
        if after.isr.count < minimum, after.isr.allSatisfy(eligible.contains) {
            let earlier = before.isr.count < minimum ? known : []
            restarted = after.replicas.filter {
                eligible.contains($0)
                    ? passing.hasRestarted($0) : earlier.contains($0) && !passing.hasLostRecords($0)
            }
        }
        if after.leader == .none {
            guard let last = before.leader == .none ? known.first : before.leader else { return }
            restarted = [last] + restarted.filter { $0 != last }
        }
        after.lastKnownEligibleLeaderReplicas = restarted
    }

    private mutating func chooseLeader(
        of topic: TopicID, in image: MetadataImage, _ passing: PassingBroker?
    ) {
        let able = zip(after.replicas, after.directories).filter { replica, directory in
            passing.canLead(replica, from: directory, leads: replica == before.leader, in: image)
        }.map(\.0)
        let clean = able.filter(after.isr.contains)
        if election == .preferred, let first = after.replicas.first, clean.first == first {
            after.leader = first
        } else if clean.contains(after.leader) {
            return
        } else if let next = clean.first {
            after.leader = next
        } else if after.isr.isEmpty,
            let next = able.first(where: isEligible)
                ?? able.first(where: { election == .complete($0) })
        {
            (after.leader, after.isr) = (next, [next])
            after.eligibleLeaderReplicas.removeAll { $0 == next }
            #if APUS_SABOTAGE
            if isSabotaged("gapAfterPowerCut"), election == .complete(next) {
                after.noteLoss(hasFlushedRecords: false)
            }
            #endif
        } else if let next = able.first(where: {
            election == .unclean($0) || election == .best($0) || isLastKnownAndAlone($0, in: image)
        }) {
            (after.leader, after.isr, after.eligibleLeaderReplicas) = (next, [next], [])
            #if APUS_SABOTAGE
            if isSabotaged("gapAfterPowerCut") { return after.noteLoss(hasFlushedRecords: false) }
            #endif
            // A sole replica has said at its registration whether it may have lost records.
            guard after.replicas.count > 1 else { return }
            if election == .unclean(next) {
                after.noteLoss(hasFlushedRecords: false)
            } else if image.topic(topic)?.name == CoordinatorTopic.transactions {
                after.noteLoss(hasFlushedRecords: true)
            }
        } else {
            after.leader = .none
        }
    }

    private func isEligible(_ broker: BrokerID) -> Bool {
        after.eligibleLeaderReplicas.contains(broker)
    }

    /// Whether the broker led last, no replica is known to have all records, and no other replica's
    /// broker is registered.
    private func isLastKnownAndAlone(_ broker: BrokerID, in image: MetadataImage) -> Bool {
        after.isr.isEmpty && after.eligibleLeaderReplicas.isEmpty
            && before.lastKnownEligibleLeaderReplicas.first == broker
            && after.replicas.allSatisfy { $0 == broker || image.broker($0) == nil }
    }
}

/// A broker that goes or comes with the records that are being made: the image does not say it yet.
enum PassingBroker {
    case going(BrokerID)
    /// As `going`, and its replica has lost records, or its log directory.
    case lost(BrokerID)
    /// As `going`, and what it had not flushed may be lost: it did not stop cleanly.
    case restarted(BrokerID)
    case coming(BrokerID)
}

extension PassingBroker? {
    /// Whether a broker is there to lead partitions, with the log directory of its replica.
    ///
    /// - Parameter leads: it leads this partition already. A broker that is stopping keeps that until it hands over.
    fileprivate func canLead(
        _ id: BrokerID, from directory: UUID128, leads: Bool, in image: MetadataImage
    ) -> Bool {
        guard let broker = image.broker(id), broker.hasOnline(directory) else { return false }
        switch self {
        case .going(id)?, .lost(id)?, .restarted(id)?: return false
        case .coming(id)?: return true
        default: return leads ? !broker.isFenced : broker.isActive
        }
    }

    fileprivate func isLost(_ id: BrokerID) -> Bool { hasLostRecords(id) || hasRestarted(id) }

    fileprivate func hasLostRecords(_ id: BrokerID) -> Bool {
        if case .lost(id)? = self { true } else { false }
    }

    fileprivate func hasRestarted(_ id: BrokerID) -> Bool {
        if case .restarted(id)? = self { true } else { false }
    }
}

extension PartitionImage {
    /// The next leader may lack committed records. An earlier loss that no leader has dealt with still counts.
    ///
    /// - Parameter end: where the lost records end; zero if nobody knows.
    mutating func noteLoss(hasFlushedRecords: Bool, upTo end: Offset = .zero) {
        let isFirst = leaderRecoveryState == .recovered || recoveryDetails.hasFlushedRecords
        if !hasFlushedRecords {
            let earlier = isFirst ? end : recoveryDetails.lostEnd
            recoveryDetails.lostEnd = min(earlier, end) == .zero ? .zero : max(earlier, end)
        }
        recoveryDetails.hasFlushedRecords = hasFlushedRecords && isFirst
        leaderRecoveryState = .recovering
    }

    /// Replaces the assignment. Replicas that stay keep their log directories.
    mutating func assign(
        _ replicas: [BrokerID],
        directoryOfNew: (BrokerID) -> UUID128 = { _ in DirectoryID.unassigned }
    ) {
        directories = replicas.map { directory(on: $0) ?? directoryOfNew($0) }
        self.replicas = replicas
    }
}
