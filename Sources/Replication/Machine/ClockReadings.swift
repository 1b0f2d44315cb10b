package import ApusPrimitives

/// What a broker knows of the clocks of other brokers, and the cluster's time that follows from it.
/// Performs no I/O.
///
/// Inputs: which brokers there are, and their readings. A reading is kept against the monotonic clock, so
/// it stays valid when this machine's time of day jumps.
///
/// | state | the cluster's time |
/// |---|---|
/// | no other broker, or only Kafka's, which do not tell their time | this broker's, without a recent jump ahead (`SteadyClock`) |
/// | other brokers, but no reading yet | unconfirmed; after `patience`, this broker's |
/// | readings | the span from this broker's time to the median of all clocks, or to both in the middle |
///
/// So `earliest` is too late only if this broker's clock and most of all are ahead, and `stamp` is too early
/// only if they are behind.
package struct ClockReadings: Sendable {
    /// A time of day minus the monotonic time, in milliseconds. It is a range, because the other clock was
    /// read at some moment between the request and the response.
    private typealias Reading = ClosedRange<Int64>

    /// Clocks agree if they differ by at most this many milliseconds.
    package static let tolerance: Int64 = 1000
    /// After this many milliseconds without a reading, a broker goes by its own clock.
    package static let patience: Int64 = 300_000
    /// How many other brokers are asked.
    private static let peerLimit = 4

    /// The brokers to ask, in order.
    package private(set) var peers: [BrokerID] = []
    private var readings: [BrokerID: Reading] = [:]
    /// Those that responded without their time.
    private var timeless: Set<BrokerID> = []
    /// nil while no other broker is registered.
    private var patienceEnd: MonotonicTime?
    private var steady = SteadyClock()

    package init() {}

    /// Returns whether `peers` has changed.
    ///
    /// - Parameters:
    ///   - active: the other brokers that are not fenced.
    ///   - isAlone: no other broker is registered.
    package mutating func brokersChanged(
        active: [BrokerID], isAlone: Bool, at now: MonotonicTime
    ) -> Bool {
        let before = exchange(&peers, with: Array(active.sorted().prefix(Self.peerLimit)))
        patienceEnd = isAlone ? nil : patienceEnd ?? now.adding(milliseconds: Self.patience)
        if isAlone || !peers.isEmpty { timeless.formIntersection(peers) }
        if isAlone { readings = [:] } else { forgetFormerPeers() }
        return peers != before
    }

    /// Old readings count until the present peers have replaced them, so the last survivor keeps what it knows.
    /// That is safe, because a reading can only make `earliest` earlier and `stamp` later.
    private mutating func forgetFormerPeers() {
        let present = readings.filter { peers.contains($0.key) }
        if !present.isEmpty || !peers.isEmpty && peers.allSatisfy(timeless.contains) {
            readings = present
        }
    }

    /// - Parameter wall: the time in a response, which is negative if the broker does not tell it.
    package mutating func received(
        _ wall: Timestamp, from broker: BrokerID, asked: MonotonicTime, at now: MonotonicTime
    ) {
        guard peers.contains(broker) else { return }
        // The upper bound keeps the arithmetic from overflowing.
        if (0..<Int64.max / 2).contains(wall.rawValue) {
            readings[broker] = Self.offset(wall, now)...Self.offset(wall, min(asked, now))
        } else {
            timeless.insert(broker)
        }
        forgetFormerPeers()
    }

    /// Takes a reading of this broker's own clock. `time` doubts only the jumps that these readings show.
    package mutating func read(own: Timestamp, at now: MonotonicTime) {
        steady.read(Self.offset(own, now), at: now)
    }

    /// It allocates nothing while the clocks agree.
    package func time(own: Timestamp, at now: MonotonicTime) -> ClusterTime {
        if readings.isEmpty {
            let isSole =
                patienceEnd.map { $0 <= now } ?? true
                || (!timeless.isEmpty && peers.allSatisfy(timeless.contains))
            guard isSole else { return .unconfirmed(own) }
            let lead = steady.lead(of: Self.offset(own, now))
            return ClusterTime(earliest: Timestamp(own.rawValue - lead), stamp: own)
        }
        let median = median(own: own, at: now)
        return ClusterTime(
            earliest: Timestamp(own.rawValue + min(median.lowerBound, 0)),
            stamp: Timestamp(own.rawValue + max(median.upperBound, 0)))
    }

    /// How many milliseconds the median of all clocks is ahead of this broker's.
    package func median(own: Timestamp, at now: MonotonicTime) -> ClosedRange<Int64> {
        let offset = Self.offset(own, now)
        func lead(of reading: Reading) -> ClosedRange<Int64> {
            let (low, high) = (reading.lowerBound - offset, reading.upperBound - offset)
            return low <= Self.tolerance && high >= -Self.tolerance ? 0...0 : low...high
        }
        if readings.values.allSatisfy({ lead(of: $0) == 0...0 }) { return 0...0 }
        let leads = readings.values.map(lead) + [0...0]
        let low = leads.map(\.lowerBound).sorted()[(leads.count - 1) / 2]
        return low...leads.map(\.upperBound).sorted()[leads.count / 2]
    }

    private static func offset(_ wall: Timestamp, _ time: MonotonicTime) -> Int64 {
        wall.rawValue - time.nanoseconds / 1_000_000
    }
}
