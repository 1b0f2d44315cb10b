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

    private struct Entry {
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

        var liveRoom: Int { isAwaited ? cursor.liveRoom : 0 }
    }

    /// Queued partitions whose records may be checked at a time.
    private static let checkLimit = 8
    /// After so long a check lets others go first, because its disk may hang.
    private static let checkMilliseconds: Int64 = 250

    private let windowBytes: Int
    private var entries = PlacedMap<FetchTarget.Identity, Entry>()
    private var open: [Int] = []
    private var backlog = Queue<Int>()
    private var postponed: [Int] = []
    /// A postponed partition has records.
    private(set) var hasWithheld = false
    /// The places of the targets in `outcome`. Both are empty between two readings.
    private var places: [Int] = []
    private(set) var outcome = FetchOutcome(capacity: 0, isForFollower: true)

    init(windowBytes: Int) { self.windowBytes = windowBytes }

    var count: Int { entries.count }
    var hasBacklog: Bool { !backlog.isEmpty }

    // MARK: Requests

    /// Naming a known partition confirms its records. To start it over, a request also forgets it.
    mutating func update(_ request: FetchRequest, of session: FollowerSession) {
        if !request.forgottenTopicsData.isEmpty { forget(request.forgotten, of: session) }
        request.forEachNamed { target in
            let identity = target.identity
            let start = StreamCursor(at: target.fetchOffset, limit: windowBytes)
            let place =
                entries.place(of: identity)
                ?? entries.insert(Entry(target: target, cursor: start), forKey: identity)
            if entries[at: place]?.cursor.confirm(upTo: target.fetchOffset) == false {
                entries[at: place]?.cursor = start
            }
            // It is reported again, so a follower that has taken less than was sent finds that out.
            entries[at: place]?.target = target
            open(place)
        }
    }

    private mutating func forget(_ targets: [FetchTarget], of session: FollowerSession) {
        for target in targets {
            entries.removeValue(forKey: target.identity)?.partition?.unpark(session)
        }
        open.removeAll { [entries] in entries[at: $0] == nil }
        postponed.removeAll { [entries] in entries[at: $0] == nil }
        for _ in 0..<backlog.count {
            if let place = backlog.popFirst(), entries[at: place] != nil { backlog.append(place) }
        }
    }

    mutating func open(_ place: Int) {
        guard entries[at: place]?.isOpen == false else { return }
        entries[at: place]?.isOpen = true
        open.append(place)
    }

    mutating func openPostponed() {
        for place in exchange(&postponed, with: []) {
            entries[at: place]?.isPostponed = false
            open(place)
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
            let (place, used) = (open[index], outcome.byteCount + outcome.checkingCount)
            entries[at: place]?.isOpen = false
            let live = min(entries[at: place]?.liveRoom ?? 0, liveRoom - outcome.byteCount)
            read(place, reading, view, room: max(live, room - used), isNews: isNews, for: session)
        }
        open.removeAll(keepingCapacity: true)
    }

    /// As `readOpen`, for as many queued partitions as fill the room.
    mutating func readBacklog(_ reading: FetchReading, room: Int, for session: FollowerSession) {
        let (view, room) = (reading.view.numbered, min(room, max(reading.maxBytes, 1)))
        var checking: [Int] = []
        // No partition spends its turn on a scrap of room.
        while 2 * outcome.byteCount < room, checking.count < Self.checkLimit,
            let place = backlog.popFirst()
        {
            entries[at: place]?.isQueued = false
            read(place, reading, view, room: room - outcome.byteCount, isNews: false, for: session)
            if entries[at: place]?.checkEnd != nil, entries[at: place]?.rest == .lacksRoom {
                checking.append(place)
            }
        }
        // They keep their turns, so that what has been checked is sent while it is cached.
        for place in checking.reversed() {
            entries[at: place]?.isQueued = true
            backlog.prepend(place)
        }
    }

    private mutating func read(
        _ place: Int, _ reading: FetchReading, _ view: (ClusterView, UInt64), room: Int,
        isNews: Bool, for session: FollowerSession
    ) {
        guard var entry = entries[at: place].take() else {
            preconditionFailure("a free place is open or queued")
        }
        entry.rest = .nothing
        if !entry.cursor.isHalted {
            let left = min(room, max(reading.maxBytes, 1) - outcome.byteCount)
            let room = entry.cursor.maySend ? max(left, 0) : 0
            let known = exchange(&entry.view, with: view.1) == view.1 ? entry.partition : nil
            let (isAwaited, hasMore) = reading.read(
                entry.target, at: &entry.cursor, known: known, in: view.0, room: room,
                into: &outcome, isNews: isNews)
            entry.isAwaited = isAwaited
            if hasMore { entry.rest = .lacksRoom }
            if room > 0 { noteTurn(of: &entry, on: session.connection.loop) }
            let source = outcome.sources[places.count]
            places.append(place)
            if source !== entry.partition {
                exchange(&entry.partition, with: source)?.unpark(session)
                source?.park(session, at: place, forEnd: true)
                // What came since it was read woke nobody.
                session.wake(at: place)
            }
        }
        entries[at: place] = entry
    }

    /// The partition that was read last had room.
    private func noteTurn(of entry: inout Entry, on loop: @autoclosure () -> any EventLoop) {
        let index = places.count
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
        for (index, place) in places.enumerated() {
            entries[at: place]?.target.sentHighWatermark = outcome.targets[index].sentHighWatermark
            entries[at: place]?.target.sentLogStart = outcome.targets[index].sentLogStart
        }
    }

    mutating func endReading() {
        for index in places.indices {
            let place = places[index]
            guard let cursor = entries[at: place]?.cursor, !cursor.isHalted else { continue }
            let hasRecords = outcome.byteCount(at: index) > 0
            switch entries[at: place]?.rest {
            case .lacksRoom where cursor.maySend:
                if entries[at: place]?.isQueued == false { backlog.append(place) }
                entries[at: place]?.isQueued = true
                if !hasRecords, entries[at: place]?.liveRoom != 0 { open(place) }
            case .withheld:
                hasWithheld = true
                postpone(place)
            default:
                if cursor.confirmed == cursor.sent, !outcome.targets[index].isSettled {
                    postpone(place)
                }
            }
            if !hasRecords, outcome.isNews(at: index) { open(place) }
        }
        places.removeAll(keepingCapacity: true)
        outcome.removeAll()
    }

    private mutating func postpone(_ place: Int) {
        if entries[at: place]?.isPostponed == false { postponed.append(place) }
        entries[at: place]?.isPostponed = true
    }
}
