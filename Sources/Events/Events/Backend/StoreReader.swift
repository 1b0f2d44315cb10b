internal import LogCore
internal import Synchronization

/// Reads partitions of a store's topics in turns, and knows its position in each. For one task at a
/// time. Partitions that are added to a topic are read from their beginning.
final class StoreReader: Sendable {
    private struct Reading {
        let place: Place
        let partition: LogPartition
        var next: Int64
        /// nil for no end.
        let end: Int64?
    }

    private struct State {
        var readings: [Reading] = []
        /// How many partitions of each topic are being read.
        var counts: [Int] = []
        var turn = 0
        var paused: Set<Place> = []
        /// nil if the reader stops at the end.
        var watch: AppendWatch?
    }

    let store: LogStore
    let topics: [Topic]
    private let state: Mutex<State>

    /// Blocks.
    ///
    /// - Parameter starts: gives a topic's first offsets by partition; nil leaves a partition out.
    init(
        _ store: LogStore, topics names: [String], stop: StopPoint,
        starts: (Topic) throws -> [Int64?]
    ) throws {
        self.store = store
        topics = try names.map { try store.programTopic($0) }
        var state = State()
        for topic in topics {
            let starts = try starts(topic)
            let ends = stop.isAtEnd ? try topic.stableEnds() : nil
            for (index, start) in starts.enumerated() {
                guard let start else { continue }
                state.readings.append(
                    Reading(
                        place: Place(topic.name, index), partition: try topic.partition(index),
                        next: start, end: ends?[index]))
            }
            state.counts.append(starts.count)
        }
        if !stop.isAtEnd { state.watch = LogPartition.watch(state.readings.map(\.partition)) }
        self.state = Mutex(state)
    }

    /// The offset after what `pull` has returned.
    var positions: [Place: Int64] {
        state.withLock { Dictionary($0.readings.map { ($0.place, $0.next) }) { $1 } }
    }

    func seek(to offsets: [Place: Int64]) {
        state.withLock { state in
            for (index, reading) in state.readings.enumerated() {
                state.readings[index].next = offsets[reading.place] ?? reading.next
            }
        }
    }

    func pause(only places: Set<Place>) { state.withLock { $0.paused = places } }

    /// The next records of one partition; nil if no partition has any now.
    func pull() async throws -> (place: Place, records: [LogRecord])? {
        try Task.checkCancellation()
        return try await store.perform { [self] in
            try state.withLock { state in
                try addNewPartitions(to: &state)
                return try Self.pull(&state)
            }
        }
    }

    /// Waits until there may be more. Returns false at once if the reader stops at the end.
    func wait() async -> Bool {
        guard let watch = state.withLock({ $0.watch }) else { return false }
        await watch.wait()
        return true
    }

    private static func pull(_ state: inout State) throws -> (place: Place, records: [LogRecord])? {
        for _ in state.readings.indices {
            let (index, reading) = (state.turn, state.readings[state.turn])
            state.turn = (index + 1) % state.readings.count
            if reading.next == reading.end || state.paused.contains(reading.place) { continue }
            var (records, next) = try reading.partition.chunk(from: reading.next)
            if let end = reading.end, next > end {
                records.removeAll { $0.offset >= end }
                next = end
            }
            state.readings[index].next = next
            if !records.isEmpty { return (reading.place, records) }
        }
        return nil
    }

    private func addNewPartitions(to state: inout State) throws {
        for (number, topic) in topics.enumerated()
        where state.watch != nil && topic.partitionCount > state.counts[number] {
            for index in state.counts[number]..<topic.partitionCount {
                let partition = try topic.partition(index)
                state.readings.append(
                    Reading(
                        place: Place(topic.name, index), partition: partition,
                        next: try partition.startOffset, end: nil))
                state.counts[number] += 1
            }
            state.watch = LogPartition.watch(state.readings.map(\.partition))
        }
    }
}
