internal import ApusPrimitives

/// Decides which records of a consumer service run, and how far it may commit. Performs no I/O.
///
/// States of a record: *held* until it is due, *blocked* by an earlier one of its lane, *ready*,
/// *running*, *finished*. States of a partition: *active*, then *stopping*, when nothing more starts.
/// Inputs: partitions come and go, a record arrives, a handler ends, time passes.
///
/// Invariants:
/// - At most `concurrency` records run, and at most one of each lane, in the order of arrival.
/// - No record starts before it is due.
/// - `commit` names a record only if it and all before it in its partition are finished.
/// - A partition is paused while it has a held record, or when it takes the schedule over a limit.
struct WorkSchedule<Item> {
    struct Limits {
        var concurrency: Int
        /// Records of one partition, from its oldest unfinished one on.
        var window: Int
        /// The size of all windows together.
        var bytes = 64 << 20
    }

    /// Names one record of one assignment of a partition.
    struct Ticket: Hashable, Comparable {
        let partition: TopicPartition
        fileprivate let sequence: Int

        static func < (left: Self, right: Self) -> Bool {
            (left.partition, left.sequence) < (right.partition, right.sequence)
        }
    }

    enum Effect {
        case start(Ticket, Item)
        case commit(through: Item)
        case pause(TopicPartition)
        case resume(TopicPartition)
    }

    private struct Entry {
        let item: Item
        let lane: Bytes?
        let size: Int
        let due: Timestamp
        var isFinished = false
    }

    private struct PartitionWork {
        var window = Queue<Entry>()
        /// The sequence of the window's first record.
        var first: Int
        /// The sequence of the first held record, or the window's end.
        var released: Int
        /// Each lane that has a ready or running record, with the records that it blocks.
        var lanes: [Bytes: Queue<Int>] = [:]
        var isStopping = false
        var isPaused = false
        /// Set at a limit: the length to which the window has to shrink.
        var resumesAt: Int?

        var held: Entry? { released < first + window.count ? window[released - first] : nil }
    }

    private let limits: Limits
    private var partitions: [TopicPartition: PartitionWork] = [:]
    private var ready = Queue<Ticket>()
    private var running = 0
    private var bytes = 0
    /// Records that ever arrived. An assignment numbers from here, so old tickets never match it.
    private var arrivals = 0

    init(_ limits: Limits) { self.limits = limits }

    /// When `advance` has something to do.
    var nextDue: Timestamp? {
        partitions.values.compactMap { $0.isStopping ? nil : $0.held?.due }.min()
    }

    /// Whether every record is finished.
    var isEmpty: Bool { partitions.values.allSatisfy(\.window.isEmpty) }

    var assigned: [TopicPartition] { Array(partitions.keys) }

    private func isActive(_ partition: TopicPartition) -> Bool {
        partitions[partition]?.isStopping == false
    }

    mutating func assign(_ some: [TopicPartition]) {
        for partition in some where partitions[partition] == nil {
            partitions[partition] = PartitionWork(first: arrivals, released: arrivals)
        }
    }

    /// Starts nothing more in these partitions. Running records still count when they finish.
    mutating func stop(_ some: [TopicPartition]) {
        for partition in some { partitions[partition]?.isStopping = true }
    }

    mutating func remove(_ some: [TopicPartition]) {
        for partition in some {
            var work = partitions.removeValue(forKey: partition)
            while let entry = work?.window.popFirst() { bytes -= entry.size }
        }
    }

    /// Ignores a record of a partition that is not active.
    ///
    /// - Parameter lane: records of one partition and lane run in order. nil for no order.
    mutating func add(
        _ item: Item, to partition: TopicPartition, lane: Bytes?, size: Int, due: Timestamp,
        now: Timestamp, into effects: inout [Effect]
    ) {
        guard isActive(partition) else { return }
        arrivals += 1
        bytes += size
        update(partition, now, &effects) { work, schedule in
            work.window.append(Entry(item: item, lane: lane, size: size, due: due))
            if work.window.count >= schedule.limits.window
                || schedule.bytes >= schedule.limits.bytes
            {
                work.resumesAt = work.resumesAt ?? work.window.count / 2
            }
        }
    }

    /// A handler has ended. One that did not finish its record stops the partition, because nothing
    /// after that record can be committed.
    mutating func end(
        _ ticket: Ticket, isFinished: Bool, now: Timestamp, into effects: inout [Effect]
    ) {
        running -= 1
        guard let first = partitions[ticket.partition]?.first, ticket.sequence >= first else {
            return startReady(&effects)
        }
        var last: Item?
        update(ticket.partition, now, &effects) { work, schedule in
            guard isFinished else {
                work.isStopping = true
                return
            }
            work.window[ticket.sequence - first].isFinished = true
            if let lane = work.window[ticket.sequence - first].lane {
                if let next = work.lanes[lane]?.popFirst() {
                    schedule.ready.append(Ticket(partition: ticket.partition, sequence: next))
                } else {
                    work.lanes[lane] = nil
                }
            }
            while work.window.first?.isFinished == true, let entry = work.window.popFirst() {
                work.first += 1
                schedule.bytes -= entry.size
                last = entry.item
            }
        }
        if let last { effects.append(.commit(through: last)) }
    }

    mutating func advance(to now: Timestamp, into effects: inout [Effect]) {
        for partition in partitions.filter({ $1.held != nil }).keys.sorted() {
            update(partition, now, &effects) { _, _ in }
        }
    }

    /// Applies `change`, releases what is due, pauses or resumes, and starts what is ready.
    private mutating func update(
        _ partition: TopicPartition, _ now: Timestamp, _ effects: inout [Effect],
        _ change: (inout PartitionWork, inout Self) -> Void
    ) {
        // Taken out, so that its queues have one owner and are not copied.
        guard var work = partitions.removeValue(forKey: partition) else { return }
        change(&work, &self)
        while let entry = work.held, entry.due <= now {
            if let lane = entry.lane, work.lanes[lane] != nil {
                work.lanes[lane]?.append(work.released)
            } else {
                if let lane = entry.lane { work.lanes[lane] = Queue() }
                ready.append(Ticket(partition: partition, sequence: work.released))
            }
            work.released += 1
        }
        if let length = work.resumesAt, work.window.count <= length { work.resumesAt = nil }
        let mustPause = work.resumesAt != nil || work.held != nil
        if mustPause != work.isPaused {
            effects.append(mustPause ? .pause(partition) : .resume(partition))
        }
        work.isPaused = mustPause
        partitions[partition] = work
        startReady(&effects)
    }

    private mutating func startReady(_ effects: inout [Effect]) {
        while running < limits.concurrency, let ticket = ready.popFirst() {
            guard isActive(ticket.partition), let first = partitions[ticket.partition]?.first,
                ticket.sequence >= first,
                let item = partitions[ticket.partition]?.window[ticket.sequence - first].item
            else { continue }
            running += 1
            effects.append(.start(ticket, item))
        }
    }
}
