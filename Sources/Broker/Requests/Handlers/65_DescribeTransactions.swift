internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// DescribeTransactions, version 0 (KIP-664): the state of transactional ids that this broker
/// coordinates, with the partitions of their transactions.
struct DescribeTransactionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let transactions: TransactionCoordinator

    func handle(
        _ request: DescribeTransactionsRequest, _ call: Call<DescribeTransactionsResponse>
    ) {
        let call = call.holdingConnection()
        typealias State = DescribeTransactionsResponse.TransactionState
        let ids = request.transactionalIds.distinct
        let gathered = Gathered<State>(ids.count) { states in
            call.answer(.with { $0.transactionStates = states })
        }
        for (index, id) in ids.enumerated() {
            transactions.submit(id, for: call) {
                $0.describe(id, $1)
            } answer: { (result: Result<State, Refusal>) in
                gathered.put(
                    result.orElse { refusal in
                        .with { ($0.transactionalId, $0.errorCode) = (id, refusal.code.rawValue) }
                    }, at: index)
            }
        }
    }
}
