internal import ApusPrimitives

/// Where the threads of a run pause, and for how long. All its processes share it.
///
/// A race needs a thread that stops between two steps, and another that acts meanwhile. Most steps are those of
/// every produce and fetch, so a *place* is chosen less often the more often it has been reached. Then a truncation
/// gets about as many pauses as an append. Each seed also favours a few places, where it pauses more and longer.
///
/// In half of the seeds, a job of the `loading` lane, such as a truncation, may also *stall* for long enough that leaders change.
///
/// `@unchecked Sendable`: the variables are touched by the one thread that runs.
final class PausePlan: @unchecked Sendable {
    let sabotage: Sabotage
    let judge: Judge
    let trace: (any LogSink)?
    /// While set, pauses are too short to break a promise about time.
    var isGentle = true
    /// While set, no thread pauses by chance.
    var isScripted = false
    /// A thread that is more milliseconds ahead, as after a slow sync, lets the others catch up before its next step.
    var longestLead = Int64.max
    var breakpoint: Breakpoint?
    private(set) var pauseCount = 0
    private(set) var lastStall: (process: String, end: MonotonicTime)?

    private var random: SeededRandom
    private var stallRandom: SeededRandom
    private let salt: UInt64
    /// By the hash of a place: how often it was reached, and how often while another thread paused.
    private var visits = [Int](repeating: 0, count: places)
    private var overlaps = [Int](repeating: 0, count: places)
    /// How often a job that may stall has reached it.
    private var stallVisits = [Int](repeating: 0, count: places)

    private static let places = 4093
    private static let favouriteOneIn: UInt64 = 16
    /// In microseconds.
    private static let lengths: [ClosedRange<Int64>] = [50...2000, 2000...20_000, 20_000...300_000]
    private static let stallLengths: ClosedRange<Int64> = 300_000...1_200_000

    init(seed: UInt64, sabotage: Sabotage, judge: Judge, trace: (any LogSink)?) {
        (self.sabotage, self.judge, self.trace) = (sabotage, judge, trace)
        random = SeededRandom(seed: seed)
        salt = random.next()
        stallRandom = SeededRandom(seed: salt)
    }

    func mayStall(in lane: BackgroundLane) -> Bool {
        lane == .loading && !isGentle && salt.isMultiple(of: 2)
    }

    /// Microseconds for which a job of this process stalls at this place; nil if it goes on.
    func stall(at place: Int, of process: String, now: MonotonicTime) -> Int64? {
        let slot = Self.slot(place)
        stallVisits[slot] += 1
        guard stallRandom.chance(3 + stallVisits[slot]) else { return nil }
        let length =
            Self.stallLengths.lowerBound + Int64(stallRandom.below(Self.stallLengths.count))
        lastStall = (process, now.adding(microseconds: length))
        return length
    }

    /// Microseconds for which a thread pauses at this place; nil if it goes on.
    func pause(at place: Int) -> Int64? {
        let slot = Self.slot(place)
        visits[slot] += 1
        var hash = SeededRandom(seed: salt ^ UInt64(slot))
        let isFavourite = hash.next().isMultiple(of: Self.favouriteOneIn)
        guard random.chance(isFavourite ? 2 + visits[slot] / 16 : 8 + 4 * visits[slot]) else {
            return nil
        }
        let longest = isGentle ? 1 : 2
        let kind = isFavourite ? longest - random.below(2) : random.below(longest)
        pauseCount += 1
        return Self.lengths[kind].lowerBound + Int64(random.below(Self.lengths[kind].count))
    }

    /// Another thread pauses. Returns the microseconds for which this one waits at most until that one is over;
    /// nil if it goes on.
    func overlap(at place: Int) -> Int64? {
        let slot = Self.slot(place)
        overlaps[slot] += 1
        guard random.chance(8 + overlaps[slot] / 2) else { return nil }
        pauseCount += 1
        return Self.lengths[isGentle ? 1 : 2].upperBound
    }

    private static func slot(_ place: Int) -> Int { Int(place.magnitude % UInt(places)) }
}
