/// Closures that a consumer calls when something happens outside its loop.
///
/// They run on a task of the consumer, possibly while the loop works on other partitions. A
/// rebalance waits for `assigned`, `revoked` and `lost`. Heartbeats go on meanwhile.
public struct ConsumerHooks: Sendable {
    /// A hook of a rebalance.
    public typealias Rebalance = @Sendable (PartitionChange) async -> Void

    /// Called after each rebalance with the partitions that are new, which may be none. They are not
    /// read until it returns, so it may seek or pause them.
    public var assigned: Rebalance?
    /// Called before partitions are given up, also at the end of the scope. The loop has finished
    /// with their records, and gets no more. It may commit. Automatic commits follow it.
    public var revoked: Rebalance?
    /// Called when partitions may already belong to another member. They can no longer be committed.
    /// It is called at once, even while the loop or another hook is working on them.
    public var lost: Rebalance?
    /// Called when the consumer skips records that are gone, or has read records that are gone. It
    /// must return quickly.
    public var dataLost: (@Sendable (DataLoss) -> Void)?
    /// Called when a commit fails for which nobody is waiting. It must return quickly.
    public var commitFailed: (@Sendable (KafkaError) -> Void)?
    /// Called with a classic member's id before each JoinGroup, and so before the group waits for it.
    package var willJoin: (@Sendable (String) -> Void)?

    /// Creates hooks. All are optional.
    public init(
        assigned: Rebalance? = nil, revoked: Rebalance? = nil, lost: Rebalance? = nil,
        dataLost: (@Sendable (DataLoss) -> Void)? = nil,
        commitFailed: (@Sendable (KafkaError) -> Void)? = nil
    ) {
        (self.assigned, self.revoked, self.lost) = (assigned, revoked, lost)
        (self.dataLost, self.commitFailed) = (dataLost, commitFailed)
    }
}

/// The partitions that a rebalance hook is called for.
public struct PartitionChange: Sendable {
    /// In order.
    public let partitions: [KafkaPartition]
    /// The consumer, to seek, pause or commit. Its `commit()` leaves out what the loop is working on.
    public let consumer: KafkaConsumer
}

extension KafkaEvent.Kind {
    /// A member's partitions were assigned, revoked or lost.
    public static let rebalance = Self("rebalance")
    /// A partition's log no longer has the offset that a consumer had come to.
    public static let dataLost = Self("dataLost")
    /// A commit has failed for which nobody was waiting.
    public static let commitFailed = Self("commitFailed")
}

extension KafkaError.Kind {
    /// The partition is not assigned to this consumer, or the group has gone on without it.
    public static let notAssigned = Self("notAssigned")
}
