/// The node's settings that the coordinator of transactions goes by. Times are in milliseconds.
package struct TransactionSettings: Equatable, Sendable {
    /// `transaction.max.timeout.ms`
    package var maximumTimeout: Int32 = 900_000
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`
    package var timeoutInterval: Int64 = 10_000
    /// `transactional.id.expiration.ms`
    package var idExpiration: Int64 = 7 * 24 * 3_600_000
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`
    package var idExpiryInterval: Int64 = 3_600_000

    package init() {}
}
