package import ApusMetadata
package import ApusPrimitives
internal import ApusWireProtocol

/// Requests that begin a transaction while the last one is being ended. That takes a millisecond as a
/// rule, and clients that are told to come again do so after 20 or more.
///
/// | input | effect |
/// |---|---|
/// | a request, while the transaction is `ending` | it waits |
/// | a record of the id is appended, or refused, and the transaction is no longer `ending` | the request that came first is served |
/// | `patience` has passed | all that wait hear CONCURRENT_TRANSACTIONS |
///
/// One at a time: a request's record holds all partitions of the transaction, so the next request must
/// find what the one before it added.
extension TransactionShard {
    package struct Waiting: Sendable {
        package let partitions: [TopicPartition]
        package let writer: TransactionalWriter
        let clientVersion: Int16
        package let call: ShardCall
    }

    /// Of one transactional id. A client has two such requests under way at most: one for partitions,
    /// one for offsets.
    private static let waitingLimit = 4
    /// How long they wait, in milliseconds.
    private static let patience: Int64 = 100

    /// Lets the request wait for the end of the transaction. Returns nil where too many do.
    package mutating func wait(_ request: Waiting, for id: String) -> [TransactionEffect]? {
        let count = waiting[id]?.count ?? 0
        if count >= Self.waitingLimit { return nil }
        waiting[id, default: []].append(request)
        if count > 0 { return [] }
        let end = request.call.now.monotonic.adding(milliseconds: Self.patience)
        return [.setTimer(.patience(id.exact), at: end)]
    }

    /// Serves who waits, unless the transaction is still being ended: up to the first request that
    /// changes something. What becomes of its record leads here again.
    mutating func serveWaiting(
        of id: String, _ now: ShardTime, _ effects: inout [TransactionEffect]
    ) {
        if waiting.isEmpty { return }
        if case .ending? = entries[id]?.producer.phase { return }
        while let request = waiting[id]?.first {
            waiting[id]?.removeFirst()
            let call = ShardCall(
                ticket: request.call.ticket, version: request.call.version,
                client: request.call.client, now: now)
            let served = addPartitions(
                request.partitions, to: id, by: request.writer,
                clientVersion: request.clientVersion, call)
            effects += served
            if case .append? = served.last { return }
        }
        if waiting.removeValue(forKey: id) != nil {
            effects.append(.cancelTimer(.patience(id.exact)))
        }
    }

    /// They have waited long enough.
    mutating func refuseWaiting(of id: String, _ effects: inout [TransactionEffect]) {
        for request in waiting.removeValue(forKey: id) ?? [] {
            let refusal = TransactionResult(.concurrentTransactions)
            effects.append(.answer(request.call.ticket, .result(refusal)))
        }
    }
}
