/// Why a share group has given up on a record.
package enum DeliveryFailure: Sendable {
    case rejected, deliveryLimit
    /// Retention or DeleteRecords has removed it.
    case deleted
}

/// Counts the records that ended without being accepted, and without a dead letter.
package struct DroppedRecords: Equatable, Sendable {
    package private(set) var rejected = 0, exhausted = 0, deleted = 0

    package init() {}

    package mutating func add(_ other: Self) {
        add(other.rejected, .rejected)
        add(other.exhausted, .deliveryLimit)
        add(other.deleted, .deleted)
    }

    mutating func add(_ count: Int, _ failure: DeliveryFailure) {
        switch failure {
        case .rejected: rejected &+= count
        case .deliveryLimit: exhausted &+= count
        case .deleted: deleted &+= count
        }
    }
}
