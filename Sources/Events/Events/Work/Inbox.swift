internal import ApusPrimitives
internal import LogCore

/// The records of one epoch that have arrived and are not handled yet. Performs no I/O.
///
/// Bound: a partition is paused once it holds its share of `capacity`.
struct Inbox: Sendable {
    /// One partition.
    struct Lane: Sendable {
        let place: Place
        private var chunks: [(records: [LogRecord], bytes: Int)] = []
        /// The next record of the first chunk.
        private var index = 0
        fileprivate private(set) var bytes = 0
        /// The offset after what has arrived.
        fileprivate var arrived: Int64 = 0
        /// nil before the first commit of the epoch: the first position may be past markers already.
        fileprivate var committed: Int64?
        /// Records from here on are left for a later run.
        var target = Int64.max
        /// The partition's end, as seen after all of the inbox's records had arrived.
        var end: Int64 = 0

        fileprivate init(_ place: Place) { self.place = place }

        private var first: LogRecord? { chunks.isEmpty ? nil : chunks[0].records[index] }

        /// The timestamp of the next record to handle; nil if there is none.
        var nextTime: Int64? {
            guard !chunks.isEmpty, chunks[0].records[index].offset < target else { return nil }
            return chunks[0].records[index].timestamp
        }

        /// The offset after what has been handled, and after any markers that follow it.
        var position: Int64 { first?.offset ?? arrived }

        /// Whether records to handle are on their way, and none is here.
        var isWaiting: Bool { chunks.isEmpty && arrived < min(end, target) }

        fileprivate mutating func add(_ records: [LogRecord]) {
            if records.isEmpty { return }
            let size = records.reduce(0) { $0 + 64 + $1.sizeInBytes }
            chunks.append((records, size))
            bytes += size
        }

        /// - Precondition: `nextTime` is not nil.
        mutating func take() -> LogRecord {
            let record = chunks[0].records[index]
            index += 1
            if index == chunks[0].records.count {
                bytes -= chunks.removeFirst().bytes
                index = 0
            }
            return record
        }
    }

    private static let capacity = 16 << 20

    let epoch: Int
    var lanes: [Lane] = []
    private var numbers: [Place: Int] = [:]
    /// Whether all partitions of the epoch and their positions are known.
    private(set) var isComplete = false

    init(epoch: Int) { self.epoch = epoch }

    var hasWork: Bool { lanes.contains { $0.nextTime != nil } }
    var isAtTargets: Bool { lanes.allSatisfy { $0.position >= $0.target } }
    var hasMoved: Bool { lanes.contains { $0.position != $0.committed } }
    var positions: [Place: Int64] { Dictionary(lanes.map { ($0.place, $0.position) }) { $1 } }

    var fullPlaces: Set<Place> {
        let share = max(Self.capacity / max(lanes.count, 1), 256 << 10)
        return Set(lanes.filter { $0.bytes >= share }.map(\.place))
    }

    mutating func add(_ arrival: Arrival) {
        for (place, records) in arrival.records { lanes[number(of: place)].add(records) }
        isComplete = arrival.positions != nil
        for (place, offset) in arrival.positions ?? [:] {
            let number = number(of: place)
            lanes[number].arrived = offset
        }
    }

    mutating func didCommit() {
        for number in lanes.indices { lanes[number].committed = lanes[number].position }
    }

    private mutating func number(of place: Place) -> Int {
        if let number = numbers[place] { return number }
        numbers[place] = lanes.count
        lanes.append(Lane(place))
        return lanes.count - 1
    }
}
