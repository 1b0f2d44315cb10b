internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

// What a response, or the lack of one, means for each batch.

extension ProducerMachine {
    private typealias PartitionResponse = ProduceResponse.PartitionProduceResponse

    /// A response names a topic either by id or by name, depending on its version.
    private struct ResponseKey: Hashable {
        let id: TopicID
        let name: ExactString
        let index: Int32
    }

    mutating func receive(_ reply: ProduceReply, to call: Int, now: MonotonicTime) {
        guard let sent = calls.removeValue(forKey: call) else { return }
        callsByBroker[sent[0].broker, default: 1] -= 1
        // nil for a partition that is named twice.
        var responses: [ResponseKey: PartitionResponse?] = [:]
        if case .response(let response) = reply {
            for one in sent { answeredBytes = max(answeredBytes, one.batch.sizeInBytes) }
            for topic in response.responses {
                for part in topic.partitionResponses {
                    let name = topic.topicId == .zero ? topic.name : ""
                    let key = ResponseKey(id: topic.topicId, name: name.exact, index: part.index)
                    responses.updateValue(responses[key] == nil ? part : nil, forKey: key)
                }
            }
        }
        for one in sent {
            one.partition.inFlight -= 1
            // Otherwise it has timed out meanwhile.
            guard one.batch.isInFlight else { continue }
            one.batch.state = .waiting
            switch reply {
            case .posted:
                acknowledge(one, BatchPosition(), now: now)
            case .notSent(let error):
                retryOrFail(one, error, countsAsRetry: false, now: now)
            case .unanswered(let error):
                one.batch.mayBeWritten = true
                if case .connectionLost = error, one.batch.sizeInBytes > trustedBytes {
                    one.batch.hangUps += 1
                }
                if one.batch.hangUps < Self.hangUpLimit {
                    retryOrFail(one, error, now: now)
                } else {
                    giveUp(tooLarge: one)
                }
            case .response:
                let (name, index) = (one.partition.id.topic, one.partition.id.partition.rawValue)
                let found =
                    responses[ResponseKey(id: one.topicID, name: "", index: index)]
                    ?? responses[ResponseKey(id: .zero, name: name.exact, index: index)]
                receive(found ?? nil, for: one, now: now)
            }
            completeSettled(in: one.partition)
        }
    }

    private mutating func receive(
        _ response: PartitionResponse?, for sent: SentBatch, now: MonotonicTime
    ) {
        let (batch, partition) = (sent.batch, sent.partition)
        guard let response else {
            batch.mayBeWritten = true
            let error = ClientError.refused(
                .networkException, "partition \(partition.id)",
                reason: "missing from the response, or in it twice")
            return retryOrFail(sent, error, now: now)
        }
        guard
            let error = ClientError(
                response.errorCode, "partition \(partition.id)", reason: response.errorMessage)
        else {
            let isOffset = (0...Int64.max - Int64(Int32.max)).contains(response.baseOffset)
            let position = BatchPosition(
                firstOffset: isOffset ? response.baseOffset : nil,
                appendTime: response.logAppendTimeMs < 0 ? nil : response.logAppendTimeMs)
            return acknowledge(sent, position, now: now)
        }
        let code = ErrorCode(rawValue: response.errorCode)
        if code?.precedesAppend != true { batch.mayBeWritten = true }
        switch error.reaction(to: .produce) {
        case .acknowledge:
            // It was written so long ago that the broker no longer knows where.
            acknowledge(sent, BatchPosition(), now: now)
        case .split where batch.count > 1:
            split(sent, error)
        case .newEpoch where !sent.wasOldest:
            // An earlier batch has failed. This one is judged when it is the oldest.
            partition.acknowledgedAt = nil
        case .newEpoch
        where code == .unknownProducerId && !batch.mayBeWritten && transaction == nil
            && batch.author?.baseSequence ?? 0 > 0:
            // Retention has removed this producer's records, and with them its sequence.
            (batch.followsFailure, partition.needsNewEpoch) = (true, true)
            partition.acknowledgedAt = nil
        default:
            retryOrFail(sent, error, now: now)
            follow(response.currentLeader, for: sent, now: now)
        }
    }

    /// Retries at once if the response names a newer leader (KIP-951).
    private func follow(
        _ hint: ProduceResponse.LeaderIdAndEpoch, for sent: SentBatch, now: MonotonicTime
    ) {
        let partition = sent.partition
        guard hint.leaderId >= 0, LeaderEpoch(hint.leaderEpoch) > partition.leaderEpoch,
            sent.topicID == partition.topic.id
        else { return }
        partition.leader = BrokerID(hint.leaderId)
        partition.leaderEpoch = LeaderEpoch(hint.leaderEpoch)
        // Brokers that keep naming each other must not cause a busy loop.
        if partition.pauses.failures <= PartitionQueue.windowLimit { partition.retryAt = now }
    }

    private func acknowledge(_ sent: SentBatch, _ position: BatchPosition, now: MonotonicTime) {
        sent.batch.state = .settled(.success(position))
        sent.partition.acknowledgedAt = sent.topicID == sent.partition.topic.id ? now : nil
        sent.partition.pauses = RetryPauses()
        sent.partition.lastError = nil
        sent.partition.topic.lookups = RetryPauses()
    }

    private mutating func retryOrFail(
        _ sent: SentBatch, _ error: ClientError, countsAsRetry: Bool = true, now: MonotonicTime
    ) {
        let (batch, partition) = (sent.batch, sent.partition)
        var isRetriable = error.reaction(to: .produce).retries
        if case .unreachable(_, _, _, wasReached: false) = error {
            // The address that it advertises is probably wrong.
            isRetriable = now.milliseconds(since: batch.created) < limits.unreachedMilliseconds
        }
        partition.acknowledgedAt = nil
        // The end of the previous transaction is still being written, which takes a moment.
        let isBrief =
            error.isRefusal(.concurrentTransactions) && !partition.pauses.hasLasted(1000, at: now)
        if !isBrief { partition.topic.needsLookup = partition.topic.needsLookup || isRetriable }
        guard isRetriable, !countsAsRetry || batch.retries < limits.retries else {
            return fail(batch, in: partition, with: .delivery(error, isDefinite: true))
        }
        if countsAsRetry {
            batch.retries += 1
            statistics.recordsRetried += batch.count
        }
        partition.lastError = error
        // The batches of one window fail together, which counts once.
        guard partition.retryAt <= now else { return }
        let pause = partition.pauses.failed(at: now, limits.retryMilliseconds, because: error)
        partition.retryAt = now.adding(milliseconds: isBrief ? 20 : pause)
    }

    private mutating func split(_ sent: SentBatch, _ error: ClientError) {
        let (batch, partition) = (sent.batch, sent.partition)
        guard let index = partition.window.firstIndex(where: { $0 === batch }),
            let halves = try? batch.split()
        else { return fail(batch, in: partition, with: .delivery(error, isDefinite: true)) }
        partition.window.replaceSubrange(index...index, with: halves)
        partition.acknowledgedAt = nil
        bufferedBytes += halves.reduce(0) { $0 + $1.reservedBytes } - batch.reservedBytes
        statistics.batchesSplit += 1
    }

    // MARK: Batches that are too large for a request

    /// A broker does not respond to a request above `socket.request.max.bytes`: it hangs up. After so
    /// many lost connections, the size of a batch above `trustedBytes` is taken to be the reason.
    private static let hangUpLimit = 3

    /// The size up to which a broker is expected to read a batch.
    var trustedBytes: Int { max(limits.requestBytes, answeredBytes) }

    /// Whether a request to the broker may end the connection. Nothing is sent after it, because
    /// those batches would share its fate.
    func hasDoubtfulCall(to broker: BrokerID) -> Bool {
        calls.values.contains { $0[0].broker == broker && $0[0].batch.sizeInBytes > trustedBytes }
    }

    private mutating func giveUp(tooLarge sent: SentBatch) {
        let error = ClientError.refused(
            .messageTooLarge, "partition \(sent.partition.id)",
            reason: "broker \(sent.broker) closed the connection each time that it was sent "
                + "\(sent.batch.sizeInBytes) bytes; is that above its socket.request.max.bytes?")
        if sent.batch.count > 1 { return split(sent, error) }
        fail(sent.batch, in: sent.partition, with: .delivery(error, isDefinite: true))
    }

    // MARK: Stalls

    /// - Parameter includesIdle: also partitions whose records have all failed meanwhile.
    func stalls(includesIdle: Bool) -> [Stall] {
        let partitions = includesIdle ? topicList.flatMap(\.partitions) : active
        return partitions.compactMap(\.pauses.stall) + [identityPauses.stall].compactMap { $0 }
    }

    // MARK: Failing

    mutating func expireBatches(of partition: PartitionQueue, now: MonotonicTime) {
        while let batch = partition.oldest,
            batch.created.adding(milliseconds: limits.deliveryMilliseconds) <= now
        {
            let address = "the leader of partition \(partition.id)"
            let silence: ClientError =
                batch.isInFlight
                ? .timedOut(
                    request: "Produce", address: address, milliseconds: limits.deliveryMilliseconds)
                : .noTimeLeft(request: "Produce", address: address)
            if partition.window.isEmpty { partition.advanceWindow() }
            fail(
                batch, in: partition,
                with: .delivery(partition.lastError ?? silence, isDefinite: true))
            completeSettled(in: partition)
        }
    }

    mutating func failAll(
        in partition: PartitionQueue, includingInFlight: Bool, with error: KafkaError
    ) {
        for batch in partition.window
        where batch.isWaiting || (includingInFlight && batch.isInFlight) {
            fail(batch, in: partition, with: error)
        }
        while let batch = partition.advanceWindow() { fail(batch, in: partition, with: error) }
        completeSettled(in: partition)
    }

    /// Settles a batch of the window. The error is made indefinite if the batch may be in the log.
    private mutating func fail(
        _ batch: ProducerBatch, in partition: PartitionQueue, with error: KafkaError
    ) {
        let isDefinite = !batch.mayBeWritten && !batch.isInFlight
        let error = isDefinite ? error : error.withUnknownOutcome
        batch.state = .settled(.failure(error))
        doom(error)
        guard batch.author != nil else { return }
        partition.needsNewEpoch = true
        partition.acknowledgedAt = nil
        for later in partition.window.drop(while: { $0 !== batch }) where later.author != nil {
            later.followsFailure = true
            later.followsGap = later.followsGap || isDefinite
        }
    }

    // MARK: Completing

    /// Reports the results that no incomplete batch precedes.
    private mutating func completeSettled(in partition: PartitionQueue) {
        var count = 0
        for batch in partition.window {
            guard case .settled(let result) = batch.state else { break }
            count += 1
            bufferedBytes -= batch.reservedBytes
            bufferedRecords -= batch.count
            var failure: KafkaError?
            if case .failure(let error) = result, batch.isWatchedByFlush {
                failure = error
                let serial = max(unreported?.serial ?? 0, batch.serial)
                unreported = (unreported?.error ?? error, serial)
            }
            for index in flushes.indices where batch.serial <= flushes[index].serial {
                flushes[index].remainingRecords -= batch.count
                flushes[index].failure = flushes[index].failure ?? failure
            }
            effects.append(.complete(batch, result))
        }
        partition.window.removeFirst(count)
    }
}
