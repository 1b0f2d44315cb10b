internal import ApusGroupsAndTransactions
internal import ApusNetworking
internal import ApusPatterns
internal import ApusPrimitives
internal import ApusWireProtocol

/// ListTransactions, versions 0 to 2 (KIP-664): the transactional ids that this broker coordinates, by
/// state and producer id, from 1 by how long their transaction is open, from 2 by a pattern that the whole
/// id matches.
///
/// A state that is not known is named in the answer and passed over. A pattern that takes too long is refused.
struct ListTransactionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    let transactions: TransactionCoordinator
    let background: any BackgroundWork

    func handle(_ request: ListTransactionsRequest, _ call: Call<ListTransactionsResponse>) {
        let call = call.holdingConnection()
        var response = ListTransactionsResponse()
        var pattern: TopicPattern?
        do throws(TopicPatternError) {
            if let text = request.transactionalIdPattern, !text.isEmpty {
                pattern = try TopicPattern(text)
            }
        } catch {
            response.errorCode = ErrorCode.invalidRegularExpression.rawValue
            return call.answer(response)
        }
        // Kafka has two more for a moment, in memory.
        let known = (TransactionalProducer.statusNames + ["Dead", "PrepareEpochFence"]).exactSet
        response.unknownStateFilters = request.stateFilters.distinct.filter { !known.contains($0) }
        if !request.stateFilters.isEmpty, known.isDisjoint(with: request.stateFilters.exactSet) {
            return call.answer(response)
        }
        let (filter, start) = (TransactionFilter(request), response)
        transactions.submitToAll(for: call) {
            $0.list(filter, $1)
        } answer: {
            [pattern] (results: [Result<[ListTransactionsResponse.TransactionState], Refusal>]) in
            var response = start
            for result in results {
                switch result {
                case .success(let listed): response.transactionStates += listed
                case .failure(let refusal) where refusal.code == .notCoordinator: break
                case .failure(let refusal): response.errorCode = refusal.code.rawValue
                }
            }
            guard let pattern else { return call.answer(response) }
            call.connection.loop.enter { [response] in
                answer(call, with: response, matching: pattern)
            }
        }
    }

    private func answer(
        _ call: Call<ListTransactionsResponse>, with all: ListTransactionsResponse,
        matching pattern: TopicPattern
    ) {
        let isTaken = call.connection.carryOut(call.slot, with: all, in: background, .requests) {
            all, _ in
            var response = all
            let found = pattern.filter(all.transactionStates, by: \.transactionalId)
            response.transactionStates = found ?? []
            if found == nil { response.errorCode = ErrorCode.invalidRegularExpression.rawValue }
            call.answer(response)
        }
        if !isTaken { call.close("the background queue is full for ListTransactions") }
    }
}
