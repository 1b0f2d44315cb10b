internal import ApusPrimitives
public import LogCore
internal import Synchronization

extension EventLog {
    /// Opens a state or a table of a job for reading, in any process, whether or not it runs the job.
    ///
    ///     let view = try await log.view(of: totals, in: job)
    ///     let total = try await view.value(for: customer)
    ///
    /// On a cluster the view keeps a copy of the whole state in `stateDirectory`, which this call fills.
    /// So open it once, and share it between requests.
    ///
    /// - Throws: `invalidArgument` unless the job or one of its steps has declared the state.
    public func view<Key, Value>(of state: JobState<Key, Value>, in job: StreamJob) async throws
        -> JobStateView<Key, Value>
    {
        let (name, stage) = (state.codecs.topic, job.stages.first { $0.name == state.stage })
        guard let stage, stage.states.contains(where: { $0.name == name }) else {
            throw EventLogError(
                .invalidArgument, "the job \(job.name) has not declared the state \(name)")
        }
        let source = try await ViewedState(
            of: try Self.checked(stage.name), prefix: state.keyPrefix, in: self)
        do { try await source.read(isScan: false) { _ in } } catch {
            await source.close()
            throw error
        }
        return JobStateView(state, source)
    }
}

/// What a job has committed to one of its states, from `EventLog.view`. Any number of tasks may share it.
///
/// Each answer includes all that was committed before the call. While the job commits, an answer may
/// show part of a later transaction. The state of a job that has not run, or was reset, is empty.
public final class JobStateView<Key: Sendable, Value: Sendable>: Sendable {
    private let state: JobState<Key, Value>
    private let source: ViewedState
    /// By partition, with the id of the topic that holds its log.
    private let sorted = Mutex<[Int: (topicID: String, keys: SortedKeys)]>([:])

    fileprivate init(_ state: JobState<Key, Value>, _ source: ViewedState) {
        (self.state, self.source) = (state, source)
    }

    deinit { source.runtime.task { [source] in await source.close() } }

    /// The key's value; nil if it has none.
    ///
    /// - Parameter partition: the partition number whose state to read; nil for all of them.
    /// - Throws: `invalidArgument` if several partitions have the key, which happens if handlers set it
    ///   for records with different keys.
    public func value(for key: Key, partition: Int? = nil) async throws -> Value? {
        try await read(partition, isScan: false) { [self] logs in
            let stored = try stored(try state.codecs.required(key: key), in: logs)
            guard let value = try state.layout.value(in: stored) else { return .none }
            return .some(try state.codecs.value(stored: value))
        }
    }

    /// Like `JobContext.scan`, over all partitions or one. It throws as `value(for:partition:)` does.
    public func scan(
        after: Key? = nil, prefix: RecordBytes = RecordBytes(), limit: Int, partition: Int? = nil
    ) async throws -> [(key: Key, value: Value)] {
        try await read(partition, isScan: true) { [self] logs in
            // A scan takes the keys out, so that it changes them without a copy. Scans run one at a time.
            var keys = logs.map { sortedKeys(of: $0) }
            defer {
                sorted.withLock { [keys] sorted in
                    for (one, keys) in zip(logs, keys) {
                        sorted[one.number] = (one.log.topic.id, keys)
                    }
                }
            }
            for index in keys.indices { try keys[index].followLog() }
            // Each partition's next key, while it has one.
            var heads: [SortedKeys.Key?]?
            return try state.scan(after: after, prefix: prefix, limit: limit) { position, wanted in
                let next = try keys.indices.map { index -> SortedKeys.Key? in
                    if let heads, heads[index]?.lexicographicallyPrecedes(position) != true {
                        return heads[index]
                    }
                    return try keys[index].first(from: position, beginningWith: wanted) { _ in }
                }
                heads = next
                guard
                    let key = next.compactMap(\.self).min(by: { $0.lexicographicallyPrecedes($1) })
                else { return nil }
                let holders = zip(logs, next).filter { $1 == key }.map(\.0)
                return (key, try stored(Bytes(key), in: holders))
            }
        }
    }

    /// Stops reading, and frees the view's directory. Later calls throw `closed`. A view that nobody
    /// refers to any more closes itself.
    public func close() async { await source.close() }

    private struct NumberedLog {
        let number: Int
        let log: LogPartition
        /// The memory for its sorted keys.
        let scanBytes: Int
    }

    private func read<Success: Sendable>(
        _ partition: Int?, isScan: Bool,
        _ body: @escaping @Sendable ([NumberedLog]) throws -> Success
    ) async throws -> Success {
        let (name, scanBytes) = (state.codecs.topic, source.runtime.limits.scanBytes)
        while true {
            do {
                return try await source.read(isScan: isScan) { logs in
                    let all = logs.enumerated().map {
                        NumberedLog(number: $0, log: $1, scanBytes: scanBytes / logs.count)
                    }
                    guard let partition, !all.isEmpty else { return try body(all) }
                    guard all.indices.contains(partition) else {
                        throw EventLogError(
                            .invalidArgument, "the state \(name) has no partition \(partition)")
                    }
                    return try body([all[partition]])
                }
            } catch let error as EventLogError {
                guard let remedy = error.codecRemedy else { throw error }
                try await remedy()
            } catch let error as DecodeError {
                throw EventLogError(.decodingFailed, "the state \(name) is damaged: \(error)")
            }
        }
    }

    /// The view does not know how the job's inputs are partitioned, so it asks each partition.
    private func stored(_ key: Bytes, in logs: [NumberedLog]) throws -> Bytes? {
        let stateKey = RecordBytes(state.stateKey(key))
        let found = try logs.compactMap { one in
            try one.log.newestValue(forKey: stateKey).map { (one.number, $0.bytes) }
        }
        guard found.count <= 1 else {
            throw EventLogError(
                .invalidArgument,
                "the state \(state.codecs.topic) has the key \(key.quoted) in the partitions "
                    + "\(found.map(\.0)); name the partition to read")
        }
        return found.first?.1
    }

    private func sortedKeys(of one: NumberedLog) -> SortedKeys {
        let kept = sorted.withLock { $0.removeValue(forKey: one.number) }
        if let kept, kept.topicID == one.log.topic.id { return kept.keys }
        return SortedKeys(prefix: state.keyPrefix, in: one.log, budget: one.scanBytes)
    }
}
