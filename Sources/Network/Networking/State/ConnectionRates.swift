internal import ApusPrimitives

/// How many new connections a second are taken (KIP-612); nil for no limit. One second's worth
/// may come at once.
package struct ConnectionRates: Hashable, Sendable {
    /// `max.connection.creation.rate`. Beyond it, accepting is delayed. As in Kafka no delay is
    /// longer than a second, so 0 acts as 1.
    package var total: Int?
    /// The default quota `connection_creation_rate`. Beyond it, a connection is held for up to a
    /// second and then closed.
    package var perAddress: Int?
    /// The quotas of single addresses, spelt as `Connection.peerAddress` is.
    package var overrides: [String: Int]

    package init(total: Int? = nil, perAddress: Int? = nil, overrides: [String: Int] = [:]) {
        self.total = total
        self.perAddress = perAddress
        self.overrides = overrides
    }
}

/// A token bucket that holds one second's worth of connections.
struct ConnectionBucket {
    private static let second: Int64 = 1_000_000_000
    /// When the bucket is full again, in nanoseconds.
    private var fullAt = Int64.min

    /// Milliseconds until the next connection is within `rate`; nil if it is now.
    func delay(rate: Int, at now: MonotonicTime) -> Int64? {
        var after = self
        after.take(rate: rate, at: now)
        let excess = after.fullAt - now.nanoseconds - Self.second
        return excess > 0 ? (min(excess, Self.second) + 999_999) / 1_000_000 : nil
    }

    mutating func take(rate: Int, at now: MonotonicTime) {
        fullAt = max(fullAt, now.nanoseconds) + Self.second / Int64(max(rate, 1))
    }
}

/// The buckets of the addresses that have connected lately.
///
/// A bucket is full after a second without use, and can be forgotten. So there are two
/// generations, and the older one is dropped at most once a second. Addresses that find no room in
/// a generation share one bucket.
struct AddressBuckets {
    static let generationLimit = 16_384
    private static let shared = ""

    private var current: [String: ConnectionBucket] = [:]
    private var previous: [String: ConnectionBucket] = [:]
    private var generationEnds = MonotonicTime(nanoseconds: .min)

    var count: Int { current.count + previous.count }

    /// Counts a connection, or refuses it if its address is beyond its rate.
    mutating func take(
        _ address: String, _ rates: ConnectionRates, at now: MonotonicTime
    ) -> ConnectionLimits.Refusal? {
        let own = rates.overrides[address]
        guard let rate = own ?? rates.perAddress else { return nil }
        if now >= generationEnds {
            (previous, current) = (current, [:])
            generationEnds = now.adding(milliseconds: 1000)
        }
        let hasRoom = own != nil || current[address] != nil || current.count < Self.generationLimit
        let key = hasRoom ? address : Self.shared
        var bucket = current[key] ?? previous[key] ?? ConnectionBucket()
        if let delay = rate > 0 ? bucket.delay(rate: rate, at: now) : 1000 {
            return .rate(address, limit: rate, holdMilliseconds: delay)
        }
        bucket.take(rate: rate, at: now)
        current[key] = bucket
        return nil
    }
}
