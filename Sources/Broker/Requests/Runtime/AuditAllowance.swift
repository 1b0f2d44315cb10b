internal import ApusPrimitives

/// What each client may add to the audit topic in an hour, so that it cannot soon push the events of others out.
struct AuditAllowance {
    private static let periodMilliseconds: Int64 = 3_600_000

    private let limit: Int
    private let clientLimit: Int
    private var spent: [ExactString: Int] = [:]
    private var periodEnd = MonotonicTime(nanoseconds: .min)

    /// - Parameter clientLimit: further clients share one allowance.
    init(_ limit: Int, clientLimit: Int) {
        self.limit = limit
        self.clientLimit = clientLimit
    }

    /// Returns false, and takes nothing, if so much is not left.
    mutating func spend(_ amount: Int, of client: String, at now: MonotonicTime) -> Bool {
        if now >= periodEnd {
            (spent, periodEnd) = ([:], now.adding(milliseconds: Self.periodMilliseconds))
        }
        let key = (spent[client.exact] != nil || spent.count < clientLimit ? client : "").exact
        guard spent[key, default: 0] + amount <= limit else { return false }
        spent[key, default: 0] += amount
        return true
    }
}
