/// What a ResendShareRecords request does.
package enum ResendAction: Int8, Sendable {
    /// Gives kept records their deliveries again.
    case resendKept
    /// Finishes kept records without a delivery.
    case discardKept
    /// Appends the records of dead letters to the partitions that they came from.
    case resendLetters
}

extension ResendShareRecordsResponse: RefusableResponse {}
