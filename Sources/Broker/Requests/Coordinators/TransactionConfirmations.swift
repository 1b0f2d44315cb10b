internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Asks this broker's transaction coordinators which open transactions they are going to end.
///
/// A coordinator that has been replaced without its knowing would deny the transactions of its successor. So each one
/// commits a write first, and counts only if that succeeds.
struct TransactionConfirmations: Sendable {
    let transactions: TransactionCoordinator

    /// Calls `done` once, from any thread.
    func confirm(
        _ request: ConfirmTransactionsRequest,
        _ done: @escaping @Sendable (ConfirmTransactionsResponse) -> Void
    ) {
        let open = request.transactions.map {
            (
                TransactionalWriter(
                    id: ProducerID($0.producerId), epoch: ProducerEpoch($0.producerEpoch)),
                TopicPartition(topic: $0.topic, partition: PartitionIndex($0.partitionIndex))
            )
        }
        let drivers = Set(request.coordinators).sorted().compactMap {
            transactions.driver(ofPartition: PartitionIndex($0))
        }
        let gathered = Gathered<Result<[Int32], Refusal>>(drivers.count) { results in
            var response = ConfirmTransactionsResponse()
            for case (let driver, .success(let confirmed)) in zip(drivers, results) {
                response.coordinators.append(driver.partition.id.partition.rawValue)
                response.confirmed += confirmed
            }
            done(response)
        }
        for (place, driver) in drivers.enumerated() {
            Self.ask(driver, about: open) { gathered.put($0, at: place) }
        }
    }

    /// `done` gets the positions of the transactions that the coordinator is going to end.
    private static func ask(
        _ driver: TransactionCoordinator.Driver,
        about open: [(TransactionalWriter, TopicPartition)],
        _ done: @escaping @Sendable (Result<[Int32], Refusal>) -> Void
    ) {
        let client = ShardClient(id: "", host: "")
        let doubt = Refusal(.notCoordinator, "the coordinator cannot write")
        driver.submit(version: 0, client: client, on: nil, isLong: nil) {
            $0.confirmLeadership($1)
        } answer: {
            guard case .success(.result(let written)) = $0, written.code == .noError else {
                return done(.failure(doubt))
            }
            driver.submit(version: 0, client: client, on: nil, isLong: nil) {
                $0.confirm(open, $1)
            } answer: {
                guard case .success(.verified(let codes)) = $0 else { return done(.failure(doubt)) }
                done(.success(codes.indices.filter { codes[$0] == .noError }.map { Int32($0) }))
            }
        }
    }
}
