internal import ApusPrimitives
internal import LogCore

/// Lends the logs of one state to readers outside its job, with all that was committed before they asked.
///
/// On a store they are the state topic itself. For a cluster a `StateFollower` keeps copies. One task at
/// a time compares them with the topic, for all tasks that had asked before it began.
final class ViewedState: Sendable {
    private struct State: Sendable {
        var follower: StateFollower?
        /// By partition: where a transaction has been open for too long to wait for it.
        var stalls: [Int: Int64] = [:]
        var hasDamage = false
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
    private let backend: any EventBackend
    private let store: LogStore
    /// nil on a store.
    private let copies: CopyStore?
    /// Scans may take long, so they keep off the store's threads.
    private let scans = DiskQueue(width: 1)
    private let state = Watched(State())

    /// - Parameter prefix: what the state's keys begin with.
    init(of stage: String, prefix: Bytes, in log: EventLog) async throws {
        (topic, self.prefix) = (StateLogs.topic(of: stage), prefix)
        (backend, runtime) = (log.backend, log.backend.runtime)
        if let own = backend.store {
            (store, copies) = (own, nil)
            return
        }
        // No job has this character in its name, and a state's name may not fit a directory.
        let name = "\(stage)@\(String(CRC32C.checksum(prefix), radix: 16))"
        let opened = try await CopyStore.forReader(named: name, of: log)
        (store, copies) = (opened.store, opened)
    }

    /// Calls `body`, which may block, with a log for each partition. There is none while the topic is
    /// missing.
    func read<Success: Sendable>(
        isScan: Bool, _ body: @escaping @Sendable ([LogPartition]) throws -> Success
    ) async throws -> Success {
        var attemptsLeft = 3
        while true {
            do {
                let logs = try await caughtUpLogs()
                let queue = isScan && runtime.executor == nil ? scans : store.disk
                return try await queue.run { try body(logs) }
            } catch {
                guard let error = EventLogError.wrapping(error) as? EventLogError else {
                    throw error
                }
                let isDamage = copies?.damagedPartitions(in: error).isEmpty == false
                if isDamage { state.update { $0.hasDamage = true } }
                // The topic may have been replaced meanwhile.
                let mayPass = isDamage || [.unknownTopic, .offsetOutOfRange].contains(error.kind)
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
            await copies?.close()
        }
        _ = await closing.result
    }

    private func caughtUpLogs() async throws -> [LogPartition] {
        try Task.checkCancellation()
        guard let copies else {
            try requireOpen()
            return try await store.perform { [store, topic] in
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
        do { result = .success(try await catchUp(copies)) } catch { result = .failure(error) }
        state.update { state in
            state.isComparing = false
            if !Task.isCancelled { state.last = (state.begun, result) }
        }
        return try result.get()
    }

    private func catchUp(_ copies: CopyStore) async throws -> [LogPartition] {
        while true {
            try requireOpen()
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
        if let old = state.value.follower, !state.value.hasDamage, old.facts.id == facts?.id,
            old.facts.partitions >= facts?.partitions ?? 0
        {
            let progress = old.progress.value
            if progress.failure == nil, copies.trusts(progress.completeAt) { return old }
        }
        await state.update { $0.follower.take() }?.stop()
        guard let facts else { return nil }
        let hasDamage = state.value.hasDamage
        let follower = try await StateFollower(
            of: topic, facts, prefix: prefix, into: copies, keepsCopies: !hasDamage, backend)
        state.update { state in
            (state.follower, state.stalls) = (follower, [:])
            if hasDamage { state.hasDamage = false }
        }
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
