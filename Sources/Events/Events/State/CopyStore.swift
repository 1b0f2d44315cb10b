internal import ApusPrimitives
package import LogCore

/// The store in which a process keeps its copies of a cluster's state, a topic for each partition. All
/// of it can be read from the cluster again, so what is damaged or has lost files is discarded.
///
/// A copy holds only committed records, and a checkpoint that is written after them, so reading on from
/// the checkpoint is right after any crash. Its *source* says what it is a copy of, and includes the
/// topic's id. An empty source is that of a topic without an id.
package struct CopyStore: Sendable {
    /// How far a copy has the state topic.
    struct Checkpoint {
        fileprivate static let key = RecordBytes(StateKey.job(.checkpoint))

        let next: Int64
        /// When the copy last had all of it, in milliseconds since 1970.
        let completeAt: Int64
    }

    private static let topicPrefix = "partition-"

    let store: LogStore
    private let temporary: TemporaryState?
    private let runtime: EventRuntime

    /// - Parameter name: its directory within the log's `stateDirectory`.
    init(named name: String, of log: EventLog) async throws {
        guard log.stateDirectory != "" else {
            throw EventLogError(.invalidArgument, "stateDirectory must be a path, or nil")
        }
        let (parent, runtime) = (log.stateDirectory, log.backend.runtime)
        do {
            self =
                runtime.executor == nil
                ? try await DiskQueue(width: 1).run { try CopyStore(name, in: parent, runtime) }
                : try CopyStore(name, in: parent, runtime)
        } catch let error as FileError {
            throw EventLogError.wrapping(
                error.isNoSpace
                    ? LogStoreError.storageFull(path: error.path)
                    : LogStoreError.io(path: error.path, reason: error.description))
        } catch LogStoreError.locked(let lockPath) {
            let cause = LogStoreError.locked(path: lockPath)
            throw EventLogError(
                .fenced, "\(cause); give each instance a stateDirectory of its own", cause: cause)
        } catch {
            throw EventLogError.wrapping(error)
        }
    }

    /// Blocks.
    ///
    /// - Parameter parent: nil for a temporary directory.
    init(_ name: String, in parent: String?, _ runtime: EventRuntime) throws {
        self.runtime = runtime
        guard let parent else {
            let directory = try TemporaryState(in: TemporaryState.parent(in: runtime), runtime)
            do { store = try Self.open(directory.path, runtime) } catch {
                directory.remove()
                throw error
            }
            temporary = directory
            return
        }
        let path = "\(parent)/\(name)"
        // The two jobs would discard each other's copies.
        if let other = try runtime.world.files.otherSpelling(of: name, in: parent) {
            throw EventLogError(
                .invalidArgument,
                "\(path) cannot be used: the volume ignores case, so it would replace the state of "
                    + "\(other); give the job another name or another stateDirectory")
        }
        if let topic = try StoreFiles(in: path, runtime.world.files).topics()
            .filter({ !Self.isOfCopies($0) }).min()
        {
            throw EventLogError(
                .invalidArgument,
                "\(path) cannot be used: it has the topic \(topic), which is not a job's state; "
                    + "give the job another name or another stateDirectory")
        }
        temporary = nil
        do { store = try Self.open(path, runtime) } catch let error as LogStoreError {
            guard Self.isFailure(EventLogError.wrapping(error)),
                try Self.empty(path, runtime.world.files) == .done
            else { throw error }
            store = try Self.open(path, runtime)
        }
        for name in store.recovery.findings.filter(\.isDamage).map(\.topic) {
            // Damage without a topic is in the journal, which has records of all of them.
            for number in partitions where name.isEmpty || name == Self.topic(of: number) {
                try discard(number)
            }
        }
    }

    /// Uses a temporary directory if another reader has the one of this name.
    package static func forReader(named name: String, of log: EventLog) async throws -> CopyStore {
        do { return try await CopyStore(named: name, of: log) } catch let error as EventLogError
            where error.kind == .fenced
        {
            var log = log
            log.stateDirectory = nil
            return try await CopyStore(named: name, of: log)
        }
    }

    /// Runs work that blocks on the store's threads.
    package func perform<Success: Sendable>(_ body: @escaping @Sendable () throws -> Success)
        async throws -> Success
    {
        try await store.perform(body)
    }

    /// For a copy without a checkpoint, which lasts only as long as its process.
    package func append(_ records: [NewRecord], to log: LogPartition) async throws {
        try await write(records, nil, of: .empty, to: log)
    }

    /// The partitions that have a copy.
    package var partitions: [Int] {
        store.topics().filter { $0.name.hasPrefix(Self.topicPrefix) }
            .compactMap { Int($0.name.dropFirst(Self.topicPrefix.count)) }
    }

    /// nil if the copy is damaged or of another source, or may have missed a deletion. Blocks.
    func usable(_ partition: Int, of source: Bytes) -> (LogPartition, Checkpoint)? {
        guard !source.isEmpty, let log = try? store.topic(Self.topic(of: partition)).partition(0),
            let stored = try? log.newestValue(forKey: Checkpoint.key)?.bytes, stored.count >= 16,
            stored.slice(16..<stored.count) == source
        else { return nil }
        let found = Checkpoint(
            next: stored.load(at: 0, as: Int64.self), completeAt: stored.load(at: 8, as: Int64.self)
        )
        return trusts(found.completeAt) ? (log, found) : nil
    }

    /// Whether the topic still has every deletion that a copy lacks which was complete at this time.
    package func trusts(_ completeAt: Int64) -> Bool {
        completeAt > runtime.wallTime - Retention.trustedLag.wholeMilliseconds
    }

    func write(
        _ records: [NewRecord], _ checkpoint: Checkpoint?, of source: Bytes, to log: LogPartition
    ) async throws {
        let last = checkpoint.map { checkpoint in
            let value = Bytes(numbers: checkpoint.next, checkpoint.completeAt, rest: source)
            return NewRecord(RecordBytes(value), key: Checkpoint.key)
        }
        try await store.perform {
            // Each append says so itself, because the topic of a stored copy may not.
            for piece in records.pieces(of: 1 << 18) {
                try log.append(piece, durability: .pageCache)
            }
            if let last { try log.append([last], durability: .pageCache) }
        }
    }

    /// Whether the error is a store's, and a new store may do without it: files are damaged, missing or
    /// unreadable. On a cluster, copies are the only stores that jobs and views use.
    static func isFailure(_ error: any Error) -> Bool {
        guard let error = error as? EventLogError else { return false }
        return error.kind == .failed && error.cause is LogStoreError
    }

    /// Replaces the partition's copy with an empty one. Blocks.
    package func begin(_ partition: Int) throws -> LogPartition {
        try discard(partition)
        var settings = TopicSettings.state
        settings.durability = .pageCache
        // Nobody reads the copy in order, so nobody needs to see its deletions.
        settings.compaction.deletedKeyRetention = .zero
        return try store.createTopic(Self.topic(of: partition), settings: settings).partition(0)
    }

    /// Blocks.
    package func discard(_ partition: Int) throws {
        do { try store.deleteTopic(Self.topic(of: partition)) } catch LogStoreError.unknownTopic {}
    }

    package func close() async {
        // What an unclean close loses is read again from the cluster.
        try? await store.close()
        guard let temporary else { return }
        try? await store.disk.run { temporary.remove() }
    }

    /// Closes a store that has failed, so that the next one of its name begins empty.
    package func closeAndDiscard() async {
        await close()
        guard temporary == nil else { return }
        _ = try? await store.disk.run { try Self.empty(store.path, runtime.world.files) }
    }

    /// Removes the copies of these stages, and those of their views that are not open.
    ///
    /// - Throws: `invalidArgument` if a stage's own copies are open. Its group may not show an instance
    ///   that is busy with a handler or with its state.
    static func removeAll(of stages: [String], in log: EventLog) async throws {
        guard log.backend.store == nil, let parent = log.stateDirectory else { return }
        let runtime = log.backend.runtime
        let remove: @Sendable () throws -> Void = {
            let files = runtime.world.files
            for name in ((try? files.list(parent)) ?? []).sorted()
            where stages.contains(String(name.prefix { $0 != "@" })) {
                // A copy that stays does no harm, because it names the id of a deleted topic.
                guard (try? empty("\(parent)/\(name)", files)) == .inUse, stages.contains(name)
                else { continue }
                throw EventLogError(
                    .invalidArgument, "\(name) is running in \(parent); stop it first")
            }
        }
        guard runtime.executor == nil else { return try remove() }
        try await DiskQueue(width: 1).run(remove)
    }

    private static func topic(of partition: Int) -> String { "\(topicPrefix)\(partition)" }

    private static func open(_ path: String, _ runtime: EventRuntime) throws -> LogStore {
        var options = LogStore.Options()
        // The other owner is a running instance, or a reader that can do with a temporary directory.
        options.lockTimeout = .zero
        guard runtime.executor != nil else { return try LogStore.open(path, options: options) }
        options.housekeepingInterval = nil
        let store = try LogStore.open(path, options: options, world: runtime.world)
        store.runAsyncCallsInline()
        return store
    }

    private static func isOfCopies(_ name: String) -> Bool {
        Int(name.dropFirst(topicPrefix.count)).map(topic(of:)) == name
    }

    private enum Emptying { case done, inUse, notOfCopies }

    /// Empties a store without opening it, if it has logs and all of them are copies. A user's files stay.
    private static func empty(_ path: String, _ files: any FileSystem) throws -> Emptying {
        // Every store has this file, and a directory of the program must not get one.
        guard try files.attributes(path + "/.lock")?.kind == .file else { return .notOfCopies }
        guard let lock = try files.lock(path + "/.lock") else { return .inUse }
        defer { withExtendedLifetime(lock) {} }
        let store = StoreFiles(in: path, files)
        let topics = try store.topics()
        // The folder of a discarded copy stays for a minute.
        let hadCopies = try files.list(path).contains {
            $0.hasPrefix(topicPrefix) && $0.hasSuffix("-delete")
        }
        guard hadCopies || !topics.isEmpty, topics.allSatisfy(isOfCopies) else {
            return .notOfCopies
        }
        try store.remove(sparing: [".lock"])
        return .done
    }
}
