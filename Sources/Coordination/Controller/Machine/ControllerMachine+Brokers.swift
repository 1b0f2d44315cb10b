package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// Brokers come, become live, and go. Who is missing heartbeats is not decided here.
extension ControllerMachine {
    /// Registers a broker, fenced at first, or repeats the registration of the same incarnation.
    ///
    /// A new incarnation of a known broker ends the old one: it leads nothing any more, and is in
    /// sync only where nobody else is, as far as is known. If that one did not stop cleanly, it is no eligible leader either (KIP-966): the last
    /// records may not have reached its disk. Its epoch is the offset at which the records begin.
    package func registerBroker(
        _ request: BrokerRegistrationRequest, _ context: DecisionContext
    ) -> Decision<BrokerRegistrationResponse> {
        var response = BrokerRegistrationResponse()
        do throws(Refusal) {
            try check(request)
            try checkFeatures(of: request, context)
            try checkSuccession(of: request, context)
            try checkOrder(of: request)
        } catch {
            return Decision(.error(error.code))
        }
        let id = BrokerID(request.brokerId)
        var record = RegisterBrokerRecord()
        record.brokerId = request.brokerId
        record.incarnationId = request.incarnationId
        record.brokerEpoch = context.nextOffset.rawValue
        record.rack = request.rack
        record.endPoints = request.listeners.map { .init($0.endpoint) }
        record.features = request.features.map { .init($0.range) }
        if image.metadataVersion.recordsDirectories { record.logDirs = request.logDirs }
        var records: [MetadataRecord] = []
        if let existing = image.broker(id), existing.incarnationID == request.incarnationId {
            record.brokerEpoch = existing.epoch.rawValue
            record.fenced = existing.isFenced
            record.inControlledShutdown = existing.isInControlledShutdown
        } else {
            record.fenced = true
            response.predecessor = image.broker(id)?.incarnationID
            let isClean = image.broker(id)?.epoch.rawValue == request.previousBrokerEpoch
            records =
                if !isClean {
                    restartRecords(after: request)
                } else if settings.isAlone, let renewals = renewals(of: id, in: record.logDirs) {
                    renewals
                } else { leadershipRecords(return: id, context) }
        }
        records += recordsAdmitting(request.features.map(\.range))
        records.append(.registerBroker(record))
        response.brokerEpoch = record.brokerEpoch
        // The registration comes last: should only some of the records be committed, the broker
        // registers again and the rest follows.
        return Decision(response, records: records, isAtomic: false)
    }

    /// A new leader epoch for each partition of a broker that is alone; nil unless it leads all of them by itself, in
    /// directories that it still has.
    ///
    /// Nobody can see that it leads while it is fenced. Taking each partition away and giving it back would be half of a start.
    private func renewals(of broker: BrokerID, in directories: [UUID128]) -> [MetadataRecord]? {
        guard image.broker(broker)?.directories == directories else { return nil }
        var records: [MetadataRecord] = []
        for topic in image.topics.values {
            for partition in topic.partitions {
                guard partition.leader == broker, partition.replicas.count == 1 else { return nil }
                var record = PartitionChangeRecord()
                (record.topicId, record.partitionId) = (topic.id, partition.index.rawValue)
                record.leader = broker.rawValue
                records.append(.partitionChange(record))
            }
        }
        return records
    }

    /// Lets a registered broker lead: partitions that had no leader and are in sync on it get one.
    package func unfenceBroker(
        _ id: BrokerID, epoch: BrokerEpoch
    ) throws(Refusal) -> Decision<Void> {
        let broker = try current(id, epoch)
        if !broker.isFenced { return Decision(()) }
        var record = BrokerRegistrationChangeRecord()
        record.brokerId = id.rawValue
        record.brokerEpoch = epoch.rawValue
        record.fenced = BrokerRegistrationChangeRecord.unfence
        return Decision(
            (), records: [.brokerRegistrationChange(record)] + leadershipRecords(with: id),
            isAtomic: false)
    }

    /// The record that says that a live broker is in controlled shutdown. It goes before the broker leaves any in-sync set,
    /// because Kafka's leaders keep waiting for a former member unless it is marked or fenced.
    func stopMark(of id: BrokerID) -> [MetadataRecord] {
        guard let broker = image.broker(id), broker.isActive else { return [] }
        var record = BrokerRegistrationChangeRecord()
        record.brokerId = id.rawValue
        record.brokerEpoch = broker.epoch.rawValue
        record.inControlledShutdown = 1
        return [.brokerRegistrationChange(record)]
    }

    /// Takes leadership from a broker that stops or is lost.
    package func fenceBroker(
        _ id: BrokerID, epoch: BrokerEpoch
    ) throws(Refusal) -> Decision<Void> {
        let broker = try current(id, epoch)
        if broker.isFenced { return Decision(()) }
        var record = BrokerRegistrationChangeRecord()
        record.brokerId = id.rawValue
        record.brokerEpoch = epoch.rawValue
        record.fenced = BrokerRegistrationChangeRecord.fence
        return Decision(
            (),
            records: leadershipRecords(.going(id), without: id)
                + [.brokerRegistrationChange(record)],
            isAtomic: false)
    }

    /// Forgets a broker that does not come back. It leaves all in-sync sets but those in which it is
    /// alone, for only it has the records there.
    ///
    /// - Parameter forwarding: a target that is no longer registered is a success. A process that has
    ///   registered with its id since then stays.
    package func unregisterBroker(
        _ request: UnregisterBrokerRequest, forwarding: Forwarding? = nil
    ) -> Decision<UnregisterBrokerResponse> {
        var response = UnregisterBrokerResponse()
        response.errorMessage = nil
        let id = BrokerID(request.brokerId)
        if let target = forwarding?.targets["\(id)"], target != image.broker(id)?.incarnationID {
            return Decision(response)
        }
        guard let broker = image.broker(id) else {
            response.errorCode = ErrorCode.brokerIdNotRegistered.rawValue
            response.errorMessage = "Broker \(id) is not registered."
            return Decision(response)
        }
        var record = UnregisterBrokerRecord()
        record.brokerId = request.brokerId
        record.brokerEpoch = broker.epoch.rawValue
        return Decision(
            response,
            records: leadershipRecords(.going(id), without: id) + [.unregisterBroker(record)],
            isAtomic: false)
    }

    package func current(_ id: BrokerID, _ epoch: BrokerEpoch) throws(Refusal) -> BrokerImage {
        guard let broker = image.broker(id) else {
            throw Refusal(.brokerIdNotRegistered, "Broker \(id) is not registered.")
        }
        guard broker.epoch == epoch else {
            throw Refusal(
                .staleBrokerEpoch,
                "Broker \(id) has epoch \(broker.epoch); epoch \(epoch) is stale.")
        }
        return broker
    }

    private func check(_ request: BrokerRegistrationRequest) throws(Refusal) {
        guard request.clusterId.exact == image.clusterID.exact else {
            throw Refusal(
                .inconsistentClusterId,
                "The broker belongs to cluster '\(request.clusterId)', but this is cluster '\(image.clusterID)'."
            )
        }
        guard request.brokerId >= 0, !request.isMigratingZkBroker else {
            throw Refusal(.invalidRegistration, "Invalid broker registration.")
        }
        let texts =
            [request.rack ?? ""] + request.listeners.flatMap { [$0.name, $0.host] }
            + request.features.map(\.name)
        guard texts.allSatisfy({ $0.utf8.count <= MetadataLogCodec.stringLimit }) else {
            throw Refusal(
                .invalidRegistration,
                "A rack, a listener or a host has more than \(MetadataLogCodec.stringLimit) bytes.")
        }
        // Nobody could reach it, and it would be given partitions.
        guard !request.listeners.isEmpty else {
            throw Refusal(.invalidRegistration, "The broker has no listener.")
        }
        if image.metadataVersion.recordsDirectories { try checkDirectories(of: request) }
    }

    /// Refuses a second process under the id of a broker that lives. One that has a log directory of
    /// that broker is its successor: a living process holds the directory's lock. So is whoever comes after
    /// a broker was fenced: it has stopped, or was silent.
    private func checkSuccession(
        of request: BrokerRegistrationRequest, _ context: DecisionContext
    ) throws(Refusal) {
        let id = BrokerID(request.brokerId)
        guard let existing = image.broker(id), existing.incarnationID != request.incarnationId,
            !existing.isFenced, context.isLiving(id),
            !existing.directories.contains(where: request.logDirs.contains)
        else { return }
        throw Refusal(
            .duplicateBrokerRegistration, "Another running process is registered as broker \(id).")
    }

    /// Refuses a registration that was sent before its sender knew of the current one. It may come
    /// late from a dead process, and would stop that one's successor. A live sender tries again.
    private func checkOrder(of request: BrokerRegistrationRequest) throws(Refusal) {
        guard let seen = request.seenEpoch, let existing = image.broker(BrokerID(request.brokerId)),
            existing.incarnationID != request.incarnationId, existing.epoch > seen
        else { return }
        throw Refusal(.staleBrokerEpoch, "Broker \(existing.id) has registered since.")
    }

    private func checkDirectories(of request: BrokerRegistrationRequest) throws(Refusal) {
        guard !request.logDirs.isEmpty, !request.logDirs.contains(where: DirectoryID.isReserved),
            repeated(in: request.logDirs).isEmpty
        else {
            throw Refusal(
                .invalidRegistration,
                "Log directory ids must be present, unique and not reserved.")
        }
        let directories = Set(request.logDirs)
        for broker in image.brokers.values where broker.id.rawValue != request.brokerId {
            if let shared = broker.directories.first(where: directories.contains) {
                throw Refusal(
                    .invalidRegistration,
                    "Log directory \(shared) belongs to broker \(broker.id).")
            }
        }
    }
}

// MARK: Leaders

extension ControllerMachine {
    /// The changes that leave `broker` without leadership.
    private func leadershipRecords(
        _ passing: PassingBroker, without broker: BrokerID
    ) -> [MetadataRecord] {
        partitionChanges(passing) { loss(of: broker, by: $0) }
    }

    /// The changes with which `broker` begins another life, with all its records.
    ///
    /// It stays in sync where nobody else who is was heard of yet: they may all have ended without a word, and
    /// come back with fewer records.
    private func leadershipRecords(
        return broker: BrokerID, _ context: DecisionContext
    ) -> [MetadataRecord] {
        partitionChanges(.going(broker)) { partition in
            let others = partition.isr.filter { $0 != broker }
            guard partition.isr.contains(broker), !others.isEmpty,
                !others.contains(where: context.isHeard)
            else { return loss(of: broker, by: partition) }
            return PartitionChange(partition)
        }
    }

    /// The changes that give partitions without a leader to `broker`, where it has all records, as far as is known,
    /// and the partition's log directory.
    private func leadershipRecords(with broker: BrokerID) -> [MetadataRecord] {
        partitionChanges(.coming(broker)) { partition in
            guard partition.leader == .none else { return nil }
            let candidates =
                partition.isr + partition.eligibleLeaderReplicas
                + partition.lastKnownEligibleLeaderReplicas
            return candidates.contains(broker) ? PartitionChange(partition) : nil
        }
    }

    /// Records for those of all partitions that `decide` changes.
    func partitionChanges(
        _ passing: PassingBroker? = nil, _ decide: (PartitionImage) -> PartitionChange?
    ) -> [MetadataRecord] {
        let image = self.image
        return image.topics.values.flatMap { topic in
            topic.partitions.compactMap { partition in
                guard var change = decide(partition) else { return nil }
                return change.record(of: topic.id, in: image, passing)
            }
        }
    }

    /// What becomes of a partition whose replica on `broker` cannot be used any more; nil where that changes nothing.
    /// To be recorded while the broker is `going`, `lost` or `restarted`.
    func loss(of broker: BrokerID, by partition: PartitionImage) -> PartitionChange? {
        guard partition.isr.contains(broker) || partition.eligibleLeaderReplicas.contains(broker)
        else { return nil }
        var change = PartitionChange(partition)
        change.after.isr.removeAll { $0 == broker }
        return change
    }
}
