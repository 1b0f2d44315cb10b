package import ApusPrimitives

/// A brake on guessing passwords: it counts the logins that failed in the last minute.
package struct LoginAttempts: Sendable {
    package static let limitPerAddress = 5
    package static let limitInAll = 100

    private var attempts: [(address: String, time: MonotonicTime)] = []

    package init() {}

    /// Returns whether the attempt is allowed. It counts as failed until `succeeded`, so that sending
    /// many at once gains nothing.
    package mutating func begin(from address: String, at now: MonotonicTime) -> Bool {
        attempts.removeAll { now.milliseconds(since: $0.time) >= 60_000 }
        guard attempts.count < Self.limitInAll,
            attempts.count(where: { $0.address == address }) < Self.limitPerAddress
        else { return false }
        attempts.append((address, now))
        return true
    }

    /// Takes back one attempt of the address.
    package mutating func succeeded(from address: String) {
        if let own = attempts.lastIndex(where: { $0.address == address }) {
            attempts.remove(at: own)
        }
    }
}
