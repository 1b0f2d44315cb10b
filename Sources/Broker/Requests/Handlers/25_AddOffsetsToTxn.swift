internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// AddOffsetsToTxn, versions 0 to 4: a client's transaction is going to commit offsets of a group
/// (KIP-447). What is added is the group's partition of `__consumer_offsets`, which is made if need be.
struct AddOffsetsToTxnHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...4

    let view: CurrentView
    let groups: GroupCoordinator
    let transactions: TransactionCoordinator
    let topicCreation: TopicCreation

    static func writtenTopic(_: AddOffsetsToTxnRequest) -> String? { CoordinatorTopic.transactions }

    func handle(_ request: AddOffsetsToTxnRequest, _ call: Call<AddOffsetsToTxnResponse>) {
        if view.now.image.topic(named: CoordinatorTopic.offsets) != nil {
            return add(request, call)
        }
        topicCreation.create([CoordinatorTopic.offsets]) { _ in add(request, call) }
    }

    private func add(_ request: AddOffsetsToTxnRequest, _ call: Call<AddOffsetsToTxnResponse>) {
        guard let partition = groups.partition(of: request.groupId, in: view.now.image) else {
            return answer(ErrorCode.coordinatorNotAvailable.rawValue, call)
        }
        let writer = TransactionalWriter(
            id: ProducerID(request.producerId), epoch: ProducerEpoch(request.producerEpoch))
        transactions.submit(request.transactionalId, for: call) {
            $0.addPartitions(
                [partition], to: request.transactionalId, by: writer, mayWait: true, $1)
        } answer: { (result: Result<TransactionResult, Refusal>) in
            answer(result.code(in: call.version, fencedFrom: 2), call)
        }
    }

    private func answer(_ code: Int16, _ call: Call<AddOffsetsToTxnResponse>) {
        var response = AddOffsetsToTxnResponse()
        response.errorCode = code
        call.answer(response)
    }
}
