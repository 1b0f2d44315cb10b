internal import ApusPrimitives

/// The keys of one `Schedule` that are due at later times. It also stores the schedule's stream time.
///
/// The state can only be read by key, so timers are stored in numbered pages. Memory holds each page's
/// earliest time, and the pages in use. Numbers of empty pages are used again.
///
/// Invariant: `earliest` has an element with the first time of every page that is not empty. It may
/// have outdated elements too.
final class Timers {
    private struct Timer {
        let time: Int64
        let key: Bytes
    }

    private static let pageTimers = 128
    private static let pageBytes = 32 << 10

    private let state: PartitionState
    private let keys: StateKey
    private let rules: Bytes
    /// The stream time as of the last `save`.
    private(set) var storedTime: Int64 = 0
    /// The stream time at which `formerRules` gave way to `rules`; nil if they never applied.
    @safe @exclusivity(unchecked) private(set) var upgradeTime: Int64?
    private var isUpgrading = false
    private var isChanged = false
    /// The first time of each page; nil if it is empty.
    private var firstTimes: [Int64?] = []
    @safe @exclusivity(unchecked) private var earliest = MinHeap<Timed>()
    /// Empty pages, except `filling`.
    private var free = MinHeap<Int>()
    private var filling = 0
    private var fillingBytes = 0
    /// The pages that have changed since `save`, each sorted by time.
    private var open: [Int: [Timer]] = [:]

    /// - Parameters:
    ///   - rules: whatever decides when keys are due. Under other rules a window that has closed
    ///     could open again, so the stored ones must be the same.
    ///   - formerRules: the same rules as an earlier layout stored them.
    init(_ name: String, rules: Bytes, formerRules: Bytes?, in state: PartitionState) throws {
        (keys, self.rules, self.state) = (StateKey(name: name), rules, state)
        var count: Int64 = 1
        if var clock = try state.get(keys(.clock)).map({ ByteReader($0) }) {
            storedTime = try clock.readInt64().asEventTime
            count = try clock.readInt64()
            filling = Int(clamping: try clock.readInt64())
            let stored = try clock.readBytes(count: clock.remaining)
            if stored == formerRules {
                upgradeTime = storedTime
                isUpgrading = true
                isChanged = true
            } else if stored == rules {
                upgradeTime = try state.get(keys(.upgrade)).map { stored in
                    var reader = ByteReader(stored)
                    return try reader.readInt64().asEventTime
                }
            } else {
                throw EventLogError(
                    .invalidArgument,
                    "the state of \(name) was made with another shape, length or grace; go back to "
                        + "those, or give it or the job a new name")
            }
        }
        guard count <= Int32.max, filling >= 0, filling < count else {
            throw EventLogError(.decodingFailed, "the timers of a job's state are damaged")
        }
        for number in 0..<Int(count) {
            let timers = try load(number)
            firstTimes.append(nil)
            setFirstTime(of: number, to: timers.first?.time)
            if number == filling { fillingBytes = timers.reduce(0) { $0 + $1.key.count } }
            state.trim()
        }
    }

    /// No timer is earlier. It may be the time of one that is gone.
    var earliestTime: Int64 { earliest.min?.time ?? .max }

    /// The time of the earliest timer.
    var nextTime: Int64? {
        while let next = earliest.min, firstTimes[next.number] != next.time { earliest.removeMin() }
        return earliest.min?.time
    }

    func add(_ key: Bytes, at time: Int64) throws {
        var timers = try take(filling)
        if timers.count >= Self.pageTimers || (fillingBytes >= Self.pageBytes && !timers.isEmpty) {
            open[filling] = timers
            (filling, fillingBytes, timers) = (free.min ?? firstTimes.count, 0, [])
            free.removeMin()
            if filling == firstTimes.count { firstTimes.append(nil) }
        }
        let place = (timers.lastIndex { $0.time <= time } ?? -1) + 1
        timers.insert(Timer(time: time, key: key), at: place)
        (open[filling], isChanged) = (timers, true)
        fillingBytes += key.count
        state.expectChange(ofBytes: 12 + key.count)
        setFirstTime(of: filling, to: timers[0].time)
    }

    /// Removes the earliest timer.
    func takeFirst() throws -> (time: Int64, key: Bytes)? {
        while let next = earliest.min {
            guard firstTimes[next.number] == next.time else {
                earliest.removeMin()
                continue
            }
            var timers = try take(next.number)
            let timer = timers.isEmpty ? nil : timers.removeFirst()
            open[next.number] = timers
            setFirstTime(of: next.number, to: timers.first?.time)
            guard let timer else { continue }
            if next.number == filling { fillingBytes -= timer.key.count }
            return (timer.time, timer.key)
        }
        return nil
    }

    /// Puts its changes into the state.
    func save(streamTime: Int64) throws {
        for (number, timers) in open.sorted(by: { $0.key < $1.key }) {
            var writer = ByteWriter(capacity: Self.size(of: timers))
            for timer in timers {
                writer.write(timer.time)
                writer.write(bytes: timer.key, compact: false)
            }
            try state.set(
                keys(.timerPage, Int64(number)), to: timers.isEmpty ? nil : writer.finish())
        }
        open = [:]
        if isUpgrading { try state.set(keys(.upgrade), to: upgradeTime.map { Bytes(numbers: $0) }) }
        isUpgrading = false
        guard isChanged || streamTime != storedTime else { return }
        storedTime = streamTime
        try state.set(
            keys(.clock),
            to: Bytes(numbers: streamTime, Int64(firstTimes.count), Int64(filling), rest: rules))
        isChanged = false
    }

    private func setFirstTime(of number: Int, to time: Int64?) {
        if let time, time != firstTimes[number] {
            earliest.insert(Timed(time: time, number: number))
        }
        if time == nil, number != filling { free.insert(number) }
        firstTimes[number] = time
    }

    private func take(_ number: Int) throws -> [Timer] {
        if let timers = open.removeValue(forKey: number) { return timers }
        let timers = try load(number)
        // `save` writes the whole page, however little of it changes.
        state.expectChange(ofBytes: Self.size(of: timers))
        return timers
    }

    private static func size(of timers: [Timer]) -> Int {
        timers.reduce(0) { $0 + 12 + $1.key.count }
    }

    private func load(_ number: Int) throws -> [Timer] {
        var reader = ByteReader(try state.get(keys(.timerPage, Int64(number))) ?? .empty)
        var timers: [Timer] = []
        while reader.remaining > 0 {
            timers.append(
                Timer(time: try reader.readInt64(), key: try reader.readBytes(compact: false)))
        }
        return timers
    }
}
