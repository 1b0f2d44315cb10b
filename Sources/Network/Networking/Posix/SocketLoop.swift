internal import ApusPrimitives
internal import CApusPlatform
internal import Synchronization

/// Something with a descriptor that a `SocketLoop` watches. Called on the loop.
protocol ReadinessSource: AnyObject {
    func ready(_ readiness: Readiness)
    /// The loop is about to end: finish what is owed, start nothing.
    func loopEnds()
    /// The loop ends now.
    func abandon(_ reason: String)
}

/// An event loop on a thread of its own, over a `Poller`.
///
/// A turn: wait; connections that had more to read than their share of the last one; events of
/// descriptors; the line; jobs from elsewhere; timers that were due when it began, as many as there is
/// time for; jobs from here; one flush of
/// each connection with something to send. With nothing to do the wait has no bound.
///
/// Connections whose requests take long wait in one line, and all of them together get in a turn what one
/// may have. So whoever asks for little waits for one long request at most, however many peers send such.
///
/// Jobs and timers that these last steps add wait for the next turn. So no chain of them, however
/// long, keeps a connection waiting for more than one of its links.
///
/// `@unchecked Sendable`: what is not constant, atomic or guarded by `inbox` is touched by the
/// loop's thread only; the calls that are for the loop alone check that.
@safe final class SocketLoop: EventLoop, @unchecked Sendable {
    /// How often a loop that ends runs what its last jobs have added.
    private static let lastRounds = 16
    /// Longer than a follower or a consumer pauses between two requests.
    private static let shortestIdleMilliseconds: Int64 = 2000
    /// The memory of a longer list of jobs or connections is not kept for the next turn.
    private static let spareCount = 256
    static let vectorsACall = 256

    private struct Inbox {
        var jobs: [QueuedJob] = []
        var ended = false
    }

    let name: String
    /// Its place in its group.
    let number: Int
    let log: any LogSink
    /// For lines that peers cause.
    let peerLog: RateLimitedLog
    /// How long the requests of one connection may take in a turn, before others have theirs and answers
    /// leave.
    let nanosecondsATurn: Int64
    private let clock: any Clock
    private let poller: Poller
    private let inbox = Mutex(Inbox())
    private let thread = Atomic<UInt>(0)
    private let turns = Atomic<Int>(0)
    private let busy = Atomic<Int64>(0)
    private let slowFrames = Atomic(0)

    private var sources = SlotTable<any ReadinessSource>()
    private var timers = TimerHeap()
    private var localJobs: [QueuedJob] = []
    private var unflushed: [SocketConnection] = []
    /// Empty arrays that take the place of a list while it is worked through, so that a turn allocates none.
    private var spareJobs: [QueuedJob] = []
    private var spareConnections: [SocketConnection] = []
    private var unflushedNextTurn: [SocketConnection] = []
    private var unread: [SocketConnection] = []
    /// Those whose last requests took long, in the order in which they came.
    private var line = Queue<SocketConnection>()
    private var turnBegan: MonotonicTime
    /// When somebody last looked at the clock: what is read next begins about then.
    private(set) var lastLook: MonotonicTime
    private var end: LoopEnd = .none

    /// Connections of this loop share what they read into, what they describe writes in, and the memory
    /// that they may keep.
    var readStorage = ReadStorage()
    private var kept: KeptMemory
    private var reliefTimer: TimerToken?
    /// Connections whose next request waits until the loop is no longer crowded, and since when.
    private var awaitingRoom: [(connection: SocketConnection, since: MonotonicTime)] = []
    let vectors = UnsafeMutableBufferPointer<WriteVector>.allocate(capacity: vectorsACall)
    /// Holds small pieces of files for the length of one system call.
    let sendScratch = UnsafeMutableRawBufferPointer.allocate(byteCount: 128 << 10, alignment: 16)

    private enum LoopEnd {
        case none
        case draining(until: MonotonicTime)
    }

    init(
        name: String, number: Int, world: World, peerLog: RateLimitedLog, kept: KeptMemory,
        turnMilliseconds: Int
    ) throws(NetworkError) {
        self.name = name
        self.number = number
        self.clock = world.clock
        self.log = world.log
        self.peerLog = peerLog
        nanosecondsATurn = Int64(turnMilliseconds) * 1_000_000
        self.kept = kept
        turnBegan = world.clock.monotonic()
        lastLook = turnBegan
        do { poller = try Poller() } catch {
            unsafe vectors.deallocate()
            unsafe sendScratch.deallocate()
            throw error
        }
    }

    deinit {
        unsafe vectors.deallocate()
        unsafe sendScratch.deallocate()
    }

    // MARK: EventLoop

    var now: MonotonicTime { isCurrent ? turnBegan : clock.monotonic() }

    /// Looks at the clock; `now` stands still during a turn.
    func look() -> MonotonicTime {
        lastLook = clock.monotonic()
        return lastLook
    }

    var isCurrent: Bool { thread.load(ordering: .relaxed) == apus_current_thread() }

    func execute(_ job: @escaping @Sendable () -> Void) {
        if isCurrent {
            localJobs.append(QueuedJob(run: job))
            return
        }
        let mustWake = inbox.withLock { inbox in
            if inbox.ended { return false }
            inbox.jobs.append(QueuedJob(run: job))
            // Whoever put the first one in has woken the loop, and it takes all.
            return inbox.jobs.count == 1
        }
        if mustWake { poller.wake() }
    }

    func schedule(at deadline: MonotonicTime, _ job: @escaping @Sendable () -> Void) -> TimerToken {
        requireCurrent()
        // What is due at once is due in the next turn.
        let next = MonotonicTime(nanoseconds: turnBegan.nanoseconds + 1)
        return timers.schedule(at: max(deadline, next), job)
    }

    func cancel(_ token: TimerToken) {
        requireCurrent()
        timers.cancel(token)
    }

    func requireCurrent() { precondition(isCurrent, "called off the event loop \(name)") }

    var busyNanoseconds: Int64 { busy.load(ordering: .relaxed) }

    var slowFrameCount: Int { slowFrames.load(ordering: .relaxed) }

    func noteSlowFrame() { slowFrames.wrappingAdd(1, ordering: .relaxed) }

    /// How often the loop has woken.
    var turnCount: Int { turns.load(ordering: .relaxed) }

    // MARK: Descriptors

    /// Watches a descriptor; returns its registration, or the system's refusal.
    func register(_ source: any ReadinessSource, _ descriptor: CInt, _ readiness: Readiness)
        -> Result<UInt64, RegistrationRefused>
    {
        let registration = sources.insert(source)
        guard case .failed(let code) = poller.add(descriptor, readiness, tag: registration) else {
            return .success(registration)
        }
        sources.remove(registration)
        return .failure(RegistrationRefused(code: code))
    }

    /// Tells a source without a descriptor of the loop's end; returns its registration.
    func register(_ source: any ReadinessSource) -> UInt64 { sources.insert(source) }

    /// Watches for something else from now on.
    func change(_ descriptor: CInt, _ registration: UInt64, _ readiness: Readiness) {
        guard case .failed(let code) = poller.change(descriptor, readiness, tag: registration)
        else { return }
        preconditionFailure("cannot change what is watched: \(System.text(code))")
    }

    /// Reports the next change again, after a read has emptied the socket or a write has filled it.
    func watchAgain(_ descriptor: CInt, for readiness: Readiness) {
        poller.watchAgain(descriptor, for: readiness)
    }

    /// Forgets a source without a descriptor.
    func unregister(_ registration: UInt64) { sources.remove(registration) }

    /// Forgets a descriptor that is closed next. Events of it that are fetched already find nobody.
    func unregister(_ registration: UInt64, closing descriptor: CInt) {
        sources.remove(registration)
        poller.willClose(descriptor)
    }

    /// Forgets a descriptor that stays open.
    func unregister(_ registration: UInt64, keeping descriptor: CInt) {
        sources.remove(registration)
        poller.remove(descriptor)
    }

    // MARK: Connections

    var connections: [SocketConnection] { sources.elements.compactMap { $0 as? SocketConnection } }

    /// Closes the eighth of a listener's connections that has been idle the longest, because descriptors are short.
    func closeIdlest(of listener: String) {
        let accepted = connections.filter { $0.listenerName == listener }
        let idle = accepted.filter { $0.isIdle(forMilliseconds: Self.shortestIdleMilliseconds) }
        for connection in idle.sorted(by: { $0.lastActivity < $1.lastActivity }).prefix(
            accepted.count / 8 + 1)
        {
            connection.violation("it is idle, and file descriptors are short (ulimit -n)")
        }
    }

    /// Has the connection flushed at the end of this turn. It asks once until then.
    func flushLater(_ connection: SocketConnection) { unflushed.append(connection) }

    /// Has the connection flushed at the end of the next turn: others come first.
    func flushNextTurn(_ connection: SocketConnection) { unflushedNextTurn.append(connection) }

    /// Has the connection read in the next turn, whatever its descriptor says; one whose requests take long
    /// when its turn comes.
    func readLater(_ connection: SocketConnection) {
        if connection.takesLong { line.append(connection) } else { unread.append(connection) }
    }

    // MARK: Memory

    func isMemoryShort(for connection: SocketConnection) -> Bool {
        connection.isOfCluster ? kept.isShortForCluster : kept.isShort
    }

    var isCrowded: Bool { kept.isCrowded }

    /// A connection keeps `use` now, after `before`.
    func keeps(_ use: KeptMemory.Use, after before: KeptMemory.Use) {
        kept.change(from: before, to: use)
        reviewMemory()
    }

    /// Starts the relief if memory is short, and wakes those who wait if there is room.
    private func reviewMemory() {
        kept.updateLimit()
        if kept.isShort || kept.isCrowded, reliefTimer == nil { relieveLater() }
        if awaitingRoom.isEmpty || kept.isCrowded { return }
        for (connection, _) in awaitingRoom { connection.memoryWasFreed() }
        awaitingRoom = []
    }

    /// Calls the connection's `memoryWasFreed` when the loop is no longer crowded.
    func waitForRoom(_ connection: SocketConnection) { awaitingRoom.append((connection, now)) }

    /// Closes the connections that keep the most, lingering ones first, once a request has waited too
    /// long for room. Their responses may depend on that request, as a producer's on a follower's fetch.
    private func makeRoom() {
        awaitingRoom.removeAll { $0.connection.isClosed }
        guard let since = awaitingRoom.first?.since,
            now.milliseconds(since: since) >= FrameMemory.patienceMilliseconds
        else { return }
        func rank(_ connection: SocketConnection) -> (Int, Int) {
            (connection.isOpen ? 0 : 1, connection.memoryUse.share)
        }
        let crowd = connections.filter { $0.memoryUse.share > 0 }.sorted { rank($0) > rank($1) }
        for connection in crowd where !kept.hasRoom {
            connection.violation(
                "too many connections keep requests or responses in memory, and others wait for it"
                    + " (memory.max)")
        }
    }

    /// Memory that is short for long is kept by peers who do not take what they have asked for.
    private func relieveLater() {
        let time = turnBegan.adding(milliseconds: FrameMemory.patienceMilliseconds)
        reliefTimer = timers.schedule(at: time) { [weak self] in self?.relieve() }
    }

    private func relieve() {
        // Last, so that connections which are closed here start no second timer.
        defer {
            reliefTimer = nil
            reviewMemory()
        }
        reviewMemory()
        makeRoom()
        if !kept.isShort { return }
        let greediest =
            connections
            .filter { !$0.mayWrite && $0.frameMemory != nil && isMemoryShort(for: $0) }
            .max { $0.keptBytes < $1.keptBytes }
        if let greediest, greediest.keptBytes > KeptMemory.modest {
            greediest.violation(
                "it does not read its responses, which take \(greediest.keptBytes) bytes "
                    + "of memory, and memory is short (memory.max)")
        }
    }

    // MARK: The thread

    /// The loop, from its thread's start to its end.
    func run() {
        thread.store(apus_current_thread(), ordering: .relaxed)
        while true {
            let count = poller.wait(milliseconds: timeToWait())
            turnBegan = look()
            turns.add(1, ordering: .relaxed)
            if !unflushedNextTurn.isEmpty { unflushed += exchange(&unflushedNextTurn, with: []) }
            readUnread()
            dispatch(count)
            serveLine()
            takeInbox()
            runTimers()
            settle()
            busy.store(
                busyNanoseconds + look().nanoseconds - turnBegan.nanoseconds, ordering: .relaxed)
            if hasEnded { break }
        }
        for source in sources.elements { source.abandon("the process is stopping") }
        for _ in 0..<Self.lastRounds where !localJobs.isEmpty || !unflushed.isEmpty { settle() }
        thread.store(0, ordering: .relaxed)
        let dropped = inbox.withLock { inbox in
            inbox.ended = true
            defer { inbox.jobs = [] }
            return inbox.jobs
        }
        // Let go of outside the lock: what they hold may come back to this loop as it ends. And what
        // waits for a timer often holds the loop.
        _ = consume dropped
        let forgotten = (timers, localJobs)
        (timers, localJobs) = (TimerHeap(), [])
        withExtendedLifetime(forgotten) {}
        // Connections hold their loop, even when they are closed.
        (unread, unflushed, unflushedNextTurn, awaitingRoom, line) = ([], [], [], [], Queue())
    }

    /// Ends the loop when its connections have sent what they owe, at `deadline` at the latest.
    func drain(until deadline: MonotonicTime) {
        requireCurrent()
        guard case .none = end else { return }
        end = .draining(until: deadline)
        for source in sources.elements { source.loopEnds() }
        // Wakes the loop for the check at the end of a turn.
        _ = timers.schedule(at: deadline) {}
    }

    /// Whether nothing new is to begin here.
    var isEnding: Bool {
        if case .draining = end { return true }
        return false
    }

    private var hasEnded: Bool {
        guard case .draining(let deadline) = end else { return false }
        return sources.count == 0 || turnBegan >= deadline
    }

    private func timeToWait() -> CInt {
        if !unread.isEmpty || !line.isEmpty || !localJobs.isEmpty || !unflushed.isEmpty
            || !unflushedNextTurn.isEmpty
        {
            return 0
        }
        guard let deadline = timers.nextDeadline() else { return -1 }
        let nanoseconds = deadline.nanoseconds.subtractingReportingOverflow(
            clock.monotonic().nanoseconds)
        if nanoseconds.overflow { return CInt.max }
        if nanoseconds.partialValue <= 0 { return 0 }
        // Rounded up, so that the deadline has come when the loop wakes.
        return CInt(clamping: (nanoseconds.partialValue - 1) / 1_000_000 + 1)
    }

    private func dispatch(_ count: Int) {
        for index in 0..<count {
            guard let (tag, readiness) = poller.event(index) else { continue }
            // Nobody is there when an earlier event of this turn closed the descriptor.
            sources[tag]?.ready(readiness)
        }
    }

    private func readUnread() {
        if unread.isEmpty { return }
        let waiting = unread
        unread.removeAll(keepingCapacity: true)
        for connection in waiting { connection.readAgain() }
    }

    /// Runs those that are due, for as long as a connection may take.
    private func runTimers() {
        guard let first = timers.popDue(at: turnBegan) else { return }
        let end = look().nanoseconds + nanosecondsATurn
        first()
        while look().nanoseconds < end, let job = timers.popDue(at: turnBegan) { job() }
    }

    private func serveLine() {
        if line.isEmpty { return }
        // Answers to short requests do not wait for the long ones.
        flush()
        let end = look().nanoseconds + nanosecondsATurn
        while let connection = line.popFirst() {
            connection.readAgain()
            if lastLook.nanoseconds >= end { return }
        }
    }

    private func takeInbox() {
        let jobs = inbox.withLock { inbox -> [QueuedJob]? in
            inbox.jobs.isEmpty ? nil : exchange(&inbox.jobs, with: exchange(&spareJobs, with: []))
        }
        if let jobs { run(jobs) }
    }

    /// Runs the jobs that this turn has added, then sends what there is to send.
    private func settle() {
        if !localJobs.isEmpty { run(exchange(&localJobs, with: exchange(&spareJobs, with: []))) }
        flush()
    }

    private func run(_ jobs: consuming [QueuedJob]) {
        for index in 0..<jobs.count { jobs[index].run() }
        if jobs.count > Self.spareCount { return }
        jobs.removeAll(keepingCapacity: true)
        spareJobs = jobs
    }

    private func flush() {
        if unflushed.isEmpty { return }
        var connections = exchange(&unflushed, with: exchange(&spareConnections, with: []))
        for index in connections.indices { connections[index].flush() }
        connections.removeAll(keepingCapacity: connections.count <= Self.spareCount)
        spareConnections = connections
    }
}

struct RegistrationRefused: Error {
    let code: CInt
}
