internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// AddPartitionsToTxn, versions 0 to 5: a client names the partitions that its transaction is going to
/// write to. Where one of them does not exist, or is of the brokers' own topics, none is added.
///
/// From 4 on (KIP-890) brokers ask, for many transactions at once, whether these have partitions that the
/// brokers lead, or add them.
struct AddPartitionsToTxnHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5

    let view: CurrentView
    let transactions: TransactionCoordinator

    static func isMetered(_: AddPartitionsToTxnRequest, version: Int16) -> Bool { version < 4 }

    static func writtenTopic(_: AddPartitionsToTxnRequest) -> String? {
        CoordinatorTopic.transactions
    }

    func handle(_ request: AddPartitionsToTxnRequest, _ call: Call<AddPartitionsToTxnResponse>) {
        var request = request
        request.v3AndBelowTopics.removeRepeats(\.name, \.partitions)
        for index in request.transactions.indices {
            request.transactions[index].topics.removeRepeats(\.name, \.partitions)
        }
        if call.version >= 4 { return answerBroker(request.transactions, call) }
        let cluster = view.now
        let topics = request.v3AndBelowTopics
        let partitions = topics.flatMap(\.all)
        if !topics.allSatisfy({ $0.exists(in: cluster) && !InternalTopics.contains($0.name) }) {
            return call.answer(
                AddPartitionsToTxnResponse(topics) { partition in
                    if InternalTopics.contains(partition.topic) { return .topicAuthorizationFailed }
                    let isThere = cluster.image.partition(partition) != nil
                    return isThere ? .operationNotAttempted : .unknownTopicOrPartition
                })
        }
        let writer = TransactionalWriter(
            id: ProducerID(request.v3AndBelowProducerId),
            epoch: ProducerEpoch(request.v3AndBelowProducerEpoch))
        let id = request.v3AndBelowTransactionalId
        transactions.submit(id, for: call) {
            $0.addPartitions(
                partitions, to: id, by: writer, mayWait: true, $1)
        } answer: { (result: Result<TransactionResult, Refusal>) in
            let code = ErrorCode(rawValue: result.code(in: call.version, fencedFrom: 2))
            call.answer(AddPartitionsToTxnResponse(topics) { _ in code ?? .unknownServerError })
        }
    }

    private func answerBroker(
        _ questions: [AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction],
        _ call: Call<AddPartitionsToTxnResponse>
    ) {
        let gathered = Gathered<AddPartitionsToTxnResponse.AddPartitionsToTxnResult>(
            questions.count
        ) { results in
            var response = AddPartitionsToTxnResponse()
            response.resultsByTransaction = results
            call.answer(response)
        }
        let cluster = view.now
        for (index, question) in questions.enumerated() {
            let (id, partitions) = (question.transactionalId, question.topics.flatMap(\.all))
            // A partition that was not heard of here yet would count as deleted when the transaction
            // ends, and get no marker. That holds for one that it has, too: the topic may have been made
            // again. Its leader, or the client, asks again.
            if !question.topics.allSatisfy({ $0.exists(in: cluster) }) {
                let codes = partitions.map { _ in ErrorCode.coordinatorNotAvailable }
                gathered.put(question.result(codes), at: index)
                continue
            }
            let writer = TransactionalWriter(
                id: ProducerID(question.producerId), epoch: ProducerEpoch(question.producerEpoch))
            if question.verifyOnly {
                transactions.submit(id, for: call) {
                    $0.verifyPartitions(partitions, of: id, by: writer, $1)
                } answer: { (result: Result<[ErrorCode], Refusal>) in
                    gathered.put(
                        question.result(
                            result.orElse { refusal in partitions.map { _ in refusal.code } }),
                        at: index)
                }
            } else {
                transactions.submit(id, for: call) {
                    $0.addPartitions(partitions, to: id, by: writer, clientVersion: 2, $1)
                } answer: { (result: Result<TransactionResult, Refusal>) in
                    let code = result.orElse { TransactionResult($0.code) }.code
                    gathered.put(question.result(partitions.map { _ in code }), at: index)
                }
            }
        }
    }
}

extension AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction {
    /// - Parameter codes: of the partitions, in their order.
    fileprivate func result(
        _ codes: [ErrorCode]
    ) -> AddPartitionsToTxnResponse.AddPartitionsToTxnResult {
        var codes = codes.makeIterator()
        var result = AddPartitionsToTxnResponse.AddPartitionsToTxnResult()
        result.transactionalId = transactionalId
        result.topicResults = topics.map { topic in
            topic.results { _ in codes.next() ?? .unknownServerError }
        }
        return result
    }
}

extension AddPartitionsToTxnRequest.AddPartitionsToTxnTopic {
    fileprivate var all: [TopicPartition] {
        partitions.map { TopicPartition(topic: name, partition: PartitionIndex($0)) }
    }

    /// Whether all its partitions do.
    fileprivate func exists(in cluster: ClusterView) -> Bool {
        let topic = cluster.image.topic(named: name)
        return partitions.allSatisfy { topic?.has(PartitionIndex($0)) == true }
    }

    /// What is said of its partitions, one by one.
    fileprivate func results(
        _ code: (TopicPartition) -> ErrorCode
    ) -> AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult {
        var result = AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult()
        result.name = name
        result.resultsByPartition = all.map { partition in
            var part = AddPartitionsToTxnResponse.AddPartitionsToTxnPartitionResult()
            part.partitionIndex = partition.partition.rawValue
            part.partitionErrorCode = code(partition).rawValue
            return part
        }
        return result
    }
}

extension AddPartitionsToTxnResponse {
    /// As versions up to 3 say it.
    fileprivate init(
        _ topics: [AddPartitionsToTxnRequest.AddPartitionsToTxnTopic],
        _ code: (TopicPartition) -> ErrorCode
    ) {
        self.init()
        resultsByTopicV3AndBelow = topics.map { $0.results(code) }
    }
}
