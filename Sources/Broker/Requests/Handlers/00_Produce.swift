internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Produce, versions 3 to 13, announced from 0.
///
/// - Idempotent producers (KIP-98): a repeated batch is answered with the offsets it got the first
///   time.
/// - acks 0: no answer, and a refusal ends the connection, as there is no other word for it; acks
///   1: answered once the batch is in the log. With `acknowledge.after.flush`, and where
///   `flush.messages` is reached, the answer waits until the batch is on disk, or until `timeoutMs` is
///   over.
/// - A refusal since another broker leads names it (KIP-951).
/// - During a planned handover a batch waits, and is appended if this broker still leads afterwards (`HeldWrite`).
/// - What is too much work for an event loop is done by a background thread (`ValidationBudget`). The
///   connection is muted until then, so requests are carried out in their order.
/// - Records are read and held against their batch's header: see `ProduceValidation`. Those refused
///   for their time or for want of a key are named from 8 on (KIP-467), unless they are more than a
///   thousand: clients may then drop these alone.
/// - Topics by id from 13 (KIP-516). A refusal of one partition leaves the others as they are.
/// - A partition named twice ends the connection. Kafka appends only what stands last.
/// - Versions 0 to 2 are announced because librdkafka drops compression otherwise (KAFKA-18659);
///   they cannot be used, as their record formats are gone (KIP-724).
/// - With acks -1 the answer waits until all replicas in sync have the records.
/// - Transactional batches (KIP-98) are taken from who names its transactional id. Before the first one
///   in a partition the transaction's coordinator is asked (KIP-890). Requests that follow each other closely share
///   the question (`UnverifiedProduces`).
/// - A broker that has fenced itself closes the connection if another broker may lead one of the partitions.
/// - Small requests for one partition that are received together share one append (`JoinedProduces`).
/// - ACLs and quotas apply as to any request. A connection remembers what it may write to (`ConnectionMemo`).
final class ProduceHandler: Sendable {
    private let view: CurrentView
    /// Its own copy, because a broker has a handler for each loop.
    private let ownView: LoopView
    private let clocks: KnownClocks
    private let world: World
    /// Bytes that the compressed batches of one request may expand to together: as many as a request
    /// may have.
    private let contentLimit: Int
    let verifier: TransactionVerifier
    private let decompression = DecompressionPool()

    init(view: CurrentView, world: World, contentLimit: Int, verifier: TransactionVerifier) {
        self.view = view
        ownView = view.makeLoopView()
        clocks = view.clocks
        self.world = world
        self.contentLimit = contentLimit
        self.verifier = verifier
    }

    var route: Route {
        Route(.produce, versions: 3...13, announcedVersions: 0...13, elementsOnLoop: 1000) {
            [self] (reader, head, connection, slot, meter, rules, memo) throws(DecodeError) in
            let usage = rules.throttles?.begin(head, &memo)
            defer { usage?.handled() }
            let elementsLeft = reader.elementsLeft
            let request = try FlatProduceRequest(from: &reader, version: head.version)
            memo.client?.countBatches(request.batchCount, bytes: reader.bytes.count)
            let call = Call<ProduceResponse>(
                head: head, connection: connection, slot: slot ?? connection.reserveReply(),
                meter: meter, rules: rules, usage: usage,
                requestBytes: reader.bytes.count + 128 * (elementsLeft - reader.elementsLeft))
            var delay: Int32 = 0
            if let usage {
                guard let owed = usage.admitProduce(reader.bytes.count) else {
                    return call.close(
                        "\(head.principal) has exceeded its producer_byte_rate by minutes")
                }
                delay = owed
                // The response may wait for the disk, and many more requests would be read meanwhile.
                if owed > 0 { call.throttle(forMilliseconds: owed) }
            }
            let (cluster, delayOnLoop) = (ownView.now, slot == nil ? delay : nil)
            if rules.isGuarded, !memo.allows(request, in: cluster) {
                return authorize(request, call, in: cluster, &memo, delay: delayOnLoop)
            }
            handle(request, call, in: cluster, &memo, delay: delayOnLoop)
        }
    }

    /// Asks the ACLs, and handles what they allow.
    @inline(never) private func authorize(
        _ request: FlatProduceRequest, _ call: Call<ProduceResponse>, in cluster: ClusterView,
        _ memo: inout ConnectionMemo, delay: Int32?
    ) {
        var allowed = request.decoded()
        let connection = call.connection
        let verdict = call.rules.access?.judge(
            call.head, from: connection.peerAddress, at: connection.loop.now, in: cluster.image
        ) { allowed.restrict(to: $0) }
        switch verdict {
        case .allowed?, nil:
            memo.allow(allowed, in: cluster)
            handle(request, call, in: cluster, &memo, delay: delay)
        case .partly(let complete)?:
            var call = call
            call.completion = complete
            let rest = FlatProduceRequest(allowed, version: request.version)
            call.requestBytes += rest.frame.count
            handle(rest, call, in: cluster, &memo, delay: delay)
        case .refused(let response)?: call.answer(response)
        case .closed(let reason)?: call.answerNothing(andClose: reason)
        }
    }

    /// - Parameter delay: what the client's quotas ask for; nil on a background thread.
    private func handle(
        _ request: __owned FlatProduceRequest, _ call: Call<ProduceResponse>,
        in cluster: ClusterView,
        _ memo: inout ConnectionMemo, delay: Int32?
    ) {
        guard request.acks >= -1, request.acks <= 1 else {
            let refusal = Refusal(.invalidRequiredAcks, "acks is \(request.acks)")
            return call.answer(
                .with { $0.responses = request.decoded().topicData.answers(refusal) })
        }
        if request.namesPartitionTwice {
            return call.close("a produce request that names a partition twice")
        }
        if view.liveness.isSelfFenced, turnsAway(request, call, in: cluster) { return }
        if memo.waiting != nil, wait(request, call, in: cluster, &memo, delay: delay) { return }
        if delay == 0, memo.deferred != nil || call.connection.hasMoreInput,
            JoinedProduces.suits(request, call), join(request, call, in: cluster, &memo)
        {
            return
        }
        memo.finishDeferred()
        var append = ProduceAppend(
            request, correlationID: call.head.correlationID, cluster: cluster, &memo)
        guard delay != nil else {
            return call.connection.loop.execute { [self, append] in
                var (append, memo) = (append, ConnectionMemo())
                begin(&append, call, &memo, delay: nil)
            }
        }
        begin(&append, call, &memo, delay: delay)
    }

    /// Lets the request wait with earlier ones for their coordinator, or after them. Returns false if none waits.
    @inline(never) private func wait(
        _ request: FlatProduceRequest, _ call: Call<ProduceResponse>, in cluster: ClusterView,
        _ memo: inout ConnectionMemo, delay: Int32?
    ) -> Bool {
        guard memo.waiting?.isWaiting == true, let unverified = memo.waiting as? UnverifiedProduces
        else { return false }
        let append = ProduceAppend(
            request, correlationID: call.head.correlationID, cluster: cluster, &memo)
        if unverified.suits(append) {
            unverified.add(append, call, delay: delay, &memo)
            return true
        }
        guard let earlier = memo.finishEarlier() else { return false }
        earlier.holdBack(bytes: call.requestBytes) { [self] in
            var memo = ConnectionMemo()
            handle(request, call, in: view.now, &memo, delay: delay)
            memo.finishDeferred()
        }
        return true
    }

    /// Adds the request to those before it, or lets it wait for those after it. Returns false if it does neither.
    @inline(never) private func join(
        _ request: FlatProduceRequest, _ call: Call<ProduceResponse>, in cluster: ClusterView,
        _ memo: inout ConnectionMemo
    ) -> Bool {
        var budget = budget(.loop)
        if let joined = memo.deferred as? JoinedProduces {
            guard joined.add(request, call, in: cluster, &budget) else { return false }
            // Here rather than in the router, so that the time counts for the client's quota.
            if joined.isFull || !call.connection.hasMoreInput { memo.finishDeferred() }
            return true
        }
        guard call.connection.loop.now >= memo.defersFrom else { return false }
        let joined = JoinedProduces(like: request, in: cluster, world, clocks, &memo) {
            [self] in conclude($0, $1, delay: 0)
        }
        guard let joined, joined.add(request, call, in: cluster, &budget) else { return false }
        memo.deferred = joined
        return true
    }

    /// Refuses the whole request, unless no other broker can lead any of its partitions.
    @inline(never) private func turnsAway(
        _ flat: FlatProduceRequest, _ call: Call<ProduceResponse>, in cluster: ClusterView
    ) -> Bool {
        let (request, image) = (flat.decoded(), cluster.image)
        let mayHaveMoved = request.topicData.contains { data in
            let topic =
                call.version >= 13 ? image.topic(data.topicId) : image.topic(named: data.name)
            return data.partitionData.contains {
                guard let topic, let partition = topic[PartitionIndex($0.index)] else {
                    return false
                }
                return cluster.mayHaveLost(partition, of: topic.id, view.liveness)
            }
        }
        guard mayHaveMoved else { return false }
        if call.connection is any InProcessConnection {
            let refusal = Refusal(.notLeaderOrFollower, Liveness.selfFencedReason)
            call.answer(.with { $0.responses = request.topicData.answers(refusal) })
        } else {
            call.close(Liveness.selfFencedReason)
        }
        return true
    }

    @inline(__always) private func begin(
        _ append: inout ProduceAppend, _ call: Call<ProduceResponse>, _ memo: inout ConnectionMemo,
        delay: Int32?
    ) {
        if append.request.transactionalID != nil, append.proofs?.question != nil {
            return verify(append, call, &memo, delay: delay)
        }
        var budget = budget(.loop)
        if !run(&append, call, &budget, &memo, delay: delay) { runInBackground(append, call) }
    }

    /// For a transaction that has no records yet in some partition.
    @inline(never) private func verify(
        _ append: ProduceAppend, _ call: Call<ProduceResponse>, _ memo: inout ConnectionMemo,
        delay: Int32?
    ) {
        let unverified = memo.waiting as? UnverifiedProduces ?? UnverifiedProduces(for: self)
        memo.waiting = unverified
        unverified.add(append, call, delay: delay, &memo)
    }

    @inline(__always) func budget(_ place: ValidationBudget.Place) -> ValidationBudget {
        ValidationBudget(place, contentLimit: contentLimit, pool: decompression)
    }

    /// Appends, and answers. Returns false, without an answer, if the rest is too much work for the budget.
    func run(
        _ append: inout ProduceAppend, _ call: Call<ProduceResponse>,
        _ budget: inout ValidationBudget, _ memo: inout ConnectionMemo, delay: Int32? = nil
    ) -> Bool {
        guard append.run(&budget, in: world, clocks, &memo) else { return false }
        conclude(append, call, delay: delay)
        return true
    }

    /// Appends what is left of a request away from the loop.
    ///
    /// - Parameter done: called there afterwards, unless the connection is closed first.
    @inline(never) func runInBackground(
        _ append: ProduceAppend, _ call: Call<ProduceResponse>,
        _ done: (@Sendable () -> Void)? = nil
    ) {
        let isTaken = call.connection.carryOut(
            call.slot, with: append, in: world.background, .producing
        ) { [self] append, _ in
            var (append, memo) = (append, ConnectionMemo())
            var budget = budget(.background)
            _ = append.run(&budget, in: world, clocks, &memo)
            conclude(append, call)
            done?()
        }
        if !isTaken { call.close("the background queue is full for Produce") }
    }

    /// Answers when the batches are in their logs, or lets the answer wait for the disk.
    @inline(__always) private func conclude(
        _ append: ProduceAppend, _ call: Call<ProduceResponse>, delay: Int32? = nil
    ) {
        if append.request.acks == 0 { return concludeSilently(append, call) }
        if !append.waits.isEmpty { return park(append, call) }
        call.answer(append.response, append.failures, knowing: view, delay: delay)
    }

    @inline(never) private func park(_ append: ProduceAppend, _ call: Call<ProduceResponse>) {
        let parked = ParkedProduce(call, append, view: view)
        let (waits, timeout) = (append.waits, Int64(append.request.timeoutMs))
        let loop = call.connection.loop
        if loop.isCurrent { return parked.start(waits, timeoutMilliseconds: timeout) }
        loop.execute { parked.start(waits, timeoutMilliseconds: timeout) }
    }

    @inline(never) private func concludeSilently(
        _ append: ProduceAppend, _ call: Call<ProduceResponse>
    ) {
        for wait in append.waits { flush(wait) }
        if let refused = append.refused {
            return call.answerNothing(andClose: "produce with acks=0 failed: \(refused.message)")
        }
        call.answerNothing()
    }

    /// `flush.messages` is reached by records whose producer wants no answer.
    private func flush(_ wait: ParkedProduce.Wait) {
        guard case .acknowledgement(let appended) = wait.kind else { return }
        let log = world.log
        wait.partition.whenOnDisk(appended) { refusal in
            if let refusal { log(.warn, "flush of \(wait.partition.id): \(refusal.message)") }
        }
    }
}

extension ConnectionMemo {
    /// Whether the ACLs of this view are known to allow the whole request.
    fileprivate mutating func allows(_ request: FlatProduceRequest, in cluster: ClusterView) -> Bool
    {
        let basis = Basis(cluster.image)
        if let id = request.transactionalID, !mayWrite(transactionalID: id, by: basis) {
            return false
        }
        return request.allTopics {
            let name = topicName.text(of: request.name(of: $0))
            return mayWrite(topic: name, $0.id, by: basis)
        }
    }

    fileprivate mutating func allow(_ request: ProduceRequest, in cluster: ClusterView) {
        let basis = Basis(cluster.image)
        if let id = request.transactionalId { allowWrite(transactionalID: id, by: basis) }
        for topic in request.topicData { allowWrite(topic: topic.name, topic.topicId, by: basis) }
    }
}
