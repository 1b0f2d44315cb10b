/// The node's settings for share groups (KIP-932). Times are in milliseconds.
package struct ShareGroupSettings: Equatable, Sendable {
    /// `group.share.session.timeout.ms`
    package var sessionTimeout: Int32 = 45_000
    /// `group.share.heartbeat.interval.ms`
    package var heartbeatInterval: Int32 = 5_000
    /// `group.share.assignment.interval.ms`: the least time between two assignments of a group.
    package var assignmentInterval: Int32 = 1_000
    /// `group.share.max.size`
    package var maximumSize: Int32 = 200
    /// `group.share.max.share.sessions`, for each broker.
    package var maximumSessions: Int32 = 2_000
    /// `group.share.record.lock.duration.ms`
    package var lockDuration: Int32 = 30_000
    /// `group.share.delivery.count.limit`
    package var deliveryLimit: Int16 = 5
    /// `group.share.partition.max.record.locks`
    package var maximumLocks: Int32 = 2_000
    /// `group.share.retry.backoff.ms`; 0 turns backoff off.
    package var firstBackoff: Int32 = 500
    /// `group.share.retry.backoff.multiplier`
    package var backoffMultiplier: Int32 = 3
    /// `group.share.retry.backoff.max.ms`
    package var longestBackoff: Int32 = 60_000
    /// `group.share.keep.failed.records`
    package var keepsFailedRecords = true
    /// `errors.deadletterqueue.topic.name.prefix`
    package var deadLetterPrefix = "dlq."
    /// `errors.deadletterqueue.auto.create.topics.enable`
    package var createsDeadLetterTopics = false

    // These can be set only for a single group.

    /// `share.auto.offset.reset`
    package var offsetReset = OffsetReset.earliest
    /// `share.isolation.level`
    package var readsCommitted = true
    /// `share.renew.acknowledge.enable`
    package var allowsRenewal = true
    /// `errors.deadletterqueue.topic.name`
    package var deadLetterTopic: String?
    /// `errors.deadletterqueue.copy.record.enable`
    package var copiesDeadLetters = false

    /// Where a group starts in a partition that it has not read yet.
    package enum OffsetReset: Equatable, Sendable {
        case earliest, latest
        /// At the first record that is no older than this.
        case byDuration(milliseconds: Int64)
    }

    package init() {}

    /// How long a record waits after so many deliveries.
    package func backoff(afterDeliveries count: Int16) -> Int64 {
        var wait = Int64(firstBackoff)
        for _ in 1..<max(min(count, 32), 1) where wait < longestBackoff {
            wait *= Int64(backoffMultiplier)
        }
        return min(wait, Int64(longestBackoff))
    }
}
