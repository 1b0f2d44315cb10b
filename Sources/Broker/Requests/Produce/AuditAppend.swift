internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// The leader's part in writing the audit topic, to which no produce request can write.
struct AuditAppend: Sendable {
    static let partition = TopicPartition(topic: TopicName.audit, partition: PartitionIndex(0))
    private static let contentLimit = 1 << 20

    let view: CurrentView
    let world: World

    /// - Parameter done: called once, on any thread, maybe before this returns; with nil when the lines are committed.
    func append(_ lines: [Bytes], _ done: @escaping @Sendable (Refusal?) -> Void) {
        do throws(Refusal) {
            let partition = try view.now.partition(TopicName.audit, 0)
            let validation = ProduceValidation(
                topic: partition.validationSettings, version: ProduceRequest.ownVersions.upperBound,
                now: world.clock.wall()
            ).stamping(by: view.clocks, in: world)
            var builder = RecordBatchBuilder()
            for line in lines {
                builder.append(timestamp: validation.now, key: nil, value: line, headers: [])
            }
            var budget = ValidationBudget(
                .background, contentLimit: Self.contentLimit, pool: DecompressionPool())
            guard let batch = try? builder.build(),
                let checked = try validation.check(batch, &budget)
            else {
                throw Refusal(.invalidRecord, "not a batch of audit events")
            }
            let result = try partition.append(
                checked.bytes, acks: -1, now: validation.now, on: AppendTerms())
            ParkedProduce.Wait(place: (0, 0), partition: partition, kind: .acknowledgement(result))
                .whenOver(done)
        } catch {
            done(error)
        }
    }
}
