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
        var partitions: [TopicPartition]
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
    private let pending: PendingVerifications
    /// For requests that wait. Apart, so that another broker's silence does not stop what is coordinated here.
    private let memory: (here: MemoryAllowance, elsewhere: MemoryAllowance)
    private let loan: NetworkMemory.Loan?

    init(
        own: BrokerID, view: CurrentView, transactions: TransactionCoordinator,
        peers: PeerDirectory, memory: MemoryShares?
    ) {
        self.own = own
        self.view = view
        self.transactions = transactions
        self.peers = peers
        pending = PendingVerifications(view: view)
        let limit = memory?.unverified ?? .max
        self.memory = (MemoryAllowance(limit: limit), MemoryAllowance(limit: limit))
        loan = memory?.loan
    }

    /// Nobody is asked any more.
    func stop() { peers.loop.execute { [peers] in peers.close() } }

    /// Ends the waits of writes to partitions whose leader epoch is over. Call it after each new view.
    func replicasChanged() { pending.endOutdated() }

    /// Returns a code for each partition in their order, if these are known at once. Otherwise it returns nil, and
    /// calls `later` once, from any thread, at the latest when a partition's leader epoch ends.
    ///
    /// A coordinator on this broker mostly answers at once. The caller then goes on outside of the shard's step, and
    /// needs no other turn of its loop.
    ///
    /// - Parameters:
    ///   - cluster: the view in which this broker leads the partitions.
    ///   - bytes: what the caller keeps meanwhile. While too much is kept, the codes are COORDINATOR_NOT_AVAILABLE.
    func verify(
        _ question: Question, in cluster: ClusterView, keeping bytes: Int,
        orElse later: @escaping Answer
    ) -> [ErrorCode]? {
        // Whichever side comes second finishes a pending write.
        let meeting = Guarded<(codes: [ErrorCode]?, number: Int?)>((nil, nil))
        submit(question, keeping: bytes) { [pending] codes in
            let number = meeting.withLock { meeting in
                meeting.codes = codes
                return meeting.number
            }
            if let number { pending.finish(number, codes) }
        }
        if let codes = meeting.withLock({ $0.codes }) { return codes }
        let number = pending.add(
            .init(partitions: question.partitions, cluster: cluster, answer: later))
        let codes = meeting.withLock { meeting in
            meeting.number = number
            return meeting.codes
        }
        if let codes { pending.finish(number, codes) }
        return nil
    }

    /// Calls `answer` once, from any thread.
    private func submit(_ question: Question, keeping bytes: Int, _ answer: @escaping Answer) {
        // No producer has so long an id, and it would hold up the questions of others on their way.
        guard question.transactionalID.fitsRecord else {
            return answer(question.all(.invalidProducerIdMapping))
        }
        let isHere = transactions.isHere(question.transactionalID)
        let memory = isHere ? memory.here : memory.elsewhere
        if memory.isUsedUp { return answer(question.all(.coordinatorNotAvailable)) }
        memory.take(bytes)
        loan?.take(bytes)
        let done: Answer = { [loan] codes in
            memory.take(-bytes)
            loan?.take(-bytes)
            answer(codes)
        }
        if isHere { return askHere(question, done) }
        ask(question, retries: question.adds ? Self.retries : 0, done)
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
    /// Asks about each of their partitions once. nil without questions.
    ///
    /// - Precondition: all are of the same transaction.
    init?(merging questions: [Self]) {
        guard let first = questions.first else { return nil }
        self = first
        if questions.count == 1 { return }
        partitions = []
        for partition in questions.flatMap(\.partitions).sorted() where partition != partitions.last
        {
            partitions.append(partition)
        }
    }

    func isOfSameTransaction(as other: Self) -> Bool {
        transactionalID.exact == other.transactionalID.exact && writer == other.writer
            && adds == other.adds
    }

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
