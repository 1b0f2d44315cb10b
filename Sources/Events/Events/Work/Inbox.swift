internal import ApusPrimitives
internal import LogCore

/// The records of one assignment that have arrived and are not handled yet. Performs no I/O.
///
/// Bound: a partition is paused once it holds its share of `capacity`.
final class Inbox {
    /// The records of one partition.
    final class InputQueue {
        let place: Place
        /// The first chunk, and the index of its next record. It is empty only if all chunks are.
        private var records: [LogRecord] = []
        private var index = 0
        private var recordBytes = 0
        private var later = Queue<(records: [LogRecord], bytes: Int)>()
        fileprivate private(set) var bytes = 0
        /// The offset after what has arrived.
        fileprivate(set) var arrived: Int64 = 0
        /// nil before the first commit of the assignment: the first position may be past markers already.
        fileprivate(set) var committed: Int64?
        /// The loop may stop once it has come this far.
        var target = Int64.max
        private(set) var firstArrived: RecordFingerprint?
        private var lastOfFormerChunk: RecordFingerprint?

        fileprivate init(_ place: Place) { self.place = place }

        var isEmpty: Bool { records.isEmpty }
        var first: LogRecord? { records.isEmpty ? nil : records[index] }

        /// The offset after what has been handled, and after any markers that follow it.
        var position: Int64 { records.isEmpty ? arrived : records[index].offset }
        var isAtTarget: Bool { position >= target }

        var lastRemoved: RecordFingerprint? {
            index > 0 ? RecordFingerprint(records[index - 1]) : lastOfFormerChunk
        }

        fileprivate func add(_ new: [LogRecord]) {
            if new.isEmpty { return }
            if firstArrived == nil { firstArrived = RecordFingerprint(new[0]) }
            let size = new.reduce(0) { $0 + 64 + $1.sizeInBytes }
            if isEmpty { (records, recordBytes) = (new, size) } else { later.append((new, size)) }
            bytes += size
        }

        /// - Precondition: it is not empty.
        func removeFirst() {
            index += 1
            guard index == records.count else { return }
            lastOfFormerChunk = lastRemoved
            bytes -= recordBytes
            (records, recordBytes) = later.popFirst() ?? ([], 0)
            index = 0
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
