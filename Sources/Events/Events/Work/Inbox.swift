internal import ApusPrimitives
internal import LogCore

/// The records of one assignment that have arrived and are not handled yet. Performs no I/O.
///
/// Bound: a partition is paused once it holds its share of `capacity`.
final class Inbox {
    /// The records of one partition.
    final class InputQueue {
        let place: Place
        @safe @exclusivity(unchecked) private(set) var first: LogRecord?
        /// The records after `first` in its chunk.
        @safe @exclusivity(unchecked) private var chunk = RecordChunk([])
        /// The record before `first` in that chunk.
        @safe @exclusivity(unchecked) private var previous: LogRecord?
        private var later = Queue<RecordChunk>()
        fileprivate private(set) var bytes = 0
        /// The offset after what has arrived.
        @safe @exclusivity(unchecked) fileprivate(set) var arrived: Int64 = 0
        /// nil before the first commit of the assignment: the first position may be past markers already.
        fileprivate(set) var committed: Int64?
        /// The loop may stop once it has come this far.
        @safe @exclusivity(unchecked) var target = Int64.max
        private(set) var firstArrived: RecordFingerprint?
        private var lastOfFormerChunk: RecordFingerprint?

        fileprivate init(_ place: Place) { self.place = place }

        var isEmpty: Bool { first?.offset == nil }

        /// The offset after what has been handled, and after any markers that follow it.
        var position: Int64 { first?.offset ?? arrived }
        var isAtTarget: Bool { position >= target }
        var lastRemoved: RecordFingerprint? {
            previous.map(RecordFingerprint.init) ?? lastOfFormerChunk
        }

        fileprivate func add(_ new: RecordChunk) {
            later.append(new)
            bytes += new.bytes
            if isEmpty { openNextChunk() }
            if firstArrived == nil { firstArrived = first.map(RecordFingerprint.init) }
        }

        /// - Precondition: it is not empty.
        @inline(never) func removeFirst() {
            swap(&previous, &first)
            first = chunk.next()
            if isEmpty { openNextChunk() }
        }

        private func openNextChunk() {
            lastOfFormerChunk = lastRemoved
            previous = nil
            repeat {
                bytes -= chunk.bytes
                chunk = later.popFirst() ?? RecordChunk([])
                first = chunk.next()
            } while isEmpty && !later.isEmpty
        }
    }

    let assignment: Int
    private(set) var queues: [InputQueue] = []
    private var byPlace: [Place: InputQueue] = [:]
    private let capacity: Int
    private let leastShare: Int
    /// Whether all partitions of the assignment and their positions are known.
    private(set) var isComplete = false
    /// Counts the arrivals that had records.
    private(set) var deliveries = 0

    init(assignment: Int, _ limits: EventRuntime.JobLimits) {
        (self.assignment, capacity, leastShare) = (assignment, limits.inboxBytes, limits.queueBytes)
    }

    var hasMoved: Bool { queues.contains { $0.position != $0.committed } }
    var positions: [Place: Int64] { Dictionary(queues.map { ($0.place, $0.position) }) { $1 } }

    var fullPlaces: Set<Place> {
        let share = max(capacity / max(queues.count, 1), leastShare, 1)
        return Set(queues.filter { $0.bytes >= share }.map(\.place))
    }

    func add(_ arrival: Arrival) {
        if !arrival.records.isEmpty { deliveries += 1 }
        for (place, records) in arrival.records { queue(of: place).add(records) }
        isComplete = arrival.positions != nil
        for (place, offset) in arrival.positions ?? [:] { queue(of: place).arrived = offset }
    }

    /// Drops all records, because the feed goes on at these offsets.
    func restart(at offsets: [Place: Int64]) {
        let former = exchange(&queues, with: [])
        byPlace = [:]
        for old in former {
            queue(of: old.place).arrived = offsets[old.place] ?? old.position
            queue(of: old.place).target = old.target
        }
    }

    func didCommit() {
        for queue in queues { queue.committed = queue.position }
    }

    /// The queues stay in the order of their places, whichever the feed names first.
    private func queue(of place: Place) -> InputQueue {
        if let queue = byPlace[place] { return queue }
        let queue = InputQueue(place)
        byPlace[place] = queue
        queues.insert(queue, at: queues.firstIndex { $0.place > place } ?? queues.count)
        return queue
    }
}
