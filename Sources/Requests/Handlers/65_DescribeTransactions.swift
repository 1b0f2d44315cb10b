internal import ApusCoordinatorShards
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
            var response = DescribeTransactionsResponse()
            response.transactionStates = states
            call.answer(response)
        }
        for (index, id) in ids.enumerated() {
            transactions.submit(id, for: call) {
                $0.describe(id, $1)
            } answer: { (result: Result<State, Refusal>) in
                gathered.put(
                    result.orElse { refusal in
                        var state = State()
                        (state.transactionalId, state.errorCode) = (id, refusal.code.rawValue)
                        return state
                    }, at: index)
            }
        }
    }
}
