internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Produce requests that one read of a socket has brought one after another, each with one small batch for the
/// same partition. Their batches go into the log in one append, and so in one write.
///
/// States: *collecting*, while the connection has more input; *finished*. Inputs: a request, which has passed its
/// ACLs and quotas and is validated here; the end, which comes before any other request of the connection is
/// carried out, and before its loop does anything else. Effects: the append, and each request's conclusion.
///
/// An append takes all of its batches or none. If it takes none, each is appended by itself, and gets the response
/// that it would have got alone. If it takes all, each request waits for the replicas or the disk as the last one does.
///
/// Bound: `mostRequests`, and about `mostBytes`.
final class JoinedProduces: DeferredWork {
    typealias Conclude = (ProduceAppend, Call<ProduceResponse>) -> Void

    private struct Member {
        let request: FlatProduceRequest
        let call: Call<ProduceResponse>
        /// Validated.
        let batch: Bytes
    }

    /// Half of the replies that a connection may be owed before its reading stops.
    private static let mostRequests = 64
    private static let mostBytes = 64 << 10
    /// A larger request costs more to copy than its own write would.
    private static let largestRequest = 8 << 10
    /// After a failed append. On a full disk each one would cost a sync.
    private static let pauseMilliseconds: Int64 = 10_000

    private let cluster: ClusterView
    private let partition: Partition
    private let validation: ProduceValidation
    private let acks: Int16
    private let (topicName, topicID): (Bytes, UUID128)
    private let conclude: Conclude
    private var members: [Member] = []
    private var byteCount = 0
    private var lacksQueueHeaders = true

    /// Whether a request is of the kind that can be joined with others.
    @inline(__always) static func suits(
        _ request: FlatProduceRequest, _ call: Call<ProduceResponse>
    ) -> Bool {
        request.topicCount == 1 && request.batchCount == 1 && request.transactionalID == nil
            && request.frame.count <= largestRequest && call.completion == nil
    }

    /// For requests like this one, which still has to be added. nil unless this broker leads its partition.
    ///
    /// - Precondition: the request `suits`.
    init?(
        like request: FlatProduceRequest, in cluster: ClusterView, _ world: World,
        _ clocks: KnownClocks,
        _ memo: inout ConnectionMemo, conclude: @escaping Conclude
    ) {
        let topic = request.topic(at: request.topics)
        var position = topic.batches
        let name = request.name(of: topic)
        guard
            let partition = try? cluster.partition(
                forProducer: memo.topicName.text(of: name), topic.id,
                request.batch(at: &position).index, version: request.version)
        else { return nil }
        self.cluster = cluster
        self.partition = partition
        self.conclude = conclude
        (topicName, topicID, acks) = (name, topic.id, request.acks)
        validation = ProduceValidation(
            topic: partition.validationSettings, version: request.version, now: world.clock.wall()
        ).stamping(by: clocks, in: world)
    }

    var isFull: Bool { members.count >= Self.mostRequests || byteCount >= Self.mostBytes }

    /// Returns false, and does nothing, for a request that is unlike the others, is not valid, or is too much work.
    ///
    /// - Precondition: the request `suits`.
    func add(
        _ request: FlatProduceRequest, _ call: Call<ProduceResponse>, in current: ClusterView,
        _ budget: inout ValidationBudget
    ) -> Bool {
        let topic = request.topic(at: request.topics)
        var position = topic.batches
        let (index, records) = request.batch(at: &position)
        guard current === cluster, index == partition.id.partition.rawValue, request.acks == acks,
            request.version == validation.version, topic.id == topicID,
            request.name(of: topic) == topicName,
            let checked = try? validation.check(records, &budget)
        else { return false }
        if members.count == 2 { members.reserveCapacity(Self.mostRequests) }
        members.append(Member(request: request, call: call, batch: checked.bytes))
        byteCount += checked.bytes.count
        if !checked.lacksQueueHeaders { lacksQueueHeaders = false }
        return true
    }

    func finish(_ memo: inout ConnectionMemo) {
        let members = exchange(&members, with: [])
        var terms = AppendTerms()
        terms.lacksQueueHeaders = lacksQueueHeaders
        let joined = members.count > 1 ? appendTogether(members, on: terms, &memo) : nil
        var offset = joined?.firstOffset ?? .none
        // By index, because a member is costly to copy.
        for index in members.indices {
            let batch = members[index].batch
            var append = ProduceAppend(
                members[index].request, correlationID: members[index].call.head.correlationID,
                cluster: cluster, &memo)
            append.run(only: batch, to: partition, now: validation.now) {
                () throws(Refusal) in
                guard let joined else {
                    let result = try partition.append(
                        batch, acks: acks, now: validation.now, on: terms)
                    return (result, result.firstOffset)
                }
                defer { offset = offset.advanced(by: RecordBatch.offsetCount(of: batch)) }
                return (joined, offset)
            }
            conclude(append, members[index].call)
        }
    }

    /// nil if nothing was appended: a batch is refused or is a duplicate, or the write has failed.
    private func appendTogether(
        _ members: [Member], on terms: AppendTerms, _ memo: inout ConnectionMemo
    ) -> AppendResult? {
        var writer = ByteWriter(capacity: byteCount)
        for index in members.indices { writer.write(raw: members[index].batch) }
        var terms = terms
        terms.isJoined = true
        let result = try? partition.append(
            writer.finish(), acks: acks, now: validation.now, on: terms)
        if let result, !result.duplicate { return result }
        memo.defersFrom = members[0].call.connection.loop.now.adding(
            milliseconds: Self.pauseMilliseconds)
        return nil
    }
}
