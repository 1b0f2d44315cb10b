internal import ApusPrimitives
internal import LogCore

/// Lends the logs of one state to readers outside its job, with all that was committed before they asked.
///
/// On a store they are the state topic itself. For a cluster a `StateFollower` keeps copies. One task at
/// a time compares them with the topic, for all tasks that had asked before it began.
final class ViewedState: Sendable {
    private struct State: Sendable {
        /// nil on a store, and while a store that has failed is being replaced.
        var copies: CopyStore?
        var follower: StateFollower?
        /// By partition: where a transaction has been open for too long to wait for it.
        var stalls: [Int: Int64] = [:]
        var haveCopiesFailed = false
        var isComparing = false
        /// How many comparisons have begun.
        var begun = 0
        /// The last that was not cancelled.
        var last: (number: Int, result: Result<[LogPartition], any Error>) = (0, .success([]))
        var isClosed = false
    }

    /// How long an open transaction is waited for. Its commit may have returned to its owner already, but
    /// the transaction of a killed instance would hold up all reads for a minute.
    private static let patienceMilliseconds: Int64 = 1000

    let runtime: EventRuntime
    private let topic: String
    private let prefix: Bytes
    private let log: EventLog
    /// The name of the copies' directory.
    private let name: String
    private let lookups: DiskQueue
    /// Scans may take long, so they keep off the store's threads.
    private let scans = DiskQueue(width: 1)
    private let state = Watched(State())

    /// - Parameter prefix: what the state's keys begin with.
    init(of stage: String, prefix: Bytes, in log: EventLog) async throws {
        (topic, self.prefix) = (StateLogs.topic(of: stage), prefix)
        (self.log, runtime) = (log, log.backend.runtime)
        // No job has this character in its name, and a state's name may not fit a directory.
        name = "\(stage)@\(String(CRC32C.checksum(prefix), radix: 16))"
        if let own = log.backend.store {
            lookups = own.disk
            return
        }
        let opened = try await CopyStore.forReader(named: name, of: log)
        lookups = opened.store.disk
        state.update { $0.copies = opened }
    }

    private var backend: any EventBackend { log.backend }

    /// Calls `body`, which may block, with a log for each partition. There is none while the topic is
    /// missing.
    func read<Success: Sendable>(
        isScan: Bool, _ body: @escaping @Sendable ([LogPartition]) throws -> Success
    ) async throws -> Success {
        var attemptsLeft = 3
        while true {
            let used = state.value.copies?.store
            do {
                let logs = try await caughtUpLogs()
                let queue = isScan && runtime.executor == nil ? scans : lookups
                return try await queue.run { try body(logs) }
            } catch {
                guard let error = EventLogError.wrapping(error) as? EventLogError else {
                    throw error
                }
                let isOfCopies = backend.store == nil && error.cause is LogStoreError
                if isOfCopies, CopyStore.isFailure(error) {
                    state.update { if $0.copies?.store === used { $0.haveCopiesFailed = true } }
                }
                // The topic or the copies may have been replaced meanwhile.
                let mayPass = isOfCopies || [.unknownTopic, .offsetOutOfRange].contains(error.kind)
                attemptsLeft -= 1
                guard mayPass, attemptsLeft > 0 else { throw error }
            }
        }
    }

    func close() async {
        // A task of its own, because the waits must not be cancelled.
        let closing = runtime.task { [self] in
            state.update { $0.isClosed = true }
            try await state.wait { $0.isComparing ? nil : () }
            await state.update { $0.follower.take() }?.stop()
            await state.update { $0.copies.take() }?.close()
        }
        _ = await closing.result
    }

    private func caughtUpLogs() async throws -> [LogPartition] {
        try Task.checkCancellation()
        if let store = backend.store {
            try requireOpen()
            return try await store.perform { [topic] in
                do { return try store.topic(topic).partitions } catch LogStoreError.unknownTopic {
                    return []
                }
            }
        }
        let wanted = state.value.begun + 1
        let shared = try await state.wait { state -> Result<[LogPartition], any Error>?? in
            if state.last.number >= wanted { return state.last.result }
            if state.isComparing { return nil }
            (state.isComparing, state.begun) = (true, state.begun + 1)
            return .some(nil)
        }
        if let shared { return try shared.get() }
        let result: Result<[LogPartition], any Error>
        do { result = .success(try await catchUp()) } catch { result = .failure(error) }
        state.update { state in
            state.isComparing = false
            if !Task.isCancelled { state.last = (state.begun, result) }
        }
        return try result.get()
    }

    /// Replaces copies that have failed.
    private func currentCopies() async throws -> CopyStore {
        if !state.value.haveCopiesFailed, let copies = state.value.copies { return copies }
        // A task of its own, because a store must not be left half closed.
        return try await runtime.task { [self] in
            await state.update { $0.follower.take() }?.stop()
            await state.update { $0.copies.take() }?.closeAndDiscard()
            let opened = try await CopyStore.forReader(named: name, of: log)
            state.update { ($0.copies, $0.haveCopiesFailed) = (opened, false) }
            return opened
        }.value
    }

    private func catchUp() async throws -> [LogPartition] {
        while true {
            try requireOpen()
            let copies = try await currentCopies()
            let began = runtime.wallTime
            guard let follower = try await currentFollower(copies) else { return [] }
            let (before, count) = (follower.progress.value.positions, follower.logs.count)
            var ends = try await backend.ends(of: topic, partitions: count, includingOpen: true)
            guard zip(before, ends).allSatisfy({ $0 <= $1 }) else {
                // Without topic ids, this is how a new topic of the same name shows.
                await state.update { $0.follower.take() }?.stop()
                continue
            }
            if !state.value.stalls.isEmpty {
                let stable = try await backend.ends(
                    of: topic, partitions: count, includingOpen: false)
                state.update { $0.stalls = $0.stalls.filter { stable[$0.key] == $0.value } }
                for (number, offset) in state.value.stalls { ends[number] = offset }
            }
            if try await wait(for: follower, toReach: ends) {
                follower.progress.update { $0.completeAt = began }
                return follower.logs
            }
            let stable = try await backend.ends(of: topic, partitions: count, includingOpen: false)
            state.update { state in
                for number in 0..<count where stable[number] < ends[number] {
                    state.stalls[number] = stable[number]
                }
            }
        }
    }

    /// Replaces a follower that has failed, is of another topic, or may have missed a deletion. Returns
    /// nil if the topic is missing.
    private func currentFollower(_ copies: CopyStore) async throws -> StateFollower? {
        var facts: TopicFacts?
        do { facts = try await backend.describe(topic) } catch let error as EventLogError
            where error.kind == .unknownTopic
        {}
        if let old = state.value.follower, old.facts.id == facts?.id,
            old.facts.partitions >= facts?.partitions ?? 0
        {
            let progress = old.progress.value
            if progress.failure == nil, copies.trusts(progress.completeAt) { return old }
        }
        await state.update { $0.follower.take() }?.stop()
        guard let facts else { return nil }
        let follower = try await StateFollower(
            of: topic, facts, prefix: prefix, into: copies, backend)
        state.update { ($0.follower, $0.stalls) = (follower, [:]) }
        return follower
    }

    /// Returns false if that takes long, and throws if the follower fails.
    private func wait(for follower: StateFollower, toReach ends: [Int64]) async throws -> Bool {
        if follower.progress.value.hasReached(ends) { return true }
        try await withThrowingTaskGroup { [runtime] group in
            group.addTask {
                try await follower.progress.wait {
                    $0.hasReached(ends) || $0.failure != nil ? () : nil
                }
            }
            group.addTask { try await runtime.sleep(milliseconds: Self.patienceMilliseconds) }
            try await group.next()
            group.cancelAll()
        }
        let progress = follower.progress.value
        if let failure = progress.failure { throw failure }
        return progress.hasReached(ends)
    }

    private func requireOpen() throws {
        if state.value.isClosed { throw EventLogError(.closed, "the view of \(topic) is closed") }
    }
}
