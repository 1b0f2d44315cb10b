internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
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
///   in a partition the transaction's coordinator is asked (KIP-890).
struct ProduceHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 3...13
    static let announcedVersions: ClosedRange<Int16> = 0...13
    static let endsWithConnection = true

    let view: CurrentView
    let world: World
    /// Bytes that the compressed batches of one request may expand to together: as many as a request
    /// may have.
    let contentLimit: Int
    let verifier: TransactionVerifier
    let decompression = DecompressionPool()

    func handle(_ request: ProduceRequest, _ call: Call<ProduceResponse>) {
        guard request.acks >= -1, request.acks <= 1 else {
            let refusal = Refusal(.invalidRequiredAcks, "acks is \(request.acks)")
            return call.answer(.with { $0.responses = request.topicData.answers(refusal) })
        }
        if namesPartitionTwice(request) {
            return call.close("a produce request that names a partition twice")
        }
        let loop = call.connection.loop
        guard loop.isCurrent else {
            let append = ProduceAppend(request, version: call.version, cluster: view.now)
            return loop.execute { [self] in begin(append, call) }
        }
        begin(ProduceAppend(request, version: call.version, cluster: view.now), call)
    }

    private func begin(_ append: consuming ProduceAppend, _ call: Call<ProduceResponse>) {
        if let question = append.proofs.question {
            guard let codes = verify(question, append, call) else { return }
            append.proofs.answered(codes, version: call.version)
        }
        run(&append, call)
    }

    /// Appends on the loop, and answers. What is too much work goes on in the background.
    private func run(_ append: inout ProduceAppend, _ call: Call<ProduceResponse>) {
        var budget = ValidationBudget(.loop, contentLimit: contentLimit, pool: decompression)
        if append.run(&budget, in: world) {
            conclude(append, call)
        } else {
            runInBackground(append, call)
        }
    }

    /// Asks the coordinator about a transaction that has no records yet in some partition. Returns what it
    /// says at once. With nil the append goes on when it has answered, and later requests of the connection wait,
    /// as its batches have an order.
    private func verify(
        _ question: TransactionVerifier.Question, _ append: ProduceAppend,
        _ call: Call<ProduceResponse>
    ) -> [ErrorCode]? {
        let connection = call.connection
        let codes = verifier.verifyAtOnce(question, keeping: call.requestBytes) { [self] codes in
            connection.loop.execute { [self] in
                var append = append
                append.proofs.answered(codes, version: call.version)
                run(&append, call)
                connection.unmute()
            }
        }
        if codes == nil { connection.mute() }
        return codes
    }

    /// Appends what is left of a request away from the loop.
    private func runInBackground(_ append: ProduceAppend, _ call: Call<ProduceResponse>) {
        let isTaken = call.connection.carryOut(
            call.slot, with: append, in: world.background, .producing
        ) { [self] append, _ in
            var append = append
            var budget = ValidationBudget(
                .background, contentLimit: contentLimit, pool: decompression)
            _ = append.run(&budget, in: world)
            conclude(append, call)
        }
        if !isTaken { call.close("the background queue is full for Produce") }
    }

    /// Answers when the batches are in their logs, or lets the answer wait for the disk.
    private func conclude(_ append: ProduceAppend, _ call: Call<ProduceResponse>) {
        if append.request.acks != 0 {
            if append.waits.isEmpty {
                if append.refused == nil { return call.answer(append.response) }
                return call.answer(append.response, knowing: view)
            }
            let parked = ParkedProduce(
                call, response: append.response, waits: append.waits, view: view)
            let timeout = Int64(append.request.timeoutMs)
            return call.connection.loop.enter { parked.start(timeoutMilliseconds: timeout) }
        }
        for wait in append.waits { flush(wait) }
        if let refused = append.refused {
            return call.answerNothing(andClose: "produce with acks=0 failed: \(refused.message)")
        }
        call.answerNothing()
    }

    private func namesPartitionTwice(_ request: ProduceRequest) -> Bool {
        struct Name: Hashable {
            let topic: ExactString
            let topicID: UUID128
            let partition: Int32
        }
        if request.topicData.count == 1, request.topicData[0].partitionData.ascends(by: \.index) {
            return false
        }
        var names: Set<Name> = []
        for topic in request.topicData {
            for data in topic.partitionData {
                let name = Name(
                    topic: topic.name.exact, topicID: topic.topicId, partition: data.index)
                if !names.insert(name).inserted { return true }
            }
        }
        return false
    }

    /// `flush.messages` is reached by records whose producer wants no answer.
    private func flush(_ wait: ParkedProduce.Wait) {
        let log = world.log
        wait.partition.whenOnDisk(wait.appended) { refusal in
            if let refusal { log(.warn, "flush of \(wait.partition.id): \(refusal.message)") }
        }
    }

}
