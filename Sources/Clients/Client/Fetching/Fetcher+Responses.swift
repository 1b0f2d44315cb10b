internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

extension Fetcher {
    mutating func received(
        _ outcome: BrokerCall.Outcome, from broker: BrokerID, now: MonotonicTime,
        into effects: inout [ConsumerEffect]
    ) {
        guard var flight = links[broker]?.flight.take() else { return }
        var failure: ClientError?
        switch outcome {
        case .success(let response as FetchResponse):
            return fetched(response, flight, from: broker, now: now, into: &effects)
        case .success(let response as ListOffsetsResponse) where flight.kind == .gaps:
            noteGaps(in: response)
        case .success(let response as ListOffsetsResponse):
            lookedUp(response, &flight, now: now, into: &effects)
        case .success(let response as OffsetForLeaderEpochResponse):
            validated(response, &flight, now: now, into: &effects)
        case .success: break
        case .failure(.unsupported) where flight.kind == .validation:
            for place in claimAll(flight) {
                readers[place].validatedEpoch = readers[place].leaderEpoch
            }
            return
        case .failure(let error):
            if flight.kind == .fetch { links[broker]?.session.restart() }
            failure = error
        }
        for place in claimAll(flight) {
            failed(place, failure ?? omission(of: place), from: nil, now: now)
        }
    }

    private func omission(of place: Int) -> ClientError {
        .omitted("partition \(readers[place].partition)")
    }

    /// The reader that a part of a response is for. nil if it was not asked for, was already
    /// answered, or has moved on since.
    private func claim(_ partition: TopicPartition, _ flight: inout Flight) -> Int? {
        guard let asked = flight.asked.removeValue(forKey: partition),
            let place = places[partition],
            readers[place].version == asked.version,
            readers[place].fetchPosition.offset == asked.offset
        else { return nil }
        if case .failed = readers[place].state { return nil }
        return place
    }

    private func claimAll(_ flight: Flight) -> [Int] {
        var flight = flight
        return Array(flight.asked.keys).compactMap { claim($0, &flight) }.sorted()
    }

    // MARK: ListOffsets

    private mutating func lookedUp(
        _ response: ListOffsetsResponse, _ flight: inout Flight, now: MonotonicTime,
        into effects: inout [ConsumerEffect]
    ) {
        for topic in response.topics {
            for part in topic.partitions {
                let partition = TopicPartition(topic.name, part.partitionIndex)
                guard let place = claim(partition, &flight) else { continue }
                if let error = ClientError(part.errorCode, "partition \(partition)") {
                    failed(place, error, from: .listOffsets, now: now)
                    continue
                }
                // Version 0 gives a list.
                let offset = Offset(part.oldStyleOffsets.first ?? part.offset)
                let found = LogPosition(offset: offset, epoch: LeaderEpoch(part.leaderEpoch))
                guard let found = offset < .zero ? readers[place].endBeforeLookup : found else {
                    let error = ClientError.refused(.offsetNotAvailable, "partition \(partition)")
                    failed(place, error, from: .listOffsets, now: now)
                    continue
                }
                resolve(place, to: found, into: &effects)
            }
        }
    }

    private mutating func resolve(
        _ place: Int, to found: LogPosition, into effects: inout [ConsumerEffect]
    ) {
        let partition = readers[place].partition
        defer { if readers[place].isFinished || settings.reportsProgress { finishes += 1 } }
        guard readers[place].end != nil else {
            (readers[place].end, ends[partition]) = (found.offset, found.offset)
            return
        }
        guard case .lookingUp(let kind) = readers[place].state else { return }
        if case .time = kind, readers[place].endBeforeLookup == nil {
            readers[place].endBeforeLookup = found
            return
        }
        if let (kind, offset) = readers[place].lost, kind == .truncated {
            readers[place].lost = nil
            // The offset is either below the log's start or in range by now. Another fetch tells which.
            if offset <= found.offset {
                return readers[place].begin(at: LogPosition(offset: offset))
            }
            return truncate(place, from: offset, to: found, into: &effects)
        }
        readers[place].begin(at: found)
        readers[place].validatedEpoch = readers[place].leaderEpoch
        readers[place].isInRange = true
        if let (kind, offset) = readers[place].lost.take() {
            let loss = DataLoss(
                kind: kind, partition: partition, offset: offset, resumeOffset: found.offset)
            effects.append(.dataLost(loss))
        }
    }

    // MARK: OffsetForLeaderEpoch

    private mutating func validated(
        _ response: OffsetForLeaderEpochResponse, _ flight: inout Flight, now: MonotonicTime,
        into effects: inout [ConsumerEffect]
    ) {
        for topic in response.topics {
            for part in topic.partitions {
                let partition = TopicPartition(topic.topic, part.partition)
                guard let place = claim(partition, &flight) else { continue }
                let end = Offset(part.endOffset)
                if let error = ClientError(part.errorCode, "partition \(partition)") {
                    failed(place, error, from: .offsetForLeaderEpoch, now: now)
                } else if end < .zero || part.leaderEpoch < 0
                    || end >= readers[place].fetchPosition.offset
                {
                    // A leader that does not know the epoch reports no loss.
                    readers[place].validatedEpoch = readers[place].leaderEpoch
                } else if let position = readers[place].position, position.offset > end {
                    let resumed = LogPosition(offset: end, epoch: LeaderEpoch(part.leaderEpoch))
                    truncate(place, from: position.offset, to: resumed, into: &effects)
                } else {
                    // The program has not seen the records that are gone.
                    let serial = nextSerial()
                    readers[place].dropBuffer(serial: serial)
                }
            }
        }
    }

    /// Goes back to where the log was truncated, and reports the loss.
    private mutating func truncate(
        _ place: Int, from offset: Offset, to end: LogPosition, into effects: inout [ConsumerEffect]
    ) {
        restart(place, .fetching)
        readers[place].begin(at: end)
        readers[place].validatedEpoch = readers[place].leaderEpoch
        if readers[place].done?.offset ?? .none > end.offset { readers[place].done = end }
        // The same offset has to be committed again, because it has another leader epoch by then.
        if readers[place].committed ?? .zero > end.offset { readers[place].committed = Offset.none }
        let loss = DataLoss(
            kind: .truncated, partition: readers[place].partition, offset: offset,
            resumeOffset: end.offset)
        effects.append(.dataLost(loss))
    }

    // MARK: Fetch

    private mutating func fetched(
        _ response: FetchResponse, _ flight: Flight, from broker: BrokerID, now: MonotonicTime,
        into effects: inout [ConsumerEffect]
    ) {
        var flight = flight
        let wasIncremental = links[broker]?.session.isIncremental == true
        links[broker]?.session.received(response)
        links[broker]?.quietUntil = flight.sentAt.adding(
            milliseconds: max(min(settings.fetchMaxWait.milliseconds, 20), 1))
        if let error = ClientError(response.errorCode, "fetch from broker \(broker)") {
            if wasIncremental, error.reaction(to: .fetch) == .newSession { return }
            for place in claimAll(flight) { failed(place, error, from: .fetch, now: now) }
            return
        }
        suspectIfIdle(broker, now: now)
        var names: [TopicID: String] = [:]
        for reader in readers { names[reader.topicID] = reader.partition.topic }
        for topic in response.responses {
            guard let name = topic.topic.isEmpty ? names[topic.topicId] : topic.topic else {
                continue
            }
            for part in topic.partitions {
                guard let place = claim(TopicPartition(name, part.partitionIndex), &flight) else {
                    continue
                }
                if part.errorCode != 0 {
                    refused(place, part, by: broker, now: now, into: &effects)
                } else if store(part, in: place, from: broker, now: now) {
                    links[broker]?.quietUntil = nil
                    links[broker]?.idleSince = nil
                }
            }
        }
        for place in claimAll(flight) {
            if response.throttleTimeMs > 0, response.responses.isEmpty {
                // A quota is not an outage, so `outageTimeout` does not apply.
                let error = ClientError.refused(
                    .throttlingQuotaExceeded, "fetch from broker \(broker)")
                readers[place].backoff.failed(at: now, settings.retryDelays, because: error)
            } else if response.sessionId == 0 {
                failed(place, omission(of: place), from: .fetch, now: now)
            } else {
                // Within a session, a broker leaves out the partitions that have nothing new.
                accepted(place)
            }
        }
    }

    /// A leader that is cut off from its cluster does not know that it was replaced, and responds as if
    /// nothing were written. Only the metadata of another broker shows the difference.
    private mutating func suspectIfIdle(_ broker: BrokerID, now: MonotonicTime) {
        if let since = links[broker]?.idleSince {
            if now.milliseconds(since: since) < Self.idleMilliseconds { return }
            needsMetadata = true
        }
        links[broker]?.idleSince = now
    }

    private static let idleMilliseconds: Int64 = 15_000

    private mutating func accepted(_ place: Int) {
        readers[place].backoff = RetryPauses()
        readers[place].signs.isUnknownToLeader = false
        if readers[place].isInRange { return }
        readers[place].isInRange = true
        readers[place].doubted = nil
        if settings.passesTruncations, readers[place].fetchPosition.epoch < .zero,
            !readers[place].hasBuffer
        {
            // No record before the position has a later epoch, so this one shows a later truncation.
            readers[place].fetchPosition.epoch = readers[place].leaderEpoch
            readers[place].position = readers[place].fetchPosition
        }
        if readers[place].isFinished { finishes += 1 }
    }

    /// Returns true if there were records.
    private mutating func store(
        _ part: FetchResponse.PartitionData, in place: Int, from broker: BrokerID,
        now: MonotonicTime
    ) -> Bool {
        if readers[place].topicID == .zero, broker == readers[place].leader {
            noteHighWatermark(Offset(part.highWatermark), of: place)
            if readers[place].signs.isDeleted { return false }
        }
        let isStable = settings.readsCommitted && part.lastStableOffset >= 0
        let logEnd = Offset(isStable ? part.lastStableOffset : part.highWatermark)
        if logEnd >= .zero { readers[place].logEnd = logEnd }
        if part.preferredReadReplica >= 0, part.preferredReadReplica != broker.rawValue {
            let until = now.adding(milliseconds: settings.metadataInterval.milliseconds)
            readers[place].replica = (BrokerID(part.preferredReadReplica), until)
            return false
        }
        accepted(place)
        guard case .bytes(let bytes)? = part.records, !bytes.isEmpty, !readers[place].isFinished
        else { return false }
        let aborted = settings.readsCommitted ? part.abortedTransactions ?? [] : []
        do {
            var records = try FetchedRecords(
                readers[place].partition, from: readers[place].fetchPosition, bytes,
                aborted: AbortedTransactions(
                    aborted.map { (ProducerID($0.producerId), Offset($0.firstOffset)) }))
            (records.topicID, records.lease) = (readers[place].topicID, readers[place].lease)
            records.verifiesChecksums = settings.verifiesChecksums
            records.decompressionLimit = settings.maxDecompressedBytes
            readers[place].fetchPosition = records.end
            readers[place].bufferedBytes += records.size
            readers[place].queued.append(records)
            return true
        } catch {
            readers[place].state = .failed(.damaged(error))
            return false
        }
    }

    private mutating func refused(
        _ place: Int, _ part: FetchResponse.PartitionData, by broker: BrokerID, now: MonotonicTime,
        into effects: inout [ConsumerEffect]
    ) {
        let partition = readers[place].partition
        let hint = part.currentLeader
        guard let error = ClientError(part.errorCode, "partition \(partition)") else { return }
        if error.reaction(to: .fetch) == .resetOffset {
            outOfRange(place, isFromLeader: broker == readers[place].leader, now: now)
        } else if hint.leaderId >= 0, LeaderEpoch(hint.leaderEpoch) > readers[place].leaderEpoch {
            // The response names the new leader, so metadata is not needed (KIP-951).
            setLeader(BrokerID(hint.leaderId), epoch: LeaderEpoch(hint.leaderEpoch), of: place)
        } else {
            failed(place, error, from: .fetch, now: now)
        }
    }

    private mutating func outOfRange(_ place: Int, isFromLeader: Bool, now: MonotonicTime) {
        let (partition, offset) = (readers[place].partition, readers[place].fetchPosition.offset)
        if !isFromLeader {
            // A follower may only be behind.
            readers[place].replica = nil
            readers[place].backoff.failed(at: now, settings.retryDelays)
        } else if readers[place].isAheadOfLeader, !readers[place].backoff.hasLasted(60_000, at: now)
        {
            // This leader has been replaced and does not know it. The limit is for an offset that
            // comes from another log.
            let error = ClientError.refused(.fencedLeaderEpoch, "partition \(partition)")
            failed(place, error, from: .fetch, now: now)
        } else if readers[place].hasBuffer {
            readers[place].state = .draining
        } else if settings.resetsOutOfRange, let start = settings.start?.kind, !start.isOffset {
            restart(place, .lookingUp(start))
            readers[place].lost = (.outOfRange, offset)
            readers[place].backoff.failed(at: now, settings.retryDelays)
        } else if settings.passesTruncations, readers[place].doubted != offset,
            readers[place].isInRange || readers[place].committed == offset
        {
            restart(place, .lookingUp(.latest))
            readers[place].lost = (.truncated, offset)
            readers[place].doubted = offset
        } else {
            readers[place].state = .failed(.outOfRange(partition, offset))
        }
    }
}
