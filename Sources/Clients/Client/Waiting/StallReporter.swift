internal import ApusPrimitives

/// Something that keeps failing, and is still being retried.
struct Stall: Sendable {
    /// Most changes of leader or coordinator are over sooner, and are not worth a report.
    static let thresholdMilliseconds: Int64 = 5000

    /// The last failure.
    let cause: ClientError
    /// When the last failure was.
    let time: MonotonicTime
    /// From the first failure to the last.
    var milliseconds: Int64 = 0
}

/// Turns the stalls of one producer or consumer into events. Performs no I/O.
///
/// States: *flowing*; *stalled*, since the last `stalled` event. Input: the present stalls. Effects:
/// `stalled` at the first stall and then at most twice a minute, and `resumed` when none is left.
struct StallReporter: Sendable {
    private static let reminderMilliseconds: Int64 = 30_000

    private let subject: String
    private var reportedAt: MonotonicTime?

    /// - Parameter subject: such as "the producer".
    init(_ subject: String) { self.subject = subject }

    var isStalled: Bool { reportedAt != nil }

    mutating func event(for stalls: [Stall], now: MonotonicTime) -> KafkaEvent? {
        guard let last = stalls.map(\.time).max() else {
            guard reportedAt.take() != nil else { return nil }
            return KafkaEvent(
                kind: .resumed, level: .info, message: "\(subject) is not held up now")
        }
        if let reportedAt, last < reportedAt.adding(milliseconds: Self.reminderMilliseconds) {
            return nil
        }
        reportedAt = now
        var causes: [String] = []
        for stall in stalls.sorted(by: { $0.milliseconds > $1.milliseconds }).prefix(3) {
            let seconds = stall.milliseconds / 1000
            causes.append(seconds > 0 ? "\(stall.cause), for \(seconds) s" : "\(stall.cause)")
        }
        if stalls.count > causes.count { causes.append("and \(stalls.count - causes.count) more") }
        let message = "\(subject) is held up, and keeps trying: \(causes.joined(separator: "; "))"
        return KafkaEvent(kind: .stalled, level: .warning, message: message)
    }
}

extension KafkaEvent.Kind {
    /// A producer or a consumer has been retrying for five seconds, has had a request time out, or
    /// waits for a topic that does not exist. It is repeated twice a minute while that lasts.
    public static let stalled = Self("stalled")
    /// What a `stalled` event has reported is over.
    public static let resumed = Self("resumed")
}
