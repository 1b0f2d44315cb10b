internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// The leader's part in writing the audit topic, to which no ordinary produce request can write.
struct AuditAppend: Sendable {
    static let partition = TopicPartition(topic: TopicName.audit, partition: PartitionIndex(0))
    /// Marks the produce request by which a broker sends its events to the leader, and means the same as -1. No client library
    /// sends it, and it costs other requests nothing, because their `acks` are checked anyway.
    static let acks: Int16 = -2
    private static let contentLimit = 1 << 20

    let view: CurrentView
    let world: World

    /// Returns false, and does nothing, unless another node sends its events. The ACLs have been applied: writing to this topic
    /// needs ClusterAction.
    func handle(_ request: ProduceRequest, _ call: Call<ProduceResponse>) -> Bool {
        guard request.acks == Self.acks, RequestRouter.isOfNode(clientID: call.head.clientID),
            request.topicData.count == 1, let topic = request.topicData.first,
            TopicName.isAudit(topic.name),
            topic.partitionData.count == 1, let part = topic.partitionData.first, part.index == 0,
            case .bytes(let batch)? = part.records
        else { return false }
        append(batch) { refusal in
            let responses = request.topicData.answers(refusal ?? Refusal(.noError, ""))
            call.answer(.with { $0.responses = responses })
        }
        return true
    }

    /// - Parameter done: called once, on any thread, maybe before this returns; with nil when the batch is committed.
    func append(_ batch: Bytes, _ done: @escaping @Sendable (Refusal?) -> Void) {
        do throws(Refusal) {
            let partition = try view.now.partition(TopicName.audit, 0)
            let validation = ProduceValidation(
                topic: partition.validationSettings, version: ProduceRequest.ownVersions.upperBound,
                now: world.clock.wall()
            ).stamping(by: view.clocks, in: world)
            var budget = ValidationBudget(
                .background, contentLimit: Self.contentLimit, pool: DecompressionPool())
            guard !batch.isEmpty, let checked = try validation.check(batch, &budget) else {
                throw Refusal(.invalidRecord, "not a batch of audit events")
            }
            let result = try partition.append(
                checked, acks: -1, now: validation.now, on: AppendTerms())
            ParkedProduce.Wait(place: (0, 0), partition: partition, kind: .acknowledgement(result))
                .whenOver(done)
        } catch {
            done(error)
        }
    }
}
