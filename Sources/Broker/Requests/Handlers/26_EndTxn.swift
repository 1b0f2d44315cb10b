internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// EndTxn, versions 0 to 5: commits or aborts a transaction. Answered when the decision is committed;
/// the markers that tell it to the partitions follow, and the next transaction waits for them.
///
/// From 5 on the answer names the producer id and epoch of the next transaction (KIP-890).
struct EndTxnHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5

    let transactions: TransactionCoordinator
    let producerIDs: ProducerIDs
    let hold: CommitHold

    static func writtenTopic(_: EndTxnRequest) -> String? { CoordinatorTopic.transactions }

    func handle(_ request: EndTxnRequest, _ call: Call<EndTxnResponse>) {
        guard hold.isHolding, request.committed else { return end(request, call) }
        hold.afterwards { end(request, call) }
    }

    @inline(__always) private func end(_ request: EndTxnRequest, _ call: Call<EndTxnResponse>) {
        transactions.submit(request.transactionalId, for: call, spares: producerIDs) {
            $0.endTransaction(request, spare: $1, $2)
        } answer: { result in
            var response = EndTxnResponse()
            response.errorCode = result.code(in: call.version, fencedFrom: 2)
            if let producer = try? result.get().producer {
                response.producerId = producer.id.rawValue
                response.producerEpoch = producer.epoch.rawValue
            }
            call.answer(response)
        }
    }
}
