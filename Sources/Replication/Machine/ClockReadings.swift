package import ApusPrimitives

/// What a broker knows of the clocks of other brokers, and the cluster's time that follows from it.
/// Performs no I/O.
///
/// Inputs: which brokers there are, and their readings. A reading is kept against the monotonic clock, so
/// it stays valid when this machine's time of day jumps.
///
/// | state | the cluster's time |
/// |---|---|
/// | no other broker, or only Kafka's, which do not tell their time | this broker's |
/// | other brokers, but no reading yet | unconfirmed; after `patience`, this broker's |
/// | readings | the median of all clocks. Of an even number, the span between the two in the middle |
///
/// If this broker's clock has jumped since a reading, the other one may have jumped too. That reading then
/// spans both times. So one wrong clock never makes `earliest` too late, or `stamp` too early.
package struct ClockReadings: Sendable {
    /// Each value is a time of day minus the monotonic time, in milliseconds.
    private struct Reading {
        /// The other clock was read at some moment between the request and the response.
        let theirs: ClosedRange<Int64>
        let own: Int64
    }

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
        // The last survivor keeps what it knows.
        if isAlone || !peers.isEmpty {
            readings = readings.filter { peers.contains($0.key) }
            timeless.formIntersection(peers)
        }
        return peers != before
    }

    /// - Parameter wall: the time in a response, which is negative if the broker does not tell it.
    package mutating func received(
        _ wall: Timestamp, from broker: BrokerID, asked: MonotonicTime, own: Timestamp,
        at now: MonotonicTime
    ) {
        guard peers.contains(broker) else { return }
        // The upper bound keeps the arithmetic from overflowing.
        guard (0..<Int64.max / 2).contains(wall.rawValue) else {
            timeless.insert(broker)
            return
        }
        let theirs = Self.offset(wall, now)...Self.offset(wall, min(asked, now))
        readings[broker] = Reading(theirs: theirs, own: Self.offset(own, now))
    }

    /// It allocates nothing while the clocks agree.
    package func time(own: Timestamp, at now: MonotonicTime) -> ClusterTime {
        if readings.isEmpty {
            let isSole =
                patienceEnd.map { $0 <= now } ?? true
                || (!timeless.isEmpty && peers.allSatisfy(timeless.contains))
            return isSole ? ClusterTime(soleClock: own) : .unconfirmed(own)
        }
        let offset = Self.offset(own, now)
        if readings.values.allSatisfy({ Self.span(of: $0, beside: offset) == offset...offset }) {
            return ClusterTime(earliest: own, stamp: own)
        }
        let spans = readings.values.map { Self.span(of: $0, beside: offset) } + [offset...offset]
        let earliest = spans.map(\.lowerBound).sorted()[(spans.count - 1) / 2]
        let latest = spans.map(\.upperBound).sorted()[spans.count / 2]
        return ClusterTime(
            earliest: Timestamp(own.rawValue + (earliest - offset)),
            stamp: Timestamp(own.rawValue + (latest - offset)))
    }

    /// Where another broker's clock may be now.
    private static func span(of reading: Reading, beside own: Int64) -> ClosedRange<Int64> {
        let (low, high) = (reading.theirs.lowerBound, reading.theirs.upperBound)
        if low - tolerance <= own, own <= high + tolerance { return own...own }
        let hasJumped = abs(own - reading.own) > tolerance
        return hasJumped ? min(low, own)...max(high, own) : reading.theirs
    }

    private static func offset(_ wall: Timestamp, _ time: MonotonicTime) -> Int64 {
        wall.rawValue - time.nanoseconds / 1_000_000
    }
}
