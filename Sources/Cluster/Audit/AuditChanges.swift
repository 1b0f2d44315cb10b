/// The changes of one request.
///
/// Successes and failures have limits of their own, so a client cannot hide a change among many that fail.
package struct AuditChanges: Sendable {
    /// More than the controller takes in one request.
    private static let successLimit = 50_000
    private static let failureLimit = 100

    package private(set) var listed: [AuditChange] = []
    private var successCount = 0
    private var uncertainCount = 0
    private var failureCount = 0

    package init() {}

    package var isEmpty: Bool { listed.isEmpty }
    /// How many are beyond the limits.
    var omittedCount: Int { successCount + uncertainCount + failureCount - listed.count }

    package var outcome: AuditEvent.Outcome {
        if successCount > 0 { return uncertainCount + failureCount == 0 ? .success : .partial }
        return uncertainCount > 0 ? .unknown : .failure
    }

    /// - Parameters:
    ///   - error: nil after success.
    ///   - isUncertain: the change may have been made in spite of the error.
    package mutating func add(
        _ change: @autoclosure () -> AuditChange, error: String?, isUncertain: Bool = false
    ) {
        if error == nil {
            successCount += 1
        } else if isUncertain {
            uncertainCount += 1
        } else {
            failureCount += 1
        }
        let isKept =
            error == nil || isUncertain
            ? successCount + uncertainCount <= Self.successLimit : failureCount <= Self.failureLimit
        guard isKept else { return }
        var change = change()
        change.error = error
        listed.append(change)
    }
}
