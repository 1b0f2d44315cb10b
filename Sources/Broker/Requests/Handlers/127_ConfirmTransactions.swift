internal import ApusWireProtocol

/// ConfirmTransactions, version 0: a partition's leader looks for transactions that hang (`HangingTransactions`). Kafka has no
/// such request. ListTransactions would silently leave out the ids that the broker may not describe.
struct ConfirmTransactionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let confirmations: TransactionConfirmations

    static func isMetered(_: ConfirmTransactionsRequest, version _: Int16) -> Bool { false }

    func handle(_ request: ConfirmTransactionsRequest, _ call: Call<ConfirmTransactionsResponse>) {
        confirmations.confirm(request) { call.answer($0) }
    }
}

extension ConfirmTransactionsRequest: NodeRequest {}
