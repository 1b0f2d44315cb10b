internal import ApusPrimitives
internal import ApusWireProtocol

extension ShareMachine {
    mutating func handle(_ event: ConsumerEvent, now: MonotonicTime) {
        do throws(ClientError) {
            switch event {
            case .metadata(let result):
                try catalog.received(result, now: now, settings)
                try checkTopics()
                route()
            case .coordinator(let result): try group.found(result, now: now)
            case .response(.membership(let serial), let outcome):
                _ = try group.received(outcome, serial: serial, MemberContext(), now: now)
                adoptAssignment()
            case .response(.leave, let outcome): group.left(outcome, now: now)
            case .response(.partitions(let broker), let outcome):
                try received(outcome, from: broker, now: now)
            case .timer, .hookReturned, .response: break
            }
        } catch {
            fail(error)
        }
        if case .timer = event { return }
        if phase == .running, let event = stallReporter.event(for: stalls, now: now) {
            events.append(event)
        }
    }

    private var stalls: [Stall] {
        let bySession = sessions.sorted { $0.key < $1.key }.map(\.value.backoff)
        let byPartition = troubles.sorted { $0.key < $1.key }.map(\.value)
        return group.stalls + catalog.stalls(of: topics)
            + (bySession + byPartition + [lookups]).compactMap { $0?.stall }
    }

    // MARK: Partitions

    private func checkTopics() throws(ClientError) {
        for case let refusal? in topics.map(catalog.refusal) {
            if refusal.isPermanentForTopic { throw refusal }
            if case .missing = refusal, settings.failsOnMissingTopic { throw refusal }
        }
    }

    private mutating func adoptAssignment() {
        guard let assigned = (group.membership as? ShareMembership)?.assignment,
            assigned != assignment
        else { return }
        assignment = assigned
        let kept = Set(assigned)
        troubles = troubles.filter { kept.contains($0.key) }
        route()
        let count = assigned.count == 1 ? "1 partition" : "\(assigned.count) partitions"
        let message = "member \(group.membership.memberID) reads \(count)"
        events.append(KafkaEvent(kind: .rebalance, level: .info, message: message))
    }

    private mutating func route() {
        names = Dictionary(catalog.topics.values.map { ($0.id, $0.name) }) { $1 }
        routes = [:]
        var isComplete = true
        for partition in assignment {
            guard let leader = catalog.partition(name(of: partition))?.1.leader,
                names[partition.topicID] != nil
            else {
                isComplete = false
                continue
            }
            routes[leader, default: []].insert(partition)
            if sessions[leader] == nil, phase == .running {
                sessions[leader] = ShareSession(
                    group: group.id, memberID: group.membership.memberID)
            }
        }
        lookups = isComplete ? nil : lookups ?? RetryPauses()
    }

    // MARK: Sessions

    private mutating func received(
        _ outcome: BrokerCall.Outcome, from broker: BrokerID, now: MonotonicTime
    ) throws(ClientError) {
        guard let flight = sessions[broker]?.flight.take() else { return }
        let reply: LeaderReply
        do throws(ClientError) {
            reply = try LeaderReply(try outcome.get(), from: broker)
        } catch {
            return try lostSession(at: broker, flight, error, now: now)
        }
        if flight.isLast { return sessions[broker]?.restart() ?? () }
        sessions[broker]?.advanceEpoch()
        if reply.lockMilliseconds > 0 {
            sessions[broker]?.lockMilliseconds = Int64(reply.lockMilliseconds)
        }
        let lock = AcquisitionLock(
            broker: broker, since: now,
            expires: now.adding(milliseconds: sessions[broker]?.lockMilliseconds ?? 0))
        // These first: a record that the request released may be in the response again.
        settle(flight.acknowledgements, reply, lock)
        if flight.fetched.isEmpty { return }
        sessions[broker]?.fetchedAt = now
        sessions[broker]?.quietUntil = flight.sentAt.adding(milliseconds: 20)
        var failure: ClientError?
        for partition in flight.fetched.sorted() {
            let part = reply.fetched[partition]
            if let part,
                let error = ClientError(
                    part.errorCode, "partition \(name(of: partition))", reason: part.errorMessage)
            {
                if !tolerates(error, of: partition, at: broker, now: now) { failure = error }
                continue
            }
            troubles[partition] = nil
            guard let part, !part.acquiredRecords.isEmpty else { continue }
            if let error = acquire(part, of: partition, lock) { failure = error }
        }
        if phase != .running { stop() }
        if let failure { throw failure }
    }

    /// The leader releases a session's records when its connection ends. Acknowledging them in the
    /// next session would fail, together with the acknowledgements of that session's own records.
    private mutating func lostSession(
        at broker: BrokerID, _ flight: ShareSession.Flight, _ error: ClientError, now: MonotonicTime
    ) throws(ClientError) {
        report(flight.acknowledgements + (sessions[broker]?.pending ?? []), because: "\(error)")
        held.loseLocks(at: broker)
        sessions[broker]?.restart()
        if flight.isLast { return }
        if error.isUnreachable || error.meansOtherLeader { catalog.isStale = true }
        let settings = settings
        let api: APIKey = flight.fetched.isEmpty ? .shareAcknowledge : .shareFetch
        if sessions[broker]?.backoff.tolerates(error, from: api, at: now, settings) == false {
            throw error
        }
    }

    /// - Parameter lock: what a renewal has obtained.
    private mutating func settle(
        _ sent: [Acknowledgement], _ reply: LeaderReply, _ lock: AcquisitionLock
    ) {
        var retries: [Acknowledgement] = []
        for (partition, some) in sent.byPartition {
            let subject = "partition \(name(of: partition))"
            let result = reply.acknowledged[partition].map {
                ClientError($0.code, subject, reason: $0.message)
            }
            guard let error = result ?? .omitted(subject) else {
                if some[0].type == .renew { renewed(some, lock) }
                continue
            }
            if error.meansOtherLeader { loseLocks(of: partition, at: lock.broker, error) }
            if some[0].type == .renew {
                let message = "locks were not renewed: \(error)"
                events.append(
                    KafkaEvent(kind: .acknowledgementFailed, level: .warning, message: message))
            } else if error.reaction(to: .shareAcknowledge).retries, !error.meansOtherLeader {
                retries += some
            } else {
                report(some, because: "\(error)")
            }
        }
        sessions[lock.broker]?.pending += retries
        if retries.isEmpty {
            sessions[lock.broker]?.backoff = RetryPauses()
        } else {
            let delays = settings.retryDelays
            sessions[lock.broker]?.backoff.failed(at: lock.since, delays)
        }
    }

    /// Some of the records may have been finished while the renewal was in flight.
    private mutating func renewed(_ renewals: [Acknowledgement], _ lock: AcquisitionLock) {
        let keys = Set(
            renewals.map { Loan.Key(partition: $0.partition, offset: $0.offsets.lowerBound) })
        for key in keys { held.renew(key, at: lock.broker, until: lock.expires) }
        for (index, next) in (sessions[lock.broker]?.pending ?? []).enumerated()
        where keys.contains(Loan.Key(partition: next.partition, offset: next.offsets.lowerBound)) {
            sessions[lock.broker]?.pending[index].expires = lock.expires
        }
    }

    private mutating func loseLocks(
        of partition: SharedPartition, at broker: BrokerID, _ error: ClientError
    ) {
        let pending = sessions[broker]?.pending ?? []
        report(pending.filter { $0.partition == partition }, because: "\(error)")
        sessions[broker]?.pending.removeAll { $0.partition == partition }
        held.loseLocks(at: broker, of: partition)
        catalog.isStale = true
    }

    /// Pauses a partition whose fetch has failed. Returns false if the error ends the work.
    private mutating func tolerates(
        _ error: ClientError, of partition: SharedPartition, at broker: BrokerID, now: MonotonicTime
    ) -> Bool {
        if error.meansOtherLeader { loseLocks(of: partition, at: broker, error) }
        let settings = settings
        return troubles[partition, default: RetryPauses()]
            .tolerates(error, from: .shareFetch, at: now, settings)
    }

    /// Returns an error if it ends the work.
    private mutating func acquire(
        _ part: ShareFetchResponse.PartitionData, of partition: SharedPartition,
        _ lock: AcquisitionLock
    ) -> ClientError? {
        guard var session = sessions.removeValue(forKey: lock.broker) else { return nil }
        defer { sessions[lock.broker] = session }
        // An answer for an earlier delivery would overlap the one for this delivery.
        session.pending.removeAll { earlier in
            earlier.partition == partition
                && part.acquiredRecords.contains {
                    $0.firstOffset <= earlier.offsets.upperBound
                        && earlier.offsets.lowerBound <= $0.lastOffset
                }
        }
        let acquired = AcquiredRecords(
            part, of: name(of: partition), topicID: partition.topicID, settings)
        for record in acquired.records { held.add(record, lock) }
        session.pending += acquired.absent.map {
            Acknowledgement(
                partition: partition, offsets: $0.offsets, type: $0.type, expires: lock.expires)
        }
        session.scheduleRenewal(now: lock.since)
        guard let damage = acquired.damage else {
            session.quietUntil = nil
            return nil
        }
        // Fetching them again would use up their deliveries, and the group would give up on them.
        if damage.isLibraryFailure { return damage }
        let message = "\(damage); its records are released"
        events.append(KafkaEvent(kind: .recordsUnreadable, level: .error, message: message))
        return nil
    }
}

/// A response to ShareFetch or to ShareAcknowledge, by partition.
private struct LeaderReply {
    /// 0 if the response does not say.
    var lockMilliseconds: Int32 = 0
    var acknowledged: [SharedPartition: (code: Int16, message: String?)] = [:]
    var fetched: [SharedPartition: ShareFetchResponse.PartitionData] = [:]

    /// Throws an error of the whole request.
    init(_ response: any ResponseMessage, from broker: BrokerID) throws(ClientError) {
        var result: (code: Int16, message: String?) = (0, nil)
        if let response = response as? ShareFetchResponse {
            result = (response.errorCode, response.errorMessage)
            lockMilliseconds = response.acquisitionLockTimeoutMs
            for topic in response.responses {
                for part in topic.partitions {
                    let key = SharedPartition(topicID: topic.topicId, index: part.partitionIndex)
                    acknowledged[key] = (part.acknowledgeErrorCode, part.acknowledgeErrorMessage)
                    fetched[key] = part
                }
            }
        } else if let response = response as? ShareAcknowledgeResponse {
            result = (response.errorCode, response.errorMessage)
            lockMilliseconds = response.acquisitionLockTimeoutMs
            for topic in response.responses {
                for part in topic.partitions {
                    let key = SharedPartition(topicID: topic.topicId, index: part.partitionIndex)
                    acknowledged[key] = (part.errorCode, part.errorMessage)
                }
            }
        }
        let subject = "the share session at broker \(broker)"
        if let error = ClientError(result.code, subject, reason: result.message) { throw error }
    }
}

extension ClientError {
    /// Whether the broker no longer has the partition's locks.
    fileprivate var meansOtherLeader: Bool { reaction(to: .shareFetch) == .dropLocks }
}
