internal import ApusPrimitives

/// A part of the network that carries a limited number of bytes a second, in the order of their coming.
///
/// Each `Flow` has one segment in it at most, so the flows take turns and share the rate as TCP connections do.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class Bottleneck: @unchecked Sendable {
    /// The host that sends; nil for every host.
    private let from: String?
    /// The host that receives; nil for every host.
    private let to: String?
    private let bitsPerSecond: Int64
    private var busyUntil = MonotonicTime(nanoseconds: 0)

    init(from: String?, to: String?, bitsPerSecond: Int64) {
        self.from = from
        self.to = to
        self.bitsPerSecond = bitsPerSecond
    }

    func lies(between sender: String, and receiver: String) -> Bool {
        from ?? sender == sender && to ?? receiver == receiver
    }

    /// Queues a segment, and returns when it has passed.
    func admit(byteCount: Int, at now: MonotonicTime) -> MonotonicTime {
        let microseconds = Int64(byteCount) * 8_000_000 / bitsPerSecond
        busyUntil = max(busyUntil, now).adding(microseconds: microseconds)
        return busyUntil
    }
}
