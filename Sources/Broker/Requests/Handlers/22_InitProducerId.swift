package import ApusGroupsAndTransactions
internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// InitProducerId, versions 0 to 5 (KIP-98): a new id with epoch 0 for an idempotent producer; for a
/// transactional one what its coordinator says, which fences the one before it and ends its transaction.
///
/// A producer that goes on after an error names itself from 3 on, and gets its next epoch (KIP-360).
struct InitProducerIdHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5

    let producerIDs: ProducerIDs
    let transactions: TransactionCoordinator

    static func writtenTopic(_ request: InitProducerIdRequest) -> String? {
        request.transactionalId.map { _ in CoordinatorTopic.transactions }
    }

    func handle(_ request: InitProducerIdRequest, _ call: Call<InitProducerIdResponse>) {
        guard request.transactionalId?.isEmpty != true,
            (request.producerId == -1) == (request.producerEpoch == -1)
        else {
            let refusal = Refusal(
                .invalidRequest,
                "the transactional id is empty, or only one of producer id and epoch is given")
            return call.answer(InitProducerIdResponse(.failure(refusal), call.version))
        }
        if let id = request.transactionalId { return initialize(id, request, call) }
        producerIDs.next { result in
            call.answer(
                InitProducerIdResponse(
                    result.map {
                        TransactionResult(
                            producer: TransactionalWriter(id: $0, epoch: ProducerEpoch(0)))
                    }, call.version))
        }
    }

    private func initialize(
        _ id: String, _ request: InitProducerIdRequest, _ call: Call<InitProducerIdResponse>
    ) {
        transactions.submit(id, for: call, spares: producerIDs) {
            $0.initProducer(request, spare: $1, $2)
        } answer: {
            call.answer(InitProducerIdResponse($0, call.version))
        }
    }
}

extension TransactionCoordinator {
    /// Takes a step that may need a producer id that nobody has had; it is taken once more then,
    /// with one.
    package func submit<Response>(
        _ id: String, for call: Call<Response>, spares: ProducerIDs,
        _ step:
            @escaping @Sendable (inout TransactionShard, ProducerID?, ShardCall) ->
            [TransactionEffect],
        answer: @escaping @Sendable (Result<TransactionResult, Refusal>) -> Void
    ) {
        submit(id, for: call) {
            step(&$0, nil, $1)
        } answer: { [self] (result: Result<TransactionResult, Refusal>) in
            guard case .success(let first) = result, first.needsProducerID else {
                return answer(result)
            }
            spares.next { [self] spare in
                switch spare {
                case .success(let spare):
                    submit(id, for: call, { step(&$0, spare, $1) }, answer: answer)
                case .failure(let refusal): answer(.failure(refusal))
                }
            }
        }
    }
}

extension Result where Success == TransactionResult, Failure == Refusal {
    /// As a client is to see it. Before some version of each request clients know
    /// INVALID_PRODUCER_EPOCH only.
    ///
    /// - Parameter first: the one that knows PRODUCER_FENCED.
    package func code(in version: Int16, fencedFrom first: Int16) -> Int16 {
        let code: ErrorCode =
            switch self {
            case .success(let result): result.code
            case .failure(let refusal): refusal.code
            }
        let isOld = version < first && code == .producerFenced
        return (isOld ? .invalidProducerEpoch : code).rawValue
    }
}

extension InitProducerIdResponse {
    fileprivate init(_ result: Result<TransactionResult, Refusal>, _ version: Int16) {
        self.init()
        errorCode = result.code(in: version, fencedFrom: 4)
        let producer = try? result.get().producer
        producerId = producer?.id.rawValue ?? -1
        producerEpoch = producer?.epoch.rawValue ?? -1
    }
}
