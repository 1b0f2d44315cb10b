/// All that a process gets from outside, apart from sockets (those are in `Networking`).
///
/// The server takes its world as a value and uses nothing else, so the same code runs on POSIX and
/// in a simulator with virtual time and a faulty disk.
public struct World: Sendable {
    public let clock: any Clock
    public let random: any RandomSource
    public let files: any FileSystem
    public let background: any BackgroundWork
    public let log: any LogSink

    public init(
        clock: any Clock, random: any RandomSource, files: any FileSystem,
        background: any BackgroundWork, log: any LogSink
    ) {
        self.clock = clock
        self.random = random
        self.files = files
        self.background = background
        self.log = log
    }
}

/// A point on a clock that only goes forward, in nanoseconds from an arbitrary start.
public struct MonotonicTime: Hashable, Comparable, Sendable {
    public var nanoseconds: Int64
    @inlinable public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }
    @inlinable public static func < (left: Self, right: Self) -> Bool {
        left.nanoseconds < right.nanoseconds
    }
    @inlinable public func adding(milliseconds: Int64) -> MonotonicTime {
        // Saturates: a timeout of Int64.max milliseconds means "never", not "in the past".
        let (product, overflow) = milliseconds.multipliedReportingOverflow(by: 1_000_000)
        let (sum, overflow2) = nanoseconds.addingReportingOverflow(product)
        return MonotonicTime(nanoseconds: overflow || overflow2 ? Int64.max : sum)
    }
    /// Whole milliseconds from `earlier` to here, rounded down.
    @inlinable public func milliseconds(since earlier: MonotonicTime) -> Int64 {
        (nanoseconds - earlier.nanoseconds) / 1_000_000
    }
}

/// The time. Both readings may be taken from any thread.
public protocol Clock: Sendable {
    /// For timeouts and measuring: never goes back.
    func monotonic() -> MonotonicTime
    /// For timestamps in records: may jump either way.
    func wall() -> Timestamp
    /// Lets about so much time pass: blocks the calling thread, or moves a virtual clock. Never on
    /// an event loop.
    func pause(milliseconds: Int64)
    /// Blocks for less than a second, so that other threads can get ahead. A virtual clock returns at once.
    func linger(nanoseconds: Int)
}

extension Clock {
    /// For clocks that only others move: returns at once.
    public func pause(milliseconds: Int64) {}
    public func linger(nanoseconds: Int) {}
}

/// Random bits. May be asked from any thread.
public protocol RandomSource: Sendable {
    func next() -> UInt64
}

/// What a background job is for. Each lane has a few threads of its own, so jobs that block in one
/// hold up no job in another.
public enum BackgroundLane: Int, CaseIterable, Sendable {
    /// The metadata log and the election's file: votes, and changes of topics and settings, wait for
    /// it.
    case quorum
    /// What committed metadata asks for, in its order: above all to make the logs of new topics.
    case publication
    /// Flushes that answers wait for.
    case durability
    /// Batches of producers that take too long for an event loop.
    case producing
    /// Other requests that do: those that name very many things, and lookups that read records.
    case requests
    /// Reading what groups had stored, and getting to the disk what a full one did not take.
    case loading
    /// Retention, deletion, checkpoints, and questions about the disk. None takes long.
    case maintenance
    /// Compaction. It may take hours where it is throttled.
    case cleaning
    /// Looking up host names. A name server that is away takes many seconds to say nothing.
    case lookup
    /// Checks that disks respond. A disk that hangs may block every thread of the other lanes.
    case probing
    /// Syncs of one round that run side by side. Nobody waits for one to begin.
    case syncing
    /// Cutting records for an archive, and digests of what is uploaded.
    case archiving
    /// The files of an object store in a directory, which may be on a network that hangs.
    case objects
    /// Steps of coordinators that take too long for an event loop. A whole shard waits for each.
    case coordinating
    /// Writing growing segments back to the disk, ahead of any sync, and emptying journals. No acknowledgement waits for it.
    case writeBack

    /// Threads that the lane may have, unless it is widened. A job that finds them all at work waits.
    public var threadCount: Int {
        switch self {
        case .quorum, .publication: 1
        // A log directory that is written without pause keeps one for as long.
        case .durability: 16
        // Each may take three times the memory of the longest request.
        case .producing: 2
        case .requests: 2
        case .loading: 4
        case .maintenance: 2
        // As many as `log.cleaner.threads` may ask for.
        case .cleaning: 64
        case .lookup: 4
        // One for each log directory that hangs.
        case .probing: 64
        case .syncing: 7
        case .archiving: 2
        case .objects: 8
        case .coordinating: 2
        // One for each log directory, and eight while it empties its journal.
        case .writeBack: 64
        }
    }

    /// By how much its threads are nicer than event loops, which come first where processors are short.
    var niceness: Int {
        switch self {
        case .requests, .cleaning, .archiving: 10
        case .producing, .coordinating: 4
        default: 0
        }
    }
}

/// Runs what blocks (recovery, fsync, deletion) away from the event loops.
public protocol BackgroundWork: Sendable {
    /// Runs `job` once on a thread of `lane`, in no promised order with other jobs.
    ///
    /// Returns false, and does not run it, when too many wait there already.
    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool
    /// Runs `body` once for each number below `count`, several at a time where there are several
    /// processors, and returns when all are done. Blocks.
    func concurrently(_ count: Int, _ body: @Sendable (Int) -> Void)
    /// How many threads the lane may have.
    func width(of lane: BackgroundLane) -> Int
    /// Lets the lane have at least so many threads.
    func widen(_ lane: BackgroundLane, to threadCount: Int)
}

extension BackgroundWork {
    public func width(of lane: BackgroundLane) -> Int { lane.threadCount }
    public func widen(_: BackgroundLane, to _: Int) {}

    /// One after another in this thread, so that a run can be repeated.
    public func concurrently(_ count: Int, _ body: @Sendable (Int) -> Void) {
        for number in 0..<count { body(number) }
    }
}

public enum LogLevel: Int, Sendable, Comparable, CustomStringConvertible {
    case debug, info, warn, error

    /// Written out, as what an enum has by itself goes through reflection: an eighth of the
    /// instructions of a broker's start.
    public var description: String {
        switch self {
        case .debug: "debug"
        case .info: "info"
        case .warn: "warn"
        case .error: "error"
        }
    }

    public static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// Where lines for the operator go. May be called from any thread; never blocks for long.
public protocol LogSink: Sendable {
    var minimum: LogLevel { get }
    func write(_ level: LogLevel, _ line: String)
    /// Somebody watches, so `showProgress` does something.
    var isWatched: Bool { get }
    /// Says how far something long has come, in a line whose place the next one takes.
    func showProgress(_ line: String)
}

extension LogSink {
    public var isWatched: Bool { false }
    public func showProgress(_: String) {}
}

extension LogSink {
    /// The text is not built when nobody would see it.
    @inlinable public func callAsFunction(_ level: LogLevel, _ line: @autoclosure () -> String) {
        if level >= minimum { write(level, line()) }
    }
}
