internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The partitions of one `FollowerSession`, and their last reading.
///
/// A partition is *open* or *quiet*. All that is open is read for each request. One that is quiet has nothing to
/// tell: the follower is in sync, has every record, and knows that it is committed. It opens when the partition
/// wakes the session, or when the follower names it.
///
/// Invariant: the session is parked with every quiet partition. Leaders change on another thread, so one and the
/// same reading says where it parks and what becomes quiet.
///
/// While the metadata stays the same, a round allocates nothing here and hashes at most a few names.
struct FollowedPartitions {
    private struct Entry {
        var target: FetchTarget
        /// Where the session is parked.
        var partition: Partition?
        /// The number of the view in which `partition` was found.
        var view: UInt64 = 0
        var isOpen = true
        /// Only while a request is being applied.
        var isNamed = false

        /// Returns false if the request has named it before.
        mutating func name(_ new: FetchTarget) -> Bool {
            (target, isOpen) = (new, true)
            return !exchange(&isNamed, with: true)
        }
    }

    private var entries = PlacedMap<FetchTarget.Identity, Entry>()
    /// Places, in the order in which they are read: under a limit of bytes each gets its turn.
    private var open: [Int] = []
    /// Places that are about to go to the end of `open`. Empty between two calls.
    private var moving: [Int] = []
    /// What `read` has found for each of `open`. Empty between two readings.
    private(set) var outcome = FetchOutcome(capacity: 0, isForFollower: true)

    var count: Int { entries.count }

    /// Applies a request. What it names is open, and comes after the others.
    mutating func update(_ request: FetchRequest, of session: FollowerSession) {
        let forgets = !request.forgottenTopicsData.isEmpty
        if forgets {
            for target in request.forgotten {
                entries.removeValue(forKey: target.identity)?.partition?.unpark(session)
            }
        }
        request.forEachNamed { target in
            let identity = target.identity
            let place =
                entries.place(of: identity)
                ?? entries.insert(Entry(target: target), forKey: identity)
            // The new target does not say what was told last, so the high watermark is told again.
            if entries[at: place]?.name(target) == true { moving.append(place) }
        }
        if !forgets, moving.isEmpty { return }
        var kept = 0
        for index in open.indices where entries[at: open[index]]?.isNamed == false {
            open[kept] = open[index]
            kept += 1
        }
        for place in moving { entries[at: place]?.isNamed = false }
        appendMoving(after: kept)
    }

    private mutating func appendMoving(after kept: Int) {
        open.removeLast(open.count - kept)
        open.append(contentsOf: moving)
        moving.removeAll(keepingCapacity: true)
    }

    /// Opens a partition that has woken the session. If it has been forgotten since, this may open another,
    /// which does no harm.
    mutating func open(_ place: Int) {
        guard entries[at: place]?.isOpen == false else { return }
        entries[at: place]?.isOpen = true
        open.append(place)
    }

    /// Reads all that is open, and parks the session with partitions that are new. `keepWaiting` or
    /// `noteSent` must follow.
    ///
    /// - Parameter isNews: false where the same request is read again.
    mutating func read(_ reading: FetchReading, isNews: Bool, for session: FollowerSession) {
        let (cluster, number) = reading.view.numbered
        var hasMoved = false
        for (index, place) in open.enumerated() {
            guard let entry = entries[at: place] else {
                preconditionFailure("a free place is open")
            }
            let known = entry.view == number ? entry.partition : nil
            reading.read(entry.target, known: known, in: cluster, into: &outcome, isNews: isNews)
            if entry.view != number { entries[at: place]?.view = number }
            if outcome.sources[index] !== entry.partition { hasMoved = true }
        }
        if hasMoved { park(session) }
        #if APUS_SABOTAGE
        if hasMoved, outcome.sources.contains(where: { $0 != nil }), isSabotaged("quietPartition") {
            var again = reading
            again.plan.targets = outcome.targets
            outcome = again.read()
        }
        #endif
    }

    /// A new partition counts as woken: what came since it was read told nobody.
    private mutating func park(_ session: FollowerSession) {
        for (place, source) in zip(open, outcome.sources)
        where entries[at: place]?.partition !== source {
            entries[at: place]?.partition?.unpark(session)
            source?.park(session, at: place, forEnd: true)
            entries[at: place]?.partition = source
            if source != nil { session.wake(at: place) }
        }
    }

    /// The reading was not enough for a response.
    ///
    /// - Parameter isFull: the response is to have every partition, so none becomes quiet.
    mutating func keepWaiting(isFull: Bool) {
        if isFull { outcome.removeAll() } else { endReading() }
    }

    /// Remembers what the response says. `endReading` follows once that is written.
    mutating func noteSent(
        to follower: UInt64, isFull: Bool, suspect: (Partition, Offset) -> Void
    ) {
        outcome.noteSent(to: follower, isIncremental: !isFull, suspect: suspect)
        for (index, place) in open.enumerated() {
            entries[at: place]?.target.sentHighWatermark = outcome.targets[index].sentHighWatermark
            entries[at: place]?.target.sentLogStart = outcome.targets[index].sentLogStart
        }
    }

    /// Makes quiet what has nothing left to tell. Those that had records come after the others.
    mutating func endReading() {
        var kept = 0
        for index in open.indices {
            let place = open[index]
            if outcome.targets[index].isSettled, !outcome.isNews(at: index) {
                entries[at: place]?.isOpen = false
            } else if outcome.byteCount(at: index) > 0 {
                moving.append(place)
            } else {
                open[kept] = place
                kept += 1
            }
        }
        appendMoving(after: kept)
        outcome.removeAll()
    }

    /// Waits with no partition any more, and forgets them all.
    mutating func removeAll(of session: FollowerSession) {
        for entry in entries.values { entry.partition?.unpark(session) }
        self = FollowedPartitions()
    }
}
