internal import ApusLogEngine
package import ApusPrimitives

/// A directory of topics: durable, ordered, replayable streams of records inside this program.
/// Nothing runs beside it.
///
///     import LogCore
///
///     let store = try LogStore.open("/var/lib/shop")
///     let orders = try store.openTopic("orders")
///     try orders.append("created", key: "order-17", durability: .synced)
///
///     var reader = orders.reader()
///     while let record = try reader.next() {
///         print(record.offset, record.key?.string ?? "-", record.value?.string ?? "-")
///     }
///     try store.close()
///
/// A directory has one owner at a time: another process waits for it (`Options.lockTimeout`), and
/// another `LogStore` of this one is refused (`locked`). Within the process any number of threads and
/// tasks append and read at once.
///
/// What uses the disk has two forms of one name: in an async function `await` calls the one that
/// works on the store's own threads and never blocks the cooperative pool, elsewhere the call blocks.
///
/// The files are Kafka's, to the byte: Kafka's tools read them, and directories that Kafka or
/// `brokerd` has written can be opened. That of a broker in a cluster can only be read
/// (`belongsToCluster`).
///
/// A store that nobody refers to any more is left as by a crash: nothing is lost that was promised,
/// and the next opening checks the end of each partition. `close` spares that check. Dropping the last
/// reference blocks until a compaction in progress has stopped.
public final class LogStore: Sendable {
    /// The directory, from the root on.
    public let path: String
    /// What opening found.
    public let recovery: Recovery

    let directory: LogDirectory
    /// Nothing may change the directory's records or topics. See `ClusterMembership`.
    let isClusterMember: Bool
    let world: World
    package let disk: DiskQueue
    /// For transactions of async code, which would else wait for one another on the threads of `disk`.
    let committing = DiskQueue(width: 1)
    let transactions: TransactionGate
    let committer: StoreTransactions
    var reserve: StoreReserve { transactions.reserve }
    let cursors: CursorTable
    let compactor: Compactor
    let archiver: Archiver?
    private let state: Guarded<State>
    /// Held while retention is applied, and by `close`. Locked before `changes`.
    let retention = Guarded((), rank: .retention)
    /// Chosen by the first backup of this opening. See `BackupHistory`.
    let backupBranch = Guarded<UInt64?>(nil)
    /// Held while topics are made, changed or deleted, and by `close`, so that `state` is never held
    /// during work on the disk.
    let changes = Guarded((), rank: .topics)

    struct State: Sendable {
        var topics: [ExactString: TopicCore]
        var catalog: TopicCatalog
        var isClosed = false
    }

    private init(
        directory: LogDirectory, world: World, disk: DiskQueue, _ options: Options,
        _ transactions: TransactionGate, _ state: State, isClusterMember: Bool
    ) {
        self.isClusterMember = isClusterMember
        self.transactions = transactions
        cursors = CursorTable(transactions)
        committer = StoreTransactions(transactions, cursors, in: directory)
        path = directory.path
        recovery = Recovery(directory, checking: state.topics)
        self.directory = directory
        self.world = world
        self.disk = disk
        compactor = Compactor(
            directory, clock: world.clock, memoryBytes: options.compactionMemoryBytes)
        archiver = transactions.archive.map { Archiver($0, transactions.reserve, world: world) }
        self.state = Guarded(state, rank: .branch)
    }

    deinit {
        compactor.stop()
        // First, because a follower that ends may open the directory again at once.
        directory.abandon()
        // Nobody is left who could append.
        for topic in state.withLock({ Array($0.topics.values) }) { topic.seal() }
    }

    // MARK: Opening

    /// Opens the directory, made when missing. A relative path starts from the working directory as
    /// it is now. A `file:` URL means its path. If the directory has another owner, this waits as
    /// `Options.lockTimeout` says.
    ///
    /// After a clean `close` this reads a few small files. After a crash the end of each partition
    /// is checked, from where it is known to be on disk, and what was not finished is cut off:
    /// `recovery` says what, and `progress` is called meanwhile, from several threads, one at a
    /// time.
    ///
    /// - Throws: `locked`; `damaged` for a list of topics or a checkpoint that cannot be read (a
    ///   partition that is damaged or has lost records throws when it is used, the others go on;
    ///   see `acceptLoss`); `storageFull`; `io`, also
    ///   for a store that has evicted records and is opened without its archive.
    public static func open(
        _ path: String, options: Options = Options(),
        progress: @escaping @Sendable (RecoveryProgress) -> Void = { _ in }
    ) throws -> LogStore {
        let wait = try LockWait(for: path, timeout: options.lockTimeout)
        var pauses = LockWait.pauses
        while true {
            if let store = try attempt(wait, options, progress) { return store }
            PosixClock().pause(milliseconds: pauses.next())
        }
    }

    /// Opens the directory. Returns nil if it is locked, and the wait is not over.
    static func attempt(
        _ wait: LockWait, _ options: Options,
        _ progress: @escaping @Sendable (RecoveryProgress) -> Void
    ) throws -> LogStore? {
        do throws(LogStoreError) {
            return try open(
                wait.path, options: options,
                world: .posix(log: MessageLog(handler: options.onMessage)),
                reserveBytes: StoreReserve.defaultBytes, progress: progress)
        } catch {
            guard case .locked = error, !wait.isOver else { throw error }
            return nil
        }
    }

    /// The program may change its working directory while the store is open.
    static func absolute(_ path: String) -> String {
        guard !path.hasPrefix("/"), let start = PosixProcess.workingDirectory() else { return path }
        return start + "/" + path
    }

    /// As above, in a world of the caller's.
    ///
    /// - Parameter reserveBytes: see `StoreReserve`; zero for none.
    package static func open(
        _ path: String, options: Options = Options(), world: World, reserveBytes: Int = 0
    ) throws -> LogStore {
        try open(
            path, options: options, world: world, reserveBytes: reserveBytes, progress: { _ in })
    }

    private static func open(
        _ path: String, options: Options, world: World, reserveBytes: Int,
        progress: @escaping @Sendable (RecoveryProgress) -> Void
    ) throws(LogStoreError) -> LogStore {
        let world = world.claiming(path)
        let directory: LogDirectory
        do throws(LogError) {
            directory = try LogDirectory.open(
                path, world: world, defaults: TopicSettings().logConfiguration,
                hooks: StoreDirectory.hooks(readsArchive: options.archive != nil),
                keepsInventory: StoreOpening.keepsInventory(in: path, world.files),
                lossAdvice: LogStoreError.lossAdvice,
                pageCache: options.managesPageCache ? .standard : nil,
                progress: { found in HeldLocks.asAnotherThread { progress(RecoveryProgress(found)) }
                })
        } catch {
            throw LogStoreError(error)
        }
        let isMember = try ClusterMembership(path: path, files: world.files).isMember()
        let disk = DiskQueue(width: options.diskThreads)
        var archive: StoreArchive?
        if let settings = options.archive {
            if isMember { throw refusingArchive(of: directory) }
            archive = try StoreArchive(settings, in: directory, disk)
        }
        let backlog = options.housekeepingInterval.flatMap {
            isMember ? nil : HousekeepingBacklog(in: directory, interval: $0)
        }
        let transactions = TransactionGate(
            StoreReserve(in: directory, baseBytes: isMember ? 0 : reserveBytes), archive, backlog)
        let state = try StoreOpening(
            directory: directory, world: world, transactions, isClusterMember: isMember
        ).run()
        if !isMember { world.directoryClaim?.addWitness() }
        let store = LogStore(
            directory: directory, world: world, disk: disk, options, transactions, state,
            isClusterMember: isMember)
        if let interval = options.housekeepingInterval {
            Housekeeper.start(store, every: interval)
        }
        if let interval = options.archive?.interval {
            Housekeeper.startArchiving(store, every: interval)
        }
        return store
    }

    /// Leaves a broker's directory as cleanly stopped as it was.
    private static func refusingArchive(of directory: LogDirectory) -> LogStoreError {
        try? directory.close(brokerEpoch: directory.report.brokerEpoch)
        return .belongsToCluster(path: directory.path)
    }

    // MARK: Topics

    /// The topics, by name.
    ///
    /// - Parameter includingInternal: also those whose names begin with `__`.
    public func topics(includingInternal: Bool = false) -> [Topic] {
        let cores = state.withLock { Array($0.topics.values) }
        return cores.filter { includingInternal || !$0.name.hasPrefix(TopicCatalog.internalPrefix) }
            .sorted { $0.name < $1.name }
            .map { core in
                core.touch()
                return Topic(store: self, core: core)
            }
    }

    /// The topic of that name.
    ///
    /// - Throws: `unknownTopic`; `closed`.
    public func topic(_ name: String) throws -> Topic {
        let topic = try untouchedTopic(name)
        topic.core.touch()
        return topic
    }

    /// Makes a topic. It is on disk, with its settings, when this returns; after a crash meanwhile
    /// it is there whole or not at all.
    ///
    /// - Throws: `topicExists`, `invalidTopicName`, `invalidSettings`; `storageFull`, `offline`.
    @discardableResult
    public func createTopic(
        _ name: String, partitions: Int = 1, settings: TopicSettings = TopicSettings()
    ) throws -> Topic {
        guard PartitionDirectoryName.isTopicName(name), !name.hasPrefix(TopicCatalog.internalPrefix)
        else {
            throw LogStoreError.invalidTopicName(name)
        }
        try settings.check()
        guard TopicCatalog.partitionCounts.contains(partitions) else {
            throw LogStoreError.invalidSettings(
                "a topic has 1 to 100000 partitions, not \(partitions)")
        }
        let core = try changes.withLock { (_) throws(LogStoreError) in
            try create(name, partitions: partitions, settings)
        }
        return Topic(store: self, core: core)
    }

    /// The topic of that name, made when there is none. One that is there keeps its partitions and
    /// its settings, but takes a `durability` that has been set in `settings`.
    ///
    /// - Throws: as `createTopic`, but for `topicExists`.
    public func openTopic(
        _ name: String, partitions: Int = 1, settings: TopicSettings = TopicSettings()
    ) throws -> Topic {
        let found: Topic
        do {
            found = try topic(name)
        } catch LogStoreError.unknownTopic {
            do {
                return try createTopic(name, partitions: partitions, settings: settings)
            } catch LogStoreError.topicExists {
                // Another thread was faster.
                found = try topic(name)
            }
        }
        if let chosen = settings.chosenDurability.value,
            chosen != found.settings.chosenDurability.value,
            !isClusterMember
        {
            try update(found.core) { $0.durability = chosen }
        }
        return found
    }

    /// Deletes a topic, its records and the cursors' positions in it. Those who follow it get
    /// `unknownTopic`. It stays deleted after a crash; its files are removed a minute later, or
    /// at once if the disk is full. A new topic of the same name inherits nothing.
    ///
    /// - Throws: `unknownTopic`; `invalidTopicName` for one of the store's own; `storageFull`, `offline`.
    ///   With `incomplete` the topic is deleted, and housekeeping removes its files.
    public func deleteTopic(_ name: String) throws {
        guard !name.hasPrefix(TopicCatalog.internalPrefix) else {
            throw LogStoreError.invalidTopicName(name)
        }
        try changes.withLock { (_) throws(LogStoreError) in try delete(name) }
    }

    // MARK: Cursors

    /// The cursor of that name, which need not have been used before. See `Cursor`.
    ///
    /// - Throws: `invalidCursorName`.
    public func cursor(named name: String) throws -> Cursor {
        guard PartitionDirectoryName.isTopicName(name) else {
            throw LogStoreError.invalidCursorName(name)
        }
        return Cursor(name: name, store: self)
    }

    // MARK: State

    /// Runs `body` with the topics and the catalog.
    ///
    /// - Throws: `closed`.
    func withState<Success>(
        _ body: (inout State) throws(LogStoreError) -> Success
    ) throws(LogStoreError) -> Success {
        try state.withLock { (state) throws(LogStoreError) in
            if state.isClosed { throw .closed }
            return try body(&state)
        }
    }

    /// Marks the store as closed. Returns its topics; nil when it was closed already.
    func endState() -> [TopicCore]? {
        state.withLock { state in
            if state.isClosed { return nil }
            state.isClosed = true
            return Array(state.topics.values)
        }
    }

    /// Milliseconds since 1970-01-01 UTC, now: what a record's timestamp is.
    public static var now: Int64 { PosixClock().wall().rawValue }
}
