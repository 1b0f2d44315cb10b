internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol
internal import LogCore

/// One request's batches on their way into the logs, and what is to be said of them.
///
/// It may stop between two batches and go on in another thread.
struct ProduceAppend: Sendable {
    let request: ProduceRequest
    private let version: Int16
    private let cluster: ClusterView
    /// What is answered for the batches that were appended or refused, in the order of the request.
    private(set) var response = ProduceResponse()
    /// The last refusal, if there was one.
    private(set) var refused: Refusal?
    /// What has to be on disk, or on other brokers, before the answer.
    private(set) var waits: [ParkedProduce.Wait] = []
    /// What its transaction may write to.
    var proofs: ProduceProofs

    init(_ request: ProduceRequest, version: Int16, cluster: ClusterView) {
        self.request = request
        self.version = version
        self.cluster = cluster
        proofs = ProduceProofs(request, version: version, in: cluster)
    }

    /// Appends the batches that are left. Returns false where the next one is too much work for
    /// `budget`: it is then the first of those that are left.
    mutating func run(_ budget: inout ValidationBudget, in world: World) -> Bool {
        let now = world.clock.wall()

        // The last topic that was begun may not be complete.
        for index in max(response.responses.count - 1, 0)..<request.topicData.count {
            let topic = request.topicData[index]
            if index == response.responses.count {
                response.responses.append(.init(topic.name, topic.topicId, []))
                response.responses[index].partitionResponses.reserveCapacity(
                    topic.partitionData.count)
            }
            let done = response.responses[index].partitionResponses.count
            for part in done..<topic.partitionData.count {
                guard
                    let answer = append(
                        topic.partitionData[part], of: topic, at: (index, part), now, &budget,
                        world.log)
                else {
                    return false
                }
                response.responses[index].partitionResponses.append(answer)
            }
        }
        return true
    }

    /// Returns what is to be said of a batch; nil where it is too much work.
    private mutating func append(
        _ data: ProduceRequest.PartitionProduceData, of topic: ProduceRequest.TopicProduceData,
        at place: ProduceProofs.Place, _ now: Timestamp, _ budget: inout ValidationBudget,
        _ log: any LogSink
    ) -> ProduceResponse.PartitionProduceResponse? {
        guard budget.take(ValidationBudget.batchCost) else { return nil }
        var part = ProduceResponse.PartitionProduceResponse()
        part.index = data.index
        var meter: PartitionMeter?
        do throws(Refusal) {
            let partition = try cluster.partition(
                forProducer: topic.name, topic.topicId, data.index, version: version)
            meter = partition.meter
            guard let result = try append(data.records, at: place, to: partition, now, &budget)
            else {
                return nil
            }
            part.fill(result)
            if result.isFlushDue || result.awaitsReplicas {
                waits.append(
                    .init(
                        topic: place.topic, part: place.part,
                        partition: partition, appended: result, answer: part))
            }
        } catch {
            refused = error
            meter?.count(.failedProduces)
            part.fill(error)
            log(.debug, "produce to \(topic.name)-\(data.index) refused: \(error.message)")
        }
        meter?.count(.produces)
        return part
    }

    private func append(
        _ records: Payload?, at place: ProduceProofs.Place, to partition: Partition,
        _ now: Timestamp,
        _ budget: inout ValidationBudget
    ) throws(Refusal) -> AppendResult? {
        guard case .bytes(let bytes) = records, !bytes.isEmpty else {
            throw Refusal(.invalidRecord, "no records for \(partition.id)")
        }
        let validation = ProduceValidation(
            topic: partition.validationSettings, version: version, now: now,
            isOfTransaction: request.transactionalId != nil)
        guard let batch = try validation.check(bytes, &budget) else { return nil }
        return try partition.append(
            batch, acks: request.acks, now: now,
            on: AppendTerms(transaction: try transaction(of: batch, at: place)))
    }

    private func transaction(
        of batch: Bytes, at place: ProduceProofs.Place
    ) throws(Refusal) -> AppendTerms.Transaction {
        guard request.transactionalId != nil, let header = RecordBatchHeader(transactional: batch)
        else { return .plain }
        return .within(try proofs.write(header, at: place))
    }
}

extension ClusterView {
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

extension ProduceResponse.TopicProduceResponse {
    init(_ topic: String, _ id: TopicID, _ parts: [ProduceResponse.PartitionProduceResponse]) {
        self.init()
        (name, topicId, partitionResponses) = (topic, id, parts)
    }
}

extension ProduceResponse.PartitionProduceResponse {
    mutating func fill(_ result: AppendResult) {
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
