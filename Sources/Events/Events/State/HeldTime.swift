internal import ApusPrimitives

// Outer joins, windows and timers give their results after the time that those results have. Until then they
// *hold* that time: the windows and joins that get the results do not move their stream time past it.
//
// A held time is read only while nothing is due. It does not depend on how the state is laid out, so results
// do not either.

/// How early the results can be that a declaration has yet to give.
enum ResultDelay: Sendable {
    /// Each result is this many milliseconds before the time at which it is due.
    case beforeDue(Int64)
    /// No result is more than this many milliseconds before the stream time.
    case beforeStreamTime(Int64)

    var length: Int64 {
        switch self {
        case .beforeDue(let length), .beforeStreamTime(let length): length
        }
    }
}

extension Schedule {
    /// A step reports each change of a held time. One that follows the stream time changes only this often
    /// within its delay.
    private static let changesPerDelay: Int64 = 16
    /// Timers have no delay, and each may have a time of its own. They hold a multiple of this.
    private static let timerUnit: Int64 = 100

    /// No result that it has yet to give is earlier; `.max` if it has none.
    func heldTime() throws -> Int64 {
        guard let delay, case let next = nextTime, next < .max, try blocks?.hasUnmatched() ?? true
        else { return .max }
        switch delay {
        case .beforeDue where followsInput: return max(next, 0) / Self.timerUnit * Self.timerUnit
        case .beforeDue(let length): return max(next, length) - length
        case .beforeStreamTime(let length):
            let unit = max(length / Self.changesPerDelay, 1)
            return max(now - length, 0) / unit * unit
        }
    }

    /// Whether something would be due if its stream time were not held back, by more than this.
    func isHeld(beyond length: Int64) -> Bool {
        !followsInput && wanted - now > length && nextTime <= wanted
    }

    /// The earliest time that its feeders hold, or theirs.
    func timeHeldByFeeders() throws -> Int64 {
        try feeders.reduce(.max) { try min($0, $1.heldTime(), $1.timeHeldByFeeders()) }
    }

    /// A join or windows among its feeders, or theirs, that are more than their own delay behind `time`, and
    /// the stream time at which they would not be.
    func laggingFeeder(behind time: Int64) -> (feeder: Schedule, time: Int64)? {
        for feeder in feeders {
            let needed = time - (feeder.delay?.length ?? 0)
            if !feeder.followsInput, feeder.wanted < needed { return (feeder, needed) }
            if let found = feeder.laggingFeeder(behind: time) { return found }
        }
        return nil
    }
}

/// Stores the feeders of a partition's schedules, and the stream times that they wait to reach. Most jobs have
/// neither, and store nothing.
struct StoredHolds {
    private var stored: Bytes?

    /// Gives the schedules what is stored for them.
    init(of schedules: [Schedule], in state: PartitionState) throws {
        stored = schedules.isEmpty ? nil : try state.get(StateKey.job(.holds))?.detached
        var reader = ByteReader(stored ?? .empty)
        while reader.remaining > 0 {
            let name = try reader.readString(compact: true)
            let wanted = try reader.readInt64().asEventTime
            var feeders: [String] = []
            for _ in 0..<(try reader.readUInt32()) {
                feeders.append(try reader.readString(compact: true))
            }
            guard let number = schedules.firstIndex(where: { $0.name == name }) else { continue }
            schedules[number].wanted = max(wanted, schedules[number].now)
            schedules[number].feeders = schedules[(number + 1)...].filter {
                feeders.contains($0.name)
            }
        }
    }

    mutating func save(_ schedules: [Schedule], in state: PartitionState) throws {
        let held = schedules.filter {
            $0.wanted > $0.now && !$0.followsInput || !$0.feeders.isEmpty
        }
        if held.isEmpty, stored == nil { return }
        var writer = ByteWriter()
        for schedule in held {
            writer.write(string: schedule.name, compact: true)
            writer.write(schedule.wanted)
            writer.write(UInt32(schedule.feeders.count))
            for feeder in schedule.feeders { writer.write(string: feeder.name, compact: true) }
        }
        let bytes = writer.finish()
        let new: Bytes? = held.isEmpty ? nil : bytes
        if new == stored { return }
        try state.set(StateKey.job(.holds), to: new)
        stored = new
    }
}
