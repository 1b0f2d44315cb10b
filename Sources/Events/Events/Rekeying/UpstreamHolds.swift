/// The earliest of the times that a partition's channels hold.
///
/// It looks at all channels only when the last of those that hold that time has moved on.
final class UpstreamHolds {
    private(set) var earliest = Int64.max
    private var channels: [Channel] = []
    /// How many channels hold `earliest`.
    private var holders = 0

    func add(_ channel: Channel) throws {
        try channel.loadHeldTime()
        channels.append(channel)
        count(channel.heldTime)
    }

    func hold(at time: Int64, in channel: Channel) {
        if channel.heldTime == earliest { holders -= 1 }
        channel.hold(at: time)
        count(time)
        if holders > 0 { return }
        earliest = .max
        for channel in channels { count(channel.heldTime) }
    }

    private func count(_ time: Int64) {
        if time < earliest { (earliest, holders) = (time, 0) }
        if time == earliest { holders += 1 }
    }
}
