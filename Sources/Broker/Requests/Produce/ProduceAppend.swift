internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// One request's batches on their way into the logs, and what is to be said of them.
///
/// It may stop between two batches and go on in another thread.
struct ProduceAppend: Sendable {
    /// A batch that is not appended, or not acknowledged.
    struct Failure: Sendable {
        let place: ProduceProofs.Place
        let refusal: Refusal
    }

    let request: FlatProduceRequest
    let cluster: ClusterView
    /// Has a place for each batch that was appended or refused, in the order of the request.
    private(set) var response: FlatProduceResponse
    private(set) var failures: [Failure] = []
    /// What has to be on disk, or on other brokers, before the answer.
    private(set) var waits: [ParkedProduce.Wait] = []
    /// What its transaction may write to; nil without a transactional id.
    var proofs: ProduceProofs?
    /// The next batch, and where its topic begins in the frame.
    private var next: ProduceProofs.Place = (0, 0)
    private var topicPosition: Int
    /// Where the next batch begins in the frame; nil before its topic is begun.
    private var batchPosition: Int?
}

extension ProduceAppend {
    /// Sets all fields at once, which spares every request a copy of them.
    @inline(__always)
    init(
        _ request: FlatProduceRequest, correlationID: Int32, cluster: ClusterView,
        _ memo: inout ConnectionMemo
    ) {
        let response = FlatProduceResponse(to: request, correlationID: correlationID, &memo)
        let proofs =
            request.transactionalID == nil
            ? nil : ProduceProofs(request.decoded(), version: request.version, in: cluster)
        self.init(
            request: request, cluster: cluster, response: response, proofs: proofs,
            topicPosition: request.topics)
    }

    /// The last refusal, if there was one.
    var refused: Refusal? { failures.last?.refusal }

    /// Appends the batches that are left. Returns false where the next one is too much work for
    /// `budget`: it is then the first of those that are left.
    mutating func run(
        _ budget: inout ValidationBudget, in world: World, _ clocks: KnownClocks,
        _ memo: inout ConnectionMemo
    ) -> Bool {
        let now = world.clock.wall()
        while next.topic < request.topicCount {
            let topic = request.topic(at: topicPosition)
            let utf8 = request.name(of: topic)
            if batchPosition == nil {
                response.beginTopic(utf8, topic.id, partitions: topic.batchCount)
            }
            var position = batchPosition ?? topic.batches
            let name = memo.topicName.text(of: utf8)
            let replicas = cluster.replicas(forProducer: name, topic.id, version: request.version)
            while next.part < topic.batchCount {
                batchPosition = position
                guard budget.take(ValidationBudget.batchCost) else { return false }
                let (index, records) = request.batch(at: &position)
                var partition = replicas.indices.contains(Int(index)) ? replicas[Int(index)] : nil
                do throws(Refusal) {
                    if partition?.isLeading != true {
                        partition = nil
                        partition = try cluster.partition(
                            forProducer: name, topic.id, index, version: request.version)
                    }
                    guard let partition else { return false }
                    let validation = ProduceValidation(
                        topic: partition.validationSettings, version: request.version, now: now,
                        isOfTransaction: request.transactionalID != nil
                    ).stamping(by: clocks, in: world)
                    guard try append(records, to: partition, index, validation, &budget)
                    else { return false }
                } catch {
                    partition?.meter?.count(.failedProduces)
                    let replica = replicas.indices.contains(Int(index)) ? replicas[Int(index)] : nil
                    refuse(records, to: replica, index, error)
                    world.log(.debug, "produce to \(name)-\(index) refused: \(error.message)")
                }
                partition?.meter?.count(.produces)
                next.part += 1
            }
            request.endTopic(at: &position)
            response.endTopic()
            (next, topicPosition, batchPosition) = ((next.topic + 1, 0), position, nil)
        }
        return true
    }

    /// Returns false where it is too much work.
    private mutating func append(
        _ records: Bytes, to partition: Partition, _ index: Int32, _ validation: ProduceValidation,
        _ budget: inout ValidationBudget
    ) throws(Refusal) -> Bool {
        if records.isEmpty { throw Refusal(.invalidRecord, "no records for \(partition.id)") }
        guard let checked = try validation.check(records, &budget) else { return false }
        let batch = checked.bytes
        var terms = AppendTerms()
        terms.lacksQueueHeaders = checked.lacksQueueHeaders
        if let proofs, let header = RecordBatchHeader(transactional: batch) {
            terms.transaction = .within(try proofs.write(header, at: next))
        }
        do throws(Refusal) {
            let result = try partition.append(
                batch, acks: request.acks, now: validation.now, on: terms)
            accept(result, at: result.firstOffset, in: partition, index)
        } catch {
            guard error == Partition.holding else { throw error }
            hold(
                HeldWrite(batch, acks: request.acks, now: validation.now, on: terms), in: partition)
        }
        return true
    }

    /// Instead of `run`, for a request of one batch that has been validated.
    ///
    /// - Parameter append: gives the result of the append that the batch is a part of, and the batch's offset.
    @inline(__always) mutating func run(
        only batch: Bytes, to partition: Partition, now: Timestamp,
        by append: () throws(Refusal) -> (AppendResult, Offset)
    ) {
        let (topic, index) = (request.topic(at: topicPosition), partition.id.partition.rawValue)
        response.beginTopic(request.name(of: topic), topic.id, partitions: 1)
        do throws(Refusal) {
            let (result, offset) = try append()
            accept(result, at: offset, in: partition, index)
        } catch {
            if error == Partition.holding {
                hold(
                    HeldWrite(batch, acks: request.acks, now: now, on: AppendTerms()), in: partition
                )
            } else {
                partition.meter?.count(.failedProduces)
                refuse(batch, to: partition, index, error)
            }
        }
        partition.meter?.count(.produces)
        response.endTopic()
    }

    @inline(__always) private mutating func accept(
        _ result: AppendResult, at offset: Offset, in partition: Partition, _ index: Int32
    ) {
        response.add(
            partition: index, baseOffset: offset, logAppendTime: result.logAppendTime,
            logStartOffset: result.logStartOffset)
        if result.isFlushDue || result.awaitsReplicas {
            if waits.isEmpty { waits.reserveCapacity(min(request.batchCount, 64)) }
            waits.append(.init(place: next, partition: partition, kind: .acknowledgement(result)))
        }
    }

    @inline(never) private mutating func hold(_ write: HeldWrite, in partition: Partition) {
        response.add(
            partition: partition.id.partition.rawValue, baseOffset: .none, logAppendTime: .none,
            logStartOffset: .none)
        waits.append(.init(place: next, partition: partition, kind: .held(write)))
    }

    /// - Parameter replica: this broker's, whether it leads or not.
    @inline(never) private mutating func refuse(
        _ records: Bytes, to replica: Partition?, _ index: Int32, _ refusal: Refusal
    ) {
        response.add(
            partition: index, baseOffset: .none, logAppendTime: .none, logStartOffset: .none)
        var refusal = refusal
        if refusal.code != .outOfOrderSequenceNumber {
            replica?.noteRefusal(of: records, refusal)
        } else if let earlier = replica?.earlierRefusal(before: records) {
            refusal = earlier
        } else if let replica, request.acks != 0, cluster.image.brokers.count > 1,
            // The partition had this epoch, or a later one, when it refused.
            let epoch = cluster.image.partition(replica.id)?.leaderEpoch
        {
            waits.append(
                .init(place: next, partition: replica, kind: .confirmation(refusal, epoch)))
            return
        }
        failures.append(Failure(place: next, refusal: refusal))
    }
}

extension Call<ProduceResponse> {
    /// Sends the response, with these errors in it. From any thread.
    ///
    /// - Parameter delay: what the client's quotas ask for, if that was found out in this turn of the loop.
    @inline(__always) func answer(
        _ response: FlatProduceResponse, _ failures: [ProduceAppend.Failure],
        knowing view: CurrentView, delay: Int32? = nil
    ) {
        guard failures.isEmpty, completion == nil, response.frameBytes <= rules.longest,
            delay != nil || connection.loop.isCurrent
        else { return answer(response.decoded(with: failures), knowing: view) }
        let delay = delay ?? usage?.delay() ?? 0
        if delay > 0 { throttle(forMilliseconds: delay) }
        connection.complete(slot, withFrame: response.frame(throttleTimeMs: delay))
        meter?.answered(.produce, AnswerErrors(successes: UInt64(response.partitionCount)))
    }
}

extension FlatProduceResponse {
    @inline(never) func decoded(with failures: [ProduceAppend.Failure])
        -> ProduceResponse
    {
        var response = decoded()
        for failure in failures {
            let (topic, part) = failure.place
            response.responses[topic].partitionResponses[part].fill(failure.refusal)
        }
        return response
    }
}

extension ClusterView {
    /// This broker's replicas of a topic that a produce request names; none if clients cannot write to it.
    fileprivate func replicas(forProducer name: String, _ id: TopicID, version: Int16)
        -> [Partition?]
    {
        guard let name = version >= 13 ? image.topic(id)?.name : name,
            !InternalTopics.contains(name)
        else { return [] }
        return partitions(of: name)
    }

    /// The partition that a produce request names: by its topic's id from version 13 on.
    func partition(forProducer name: String, _ id: TopicID, _ index: Int32, version: Int16)
        throws(Refusal) -> Partition
    {
        let name = version >= 13 ? try topicName(id) : name
        if InternalTopics.contains(name) {
            throw Refusal(.invalidTopicException, "\(name) is an internal topic")
        }
        return try partition(name, index)
    }
}

extension ProduceResponse.PartitionProduceResponse {
    /// Leaves an error as it is.
    mutating func fill(_ result: AppendResult) {
        guard errorCode == 0 else { return }
        baseOffset = result.firstOffset.rawValue
        logAppendTimeMs = result.logAppendTime.rawValue
        logStartOffset = result.logStartOffset.rawValue
    }

    mutating func fill(_ refusal: Refusal) {
        errorCode = refusal.code.rawValue
        errorMessage = refusal.message
        recordErrors = refusal.records.map { index in
            var error = ProduceResponse.BatchIndexAndErrorMessage()
            error.batchIndex = Int32(index)
            return error
        }
        baseOffset = -1
        logAppendTimeMs = -1
        logStartOffset = -1
    }
}
