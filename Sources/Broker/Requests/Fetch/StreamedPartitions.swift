internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The partitions of one `FollowerStream`, and their last reading.
///
/// A partition is in any number of three lists:
/// - *Open* ones are read at the next occasion: they have woken the session, were named, or have something to report.
/// - *Queued* ones have records that had no room. They take turns.
/// - *Postponed* ones wait for what wakes nobody: a commit, a chance to join, or the end of a throttle.
///
/// Invariant: the session is parked with every partition that is neither open nor halted.
struct StreamedPartitions {
    /// What is left of a partition's records after a reading.
    private enum Rest { case nothing, lacksRoom, withheld }

    private final class Entry {
        /// Its number in `entries`, by which it wakes the session. nil once it is forgotten.
        var place: Int?
        /// As the follower has named it last.
        var target: FetchTarget
        var cursor: StreamCursor
        /// Where the session is parked, and the number of the view in which that was found.
        var partition: Partition?
        var view: UInt64 = 0
        var isOpen = false
        var isQueued = false
        var isPostponed = false
        /// As of the last reading.
        var isAwaited = false
        var rest = Rest.nothing
        /// Until when it keeps its turn while its records are being checked.
        var checkEnd: MonotonicTime?

        init(_ target: FetchTarget, at cursor: StreamCursor) {
            (self.target, self.cursor) = (target, cursor)
        }

        var liveRoom: Int { isAwaited ? cursor.liveRoom : 0 }
    }

    /// Queued partitions whose records may be checked at a time.
    private static let checkLimit = 8
    /// After so long a check lets others go first, because its disk may hang.
    private static let checkMilliseconds: Int64 = 250

    private let windowBytes: Int
    private var entries = PlacedMap<FetchTarget.Identity, Entry>()
    private var open: [Entry] = []
    private var backlog = Queue<Entry>()
    private var postponed: [Entry] = []
    /// A postponed partition has records.
    private(set) var hasWithheld = false
    /// One for each target of `outcome`. Both are empty between two readings.
    private var inOutcome: [Entry] = []
    private(set) var outcome = FetchOutcome(capacity: 0, isForFollower: true)

    init(windowBytes: Int) { self.windowBytes = windowBytes }

    var count: Int { entries.count }
    var postponedCount: Int { postponed.count }
    var hasBacklog: Bool { !backlog.isEmpty }

    // MARK: Requests

    /// Naming a known partition confirms its records. To start it over, a request also forgets it.
    mutating func update(_ request: FetchRequest, of session: FollowerSession) {
        if !request.forgottenTopicsData.isEmpty { forget(request.forgotten, of: session) }
        request.forEachNamed { target in
            let identity = target.identity
            let start = StreamCursor(at: target.fetchOffset, limit: windowBytes)
            let entry = entries[identity] ?? Entry(target, at: start)
            if entry.place == nil { entry.place = entries.insert(entry, forKey: identity) }
            if !entry.cursor.confirm(upTo: target.fetchOffset) { entry.cursor = start }
            // It is reported again, so a follower that has taken less than was sent finds that out.
            entry.target = target
            open(entry)
        }
    }

    private mutating func forget(_ targets: [FetchTarget], of session: FollowerSession) {
        for target in targets {
            let entry = entries.removeValue(forKey: target.identity)
            entry?.partition?.unpark(session)
            entry?.place = nil
        }
        open.removeAll { $0.place == nil }
        postponed.removeAll { $0.place == nil }
        for _ in 0..<backlog.count {
            if let entry = backlog.popFirst(), entry.place != nil { backlog.append(entry) }
        }
    }

    mutating func open(at place: Int) {
        if let entry = entries[at: place] { open(entry) }
    }

    private mutating func open(_ entry: Entry) {
        if !exchange(&entry.isOpen, with: true) { open.append(entry) }
    }

    mutating func openPostponed() {
        for entry in exchange(&postponed, with: []) {
            entry.isPostponed = false
            // Otherwise the first one would take all that a throttle allows, each time.
            if entry.rest == .withheld { enqueue(entry) }
            open(entry)
        }
        hasWithheld = false
    }

    mutating func removeAll(of session: FollowerSession) {
        for entry in entries.values { entry.partition?.unpark(session) }
        self = StreamedPartitions(windowBytes: windowBytes)
    }

    // MARK: Readings

    /// Reads all that is open. `endReading` must follow, and records that were read must be sent.
    ///
    /// - Parameter room: for what is not live, unless others are queued for it.
    mutating func readOpen(
        _ reading: FetchReading, liveRoom: Int, room: Int, isNews: Bool,
        for session: FollowerSession
    ) {
        let (view, room) = (reading.view.numbered, hasBacklog ? 0 : room)
        for index in open.indices {
            let (entry, used) = (open[index], outcome.byteCount + outcome.checkingCount)
            entry.isOpen = false
            let live = min(entry.liveRoom, liveRoom - outcome.byteCount)
            read(entry, reading, view, room: max(live, room - used), isNews: isNews, for: session)
        }
        open.removeAll(keepingCapacity: true)
    }

    /// As `readOpen`, for as many queued partitions as fill the room.
    mutating func readBacklog(_ reading: FetchReading, room: Int, for session: FollowerSession) {
        let (view, room) = (reading.view.numbered, min(room, max(reading.maxBytes, 1)))
        var checking: [Entry] = []
        // No partition spends its turn on a scrap of room.
        while 2 * outcome.byteCount < room, checking.count < Self.checkLimit,
            let entry = backlog.popFirst()
        {
            entry.isQueued = false
            read(entry, reading, view, room: room - outcome.byteCount, isNews: false, for: session)
            if entry.checkEnd != nil, entry.rest == .lacksRoom {
                checking.append(entry)
            }
        }
        // They keep their turns, so that what has been checked is sent while it is cached.
        for entry in checking.reversed() {
            entry.isQueued = true
            backlog.prepend(entry)
        }
    }

    private mutating func read(
        _ entry: Entry, _ reading: FetchReading, _ view: (ClusterView, UInt64), room: Int,
        isNews: Bool, for session: FollowerSession
    ) {
        guard let place = entry.place else {
            preconditionFailure("a forgotten partition is listed")
        }
        entry.rest = .nothing
        if entry.cursor.isHalted { return }
        let left = min(room, max(reading.maxBytes, 1) - outcome.byteCount)
        let room = entry.cursor.maySend ? max(left, 0) : 0
        let known = exchange(&entry.view, with: view.1) == view.1 ? entry.partition : nil
        let (isAwaited, hasMore) = reading.read(
            entry.target, at: &entry.cursor, known: known, in: view.0, room: room,
            into: &outcome, isNews: isNews)
        entry.isAwaited = isAwaited
        if hasMore { entry.rest = .lacksRoom }
        if room > 0 { noteTurn(of: entry, on: session.connection.loop) }
        let source = outcome.sources[inOutcome.count]
        inOutcome.append(entry)
        if source === entry.partition { return }
        exchange(&entry.partition, with: source)?.unpark(session)
        source?.park(session, at: place, forEnd: true)
        // What came since it was read woke nobody.
        session.wake(at: place)
    }

    /// The partition that was read last had room.
    private func noteTurn(of entry: Entry, on loop: @autoclosure () -> any EventLoop) {
        let index = inOutcome.count
        if outcome.checking.last == index {
            let now = loop().now
            let end = entry.checkEnd ?? now.adding(milliseconds: Self.checkMilliseconds)
            entry.checkEnd = end
            if now < end { return }
        } else {
            entry.checkEnd = nil
        }
        if entry.rest == .lacksRoom, outcome.byteCount(at: index) == 0 { entry.rest = .withheld }
    }

    /// Remembers what the response says.
    mutating func noteSent(to follower: UInt64, suspect: (Partition, Offset) -> Void) {
        outcome.noteSent(to: follower, isIncremental: true, suspect: suspect)
        for (index, entry) in inOutcome.enumerated() {
            entry.target.sentHighWatermark = outcome.targets[index].sentHighWatermark
            entry.target.sentLogStart = outcome.targets[index].sentLogStart
        }
    }

    mutating func endReading() {
        for index in inOutcome.indices {
            let entry = inOutcome[index]
            let cursor = entry.cursor
            if cursor.isHalted { continue }
            let hasRecords = outcome.byteCount(at: index) > 0
            switch entry.rest {
            case .lacksRoom where cursor.maySend:
                enqueue(entry)
                if !hasRecords, entry.liveRoom != 0 { open(entry) }
            case .withheld:
                hasWithheld = true
                postpone(entry)
            default:
                if cursor.confirmed == cursor.sent, !outcome.targets[index].isSettled {
                    postpone(entry)
                }
            }
            if !hasRecords, outcome.isNews(at: index) { open(entry) }
        }
        inOutcome.removeAll(keepingCapacity: true)
        outcome.removeAll()
    }

    private mutating func enqueue(_ entry: Entry) {
        if !exchange(&entry.isQueued, with: true) { backlog.append(entry) }
    }

    private mutating func postpone(_ entry: Entry) {
        if !exchange(&entry.isPostponed, with: true) { postponed.append(entry) }
    }
}
