/// The time of day as a cluster knows it: no earlier than `earliest`, and no later than `stamp`.
/// The two are equal while the clocks agree.
///
/// Whatever deletes by age demands this type, so a node's own `Clock.wall()` does not compile there.
/// Ages are counted from a `stamp` up to `earliest`. Doubt about the time therefore delays a deletion,
/// and never brings it forward. Time-outs go by `MonotonicTime` instead.
///
/// `TidyTests` lists the files that may create one.
public struct ClusterTime: Equatable, Sendable {
    /// The time that has certainly come. It is `.none` if nothing is certain.
    public let earliest: Timestamp
    /// The time to store in anything that expires later.
    public let stamp: Timestamp

    /// The result of comparing the clocks of several nodes.
    public init(earliest: Timestamp, stamp: Timestamp) {
        self.earliest = earliest
        self.stamp = stamp
    }

    /// The time of an embedded store or a single node, which has no other clock to compare with.
    public init(soleClock time: Timestamp) { self.init(earliest: time, stamp: time) }

    /// The time of a clock that has not been compared yet. Nothing is old by it.
    public static func unconfirmed(_ time: Timestamp) -> ClusterTime {
        ClusterTime(earliest: .none, stamp: time)
    }

    public var isConfirmed: Bool { earliest != .none }

    /// Whether `time` has certainly come.
    public func hasReached(_ time: Timestamp) -> Bool { isConfirmed && time <= earliest }
}
