package import ApusWireProtocol

/// What a partition leader's answer means for a transaction's marker.
package enum MarkerFate: Sendable {
    /// It is written, or never can be.
    case done
    /// It is to be sent again, to the leader of that moment.
    case again
    /// Another coordinator is in charge of the transaction.
    case fenced

    package init(_ code: ErrorCode) {
        switch code {
        case .noError, .unsupportedForMessageFormat, .unsupportedVersion: self = .done
        // The producer is in a later epoch there, so nothing of this transaction is open.
        case .invalidProducerEpoch: self = .done
        case .transactionCoordinatorFenced: self = .fenced
        default: self = .again
        }
    }
}
