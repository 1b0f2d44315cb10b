internal import ApusPrimitives
internal import LogCore

/// The records of one epoch that have arrived and are not handled yet. Performs no I/O.
///
/// Bound: a partition is paused once it holds its share of `capacity`.
final class Inbox {
    /// One partition.
    final class Lane {
        let place: Place
        /// The first chunk, and the index of its next record. It is empty only if all chunks are.
        private var records: [LogRecord] = []
        private var index = 0
        private var recordBytes = 0
        private var later = Queue<(records: [LogRecord], bytes: Int)>()
        fileprivate private(set) var bytes = 0
        /// The offset after what has arrived.
        fileprivate(set) var arrived: Int64 = 0
        /// nil before the first commit of the epoch: the first position may be past markers already.
        fileprivate(set) var committed: Int64?
        /// The loop may stop once it has come this far.
        var target = Int64.max

        fileprivate init(_ place: Place) { self.place = place }

        var isEmpty: Bool { records.isEmpty }
        var first: LogRecord? { records.isEmpty ? nil : records[index] }

        /// The offset after what has been handled, and after any markers that follow it.
        var position: Int64 { records.isEmpty ? arrived : records[index].offset }
        var isAtTarget: Bool { position >= target }

        fileprivate func add(_ new: [LogRecord]) {
            if new.isEmpty { return }
            let size = new.reduce(0) { $0 + 64 + $1.sizeInBytes }
            if isEmpty { (records, recordBytes) = (new, size) } else { later.append((new, size)) }
            bytes += size
        }

        /// - Precondition: it is not empty.
        func removeFirst() {
            index += 1
            guard index == records.count else { return }
            bytes -= recordBytes
            (records, recordBytes) = later.popFirst() ?? ([], 0)
            index = 0
        }
    }

    let epoch: Int
    private(set) var lanes: [Lane] = []
    private var byPlace: [Place: Lane] = [:]
    private let capacity: Int
    private let leastShare: Int
    /// Whether all partitions of the epoch and their positions are known.
    private(set) var isComplete = false
    /// Counts the arrivals that had records.
    private(set) var deliveries = 0

    init(epoch: Int, _ limits: EventRuntime.JobLimits) {
        (self.epoch, capacity, leastShare) = (epoch, limits.inboxBytes, limits.laneBytes)
    }

    var hasMoved: Bool { lanes.contains { $0.position != $0.committed } }
    var positions: [Place: Int64] { Dictionary(lanes.map { ($0.place, $0.position) }) { $1 } }

    var fullPlaces: Set<Place> {
        let share = max(capacity / max(lanes.count, 1), leastShare, 1)
        return Set(lanes.filter { $0.bytes >= share }.map(\.place))
    }

    func add(_ arrival: Arrival) {
        if !arrival.records.isEmpty { deliveries += 1 }
        for (place, records) in arrival.records { lane(of: place).add(records) }
        isComplete = arrival.positions != nil
        for (place, offset) in arrival.positions ?? [:] { lane(of: place).arrived = offset }
    }

    func didCommit() {
        for lane in lanes { lane.committed = lane.position }
    }

    /// The lanes stay in the order of their places, whichever the feed names first.
    private func lane(of place: Place) -> Lane {
        if let lane = byPlace[place] { return lane }
        let lane = Lane(place)
        byPlace[place] = lane
        lanes.insert(lane, at: lanes.firstIndex { $0.place > place } ?? lanes.count)
        return lane
    }
}
