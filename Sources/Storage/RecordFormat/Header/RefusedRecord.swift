package import ApusPrimitives

/// A record that breaks one of the `RecordRules`.
package struct RefusedRecord: Sendable, Equatable, CustomStringConvertible {
    package enum Reason: Sendable, Equatable {
        case noKey
        case timestamp(Timestamp, earliest: Timestamp, latest: Timestamp)
        case unreadableDueTime
        case dueTime(Timestamp, latest: Timestamp)
    }

    /// Of one batch no more are named.
    package static let mostNamed = 1000

    /// The record's number in its batch.
    package let index: Int
    package let reason: Reason

    package var isOutOfTime: Bool {
        if case .timestamp = reason { true } else { false }
    }

    package var description: String {
        switch reason {
        case .noKey: "record \(index) has no key"
        case .timestamp(let timestamp, let earliest, let latest):
            "record \(index) has the timestamp \(timestamp), \(earliest) to \(latest) expected"
        case .unreadableDueTime:
            "record \(index) has an apus-due-time that is not milliseconds since 1970 in decimal "
                + "digits, such as 1714559400000; seconds and delays are refused"
        case .dueTime(let due, let latest):
            "record \(index) is due at \(due), after \(latest): it may wait for nine tenths of the "
                + "topic's retention.ms, and 365 days at most"
        }
    }
}
