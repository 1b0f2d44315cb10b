internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// A store's `RecordFeed`. With a name, it commits before it waits, and at least once a second.
final class StoreRecordFeed: RecordFeed {
    private struct State {
        /// Read, and not yet delivered. They are of one partition.
        var rest: ArraySlice<LogRecord> = []
        var done: [Int: Int64] = [:]
        var committed: [Int: Int64] = [:]
        var nextCommit = MonotonicTime(nanoseconds: 0)
    }

    private let reader: StoreReader
    private let cursor: Cursor?
    private let runtime: EventRuntime
    private let isEndless: Bool
    private let state = Mutex(State())

    init(_ store: LogStore, _ request: ReadRequest, _ runtime: EventRuntime) async throws {
        isEndless = !request.stop.isAtEnd
        self.runtime = runtime
        (reader, cursor) = try await store.perform {
            var cursor: Cursor?
            let reader = try StoreReader(store, topics: [request.topic], stop: request.stop) {
                topic in
                switch request.start {
                case .offsets(let offsets):
                    return try offsets
                        + topic.partitions.dropFirst(offsets.count).map { try $0.startOffset }
                case .state(let index, let offset):
                    return Array(repeating: nil, count: index)
                        + [try offset ?? topic.partition(index).startOffset]
                case .range(let index, let offsets):
                    return Array(repeating: nil, count: index) + [offsets.lowerBound]
                case .named(let name, let position):
                    let named = try store.cursor(named: name)
                    cursor = named
                    return try named.begin(in: topic, at: position)
                }
            }
            return (reader, cursor)
        }
        let starts = positions
        state.withLock { state in
            (state.done, state.committed) = (starts, starts)
            state.nextCommit = runtime.now.adding(milliseconds: 1000)
        }
    }

    var positions: [Int: Int64] {
        var positions = Dictionary(reader.positions.map { ($0.partition, $1) }) { $1 }
        if let first = state.withLock({ $0.rest.first }) {
            positions[first.partition] = first.offset
        }
        return positions
    }

    nonisolated(nonsending) func next(limit: Int?) async throws -> [LogRecord]? {
        if cursor != nil {
            markDone(positions)
            if state.withLock({ $0.nextCommit }) < runtime.now { try await commit() }
        }
        try Task.checkCancellation()
        while state.withLock({ $0.rest.isEmpty }) {
            let before = isEndless ? reader.positions : nil
            if let (_, records) = try await reader.pull() {
                state.withLock { $0.rest = records[...] }
                break
            }
            markDone(positions)
            try await commit()
            // It has passed markers or aborted records.
            if let before, reader.positions != before { return [] }
            guard await reader.wait() else { return nil }
        }
        return state.withLock { state in
            let taken = state.rest.prefix(limit ?? .max)
            state.rest = taken.count == state.rest.count ? [] : state.rest.dropFirst(taken.count)
            return Array(taken)
        }
    }

    func markDone(_ offsets: [Int: Int64]) {
        state.withLock { $0.done.merge(offsets, uniquingKeysWith: max) }
    }

    func commit() async throws {
        guard let cursor else { return }
        let moved = state.withLock { state in state.done.filter { state.committed[$0] != $1 } }
        if !moved.isEmpty {
            try await reader.store.perform { [reader] in
                try cursor.commit(moved, in: reader.topics[0])
            }
        }
        state.withLock { state in
            state.committed.merge(moved, uniquingKeysWith: max)
            state.nextCommit = runtime.now.adding(milliseconds: 1000)
        }
    }
}

/// A store's `WorkFeed`. It has all partitions, and one assignment.
struct StoreWorkFeed: WorkFeed {
    private let reader: StoreReader
    private let cursor: Cursor
    private let runtime: EventRuntime
    private let hasBegun: Watched<Bool>
    private let hasState: Bool

    init(_ store: LogStore, _ request: WorkRequest, _ runtime: EventRuntime) async throws {
        hasBegun = Watched(request.claim == nil)
        hasState = request.claim != nil
        self.runtime = runtime
        (reader, cursor) = try await store.perform {
            let cursor = try store.cursor(named: request.name)
            let reader = try StoreReader(store, topics: request.topics, stop: .cancelled) {
                topic in
                try cursor.begin(in: topic, at: .earliest).enumerated().map {
                    max($1, request.firstOffsets[Place(topic.name, $0)] ?? 0)
                }
            }
            for topic in reader.topics where request.claim == nil {
                try cursor.forgetState(in: topic)
            }
            return (reader, cursor)
        }
    }

    nonisolated(nonsending) func next(within milliseconds: Int64?) async throws -> Arrival {
        guard hasBegun.value else {
            try Task.checkCancellation()
            return Arrival(assignment: 0, positions: reader.positions, records: [])
        }
        let before = milliseconds == 0 ? nil : reader.positions
        var pulled = try await reader.pull()
        if pulled == nil, before == reader.positions {
            await wait(atMost: milliseconds)
            pulled = try await reader.pull()
        }
        return Arrival(
            assignment: 0, positions: reader.positions,
            records: pulled.map { [($0, RecordChunk($1))] } ?? [])
    }

    func begin(_ assignment: Int, at offsets: [Place: Int64]) async throws -> Bool {
        try await reader.store.perform {
            // A commit moves a cursor only forward.
            for (place, offset) in offsets.sorted(by: { $0.key < $1.key }) {
                let partition = try reader.store.programTopic(place.topic).partition(
                    place.partition)
                guard try cursor.position(of: partition) ?? 0 > offset else { continue }
                try cursor.reset(to: .offset(offset), in: partition)
            }
        }
        reader.seek(to: offsets)
        hasBegun.update { $0 = true }
        return true
    }

    private func wait(atMost milliseconds: Int64?) async {
        guard let milliseconds else {
            _ = await reader.wait()
            return
        }
        await withTaskGroup { group in
            group.addTask { _ = await reader.wait() }
            group.addTask { try? await runtime.sleep(milliseconds: milliseconds) }
            await group.next()
            group.cancelAll()
        }
    }

    func pause(only places: Set<Place>) { reader.pause(only: places) }

    /// A transaction syncs the records that it has read, so a store loses none of them.
    func truncations(in places: [Place], taken: [Place: Int64]) -> [Place: Int64] { [:] }

    /// A store's commit returns when readers can see it, so open transactions do not matter.
    func ends(of places: [Place], includingOpen: Bool) async throws -> [Place: Int64] {
        await runtime.letOthersRun()
        return try await reader.store.perform {
            try Set(places.map(\.topic)).sorted().reduce(into: [:]) { ends, name in
                for (index, end) in try reader.store.programTopic(name).stableEnds().enumerated() {
                    ends[Place(name, index)] = end
                }
            }
        }
    }

    func hold(assignment: Int) -> Bool { true }
    func release() {}

    func commit(_ output: EventOutput, positions: [Place: Int64], stamps: [Place: String])
        async throws -> [Place: Int64]?
    {
        await runtime.letOthersRun()
        try await reader.store.commit(output) { transaction in
            for topic in reader.topics {
                let own = positions.filter { $0.key.topic == topic.name }
                try transaction.commit(
                    cursor, Dictionary(own.map { ($0.partition, $1) }) { $1 }, in: topic)
                if hasState, own.values.contains(where: { $0 > 0 }) {
                    try transaction.noteState(of: cursor, in: topic)
                }
            }
        }
        await runtime.letOthersRun()
        return [:]
    }
}
