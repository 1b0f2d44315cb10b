internal import ApusConnections
internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Asks the coordinator of a transactional id whether its open transaction has partitions of this
/// broker (KIP-890), before the first records are taken. Clients of the second generation leave it to
/// the brokers to add them.
struct TransactionVerifier: Sendable {
    /// What is asked about.
    struct Question: Sendable {
        let transactionalID: String
        let writer: TransactionalWriter
        let partitions: [TopicPartition]
        /// The partitions are to be added, where they are not in the transaction.
        let adds: Bool
    }
    typealias Answer = @Sendable ([ErrorCode]) -> Void

    /// Of a request, in milliseconds.
    private static let limit: Int64 = 10_000
    /// Other brokers are asked in a version that can ask.
    private static let versions: ClosedRange<Int16> = 4...5
    /// Just after a transaction its end is on the way: how often, and after how many milliseconds,
    /// another broker is asked again. As Kafka's add.partitions.to.txn.retry.backoff.ms and .max.ms. Its
    /// answer cannot wait for the end, for those to other questions would wait with it. A coordinator on
    /// this broker waits itself.
    private static let (retries, pause): (Int, Int64) = (5, 20)

    private let own: BrokerID
    private let view: CurrentView
    private let transactions: TransactionCoordinator
    private let peers: PeerDirectory
    /// For requests that wait. Apart, so that another broker's silence does not stop what is coordinated here.
    private let memory: (here: MemoryAllowance, elsewhere: MemoryAllowance)

    /// - Parameter memory: bytes, see `MemoryShares.unverified`.
    init(
        own: BrokerID, view: CurrentView, transactions: TransactionCoordinator,
        peers: PeerDirectory, memory: Int
    ) {
        self.own = own
        self.view = view
        self.transactions = transactions
        self.peers = peers
        self.memory = (MemoryAllowance(limit: memory), MemoryAllowance(limit: memory))
    }

    /// Nobody is asked any more.
    func stop() { peers.loop.execute { [peers] in peers.close() } }

    /// Calls `answer` once, from any thread, with a code for each partition in their order.
    ///
    /// - Parameter bytes: what the caller keeps until then. While too much is kept, the answer is
    ///   COORDINATOR_NOT_AVAILABLE at once.
    func verify(_ question: Question, keeping bytes: Int, _ answer: @escaping Answer) {
        // No producer has so long an id, and it would hold up the questions of others on their way.
        guard question.transactionalID.fitsRecord else {
            return answer(question.all(.invalidProducerIdMapping))
        }
        let isHere = transactions.isHere(question.transactionalID)
        let memory = isHere ? memory.here : memory.elsewhere
        if memory.isUsedUp { return answer(question.all(.coordinatorNotAvailable)) }
        memory.take(bytes)
        let done: Answer = { codes in
            memory.take(-bytes)
            answer(codes)
        }
        if isHere { return askHere(question, done) }
        ask(question, retries: question.adds ? Self.retries : 0, done)
    }

    /// As `verify`, but codes that are known before this returns are its result, and `later` is not called.
    ///
    /// A coordinator on this broker mostly answers so. The caller then goes on outside of the shard's step, and
    /// needs no other turn of its loop: librdkafka sends a request for each partition.
    func verifyAtOnce(_ question: Question, keeping bytes: Int, orElse later: @escaping Answer)
        -> [ErrorCode]?
    {
        let meeting = Guarded<(codes: [ErrorCode]?, hasReturned: Bool)>((nil, false))
        verify(question, keeping: bytes) { codes in
            let isLate = meeting.withLock { meeting in
                meeting.codes = codes
                return meeting.hasReturned
            }
            if isLate { later(codes) }
        }
        return meeting.withLock { meeting in
            meeting.hasReturned = true
            return meeting.codes
        }
    }

    private func ask(_ question: Question, retries: Int, _ answer: @escaping Answer) {
        if retries == 0 { return askOnce(question, answer) }
        askOnce(question) { codes in
            if !codes.contains(.concurrentTransactions) { return answer(codes) }
            let loop = peers.loop
            loop.execute {
                _ = loop.schedule(at: loop.now.adding(milliseconds: Self.pause)) {
                    ask(question, retries: retries - 1, answer)
                }
            }
        }
    }

    private func askOnce(_ question: Question, _ answer: @escaping Answer) {
        let coordinator = transactions.coordinator(of: question.transactionalID, in: view.now.image)
        if coordinator == own { return askHere(question, answer) }
        guard let coordinator, coordinator != .none else {
            return answer(question.all(.coordinatorNotAvailable))
        }
        peers.loop.execute {
            guard let link = peers.link(toLeader: coordinator) else {
                return answer(question.all(.coordinatorNotAvailable))
            }
            link.call(
                AddPartitionsToTxnRequest(question), within: Self.limit, in: Self.versions
            ) { result in
                switch result {
                case .success(let response): answer(response.codes(for: question))
                // A coordinator that cannot be asked: its transactions are taken as they come.
                case .failure(.unsupported) where !question.adds: answer(question.all(.noError))
                case .failure: answer(question.all(.coordinatorNotAvailable))
                }
            }
        }
    }

    private func askHere(_ question: Question, _ answer: @escaping Answer) {
        let (id, version) = (question.transactionalID, Self.versions.upperBound)
        let client = ShardClient(id: "", host: "")
        if question.adds {
            return transactions.submit(id, version: version, client: client) {
                $0.addPartitions(
                    question.partitions, to: id, by: question.writer, clientVersion: 2,
                    mayWait: true, $1)
            } answer: { (result: Result<TransactionResult, Refusal>) in
                answer(question.all(result.orElse { TransactionResult($0.code) }.code))
            }
        }
        transactions.submit(id, version: version, client: client) {
            $0.verifyPartitions(question.partitions, of: id, by: question.writer, $1)
        } answer: { (result: Result<[ErrorCode], Refusal>) in
            answer(result.orElse { question.all($0.code) })
        }
    }
}

extension TransactionVerifier.Question {
    fileprivate func all(_ code: ErrorCode) -> [ErrorCode] { partitions.map { _ in code } }
}

extension AddPartitionsToTxnRequest {
    fileprivate init(_ question: TransactionVerifier.Question) {
        self.init()
        var transaction = AddPartitionsToTxnTransaction()
        transaction.transactionalId = question.transactionalID
        transaction.producerId = question.writer.id.rawValue
        transaction.producerEpoch = question.writer.epoch.rawValue
        transaction.verifyOnly = !question.adds
        transaction.topics = question.partitions.byTopic.map { run in
            var topic = AddPartitionsToTxnTopic()
            (topic.name, topic.partitions) = run
            return topic
        }
        transactions = [transaction]
    }
}

extension AddPartitionsToTxnResponse {
    fileprivate func codes(for question: TransactionVerifier.Question) -> [ErrorCode] {
        var codes: [TopicPartition: ErrorCode] = [:]
        for topic in resultsByTransaction.flatMap(\.topicResults) {
            for part in topic.resultsByPartition {
                let partition = TopicPartition(
                    topic: topic.name, partition: PartitionIndex(part.partitionIndex))
                codes[partition] = ErrorCode(rawValue: part.partitionErrorCode)
            }
        }
        let rest = ErrorCode(rawValue: errorCode).flatMap { $0 == .noError ? nil : $0 }
        return question.partitions.map { codes[$0] ?? rest ?? .unknownServerError }
    }
}
