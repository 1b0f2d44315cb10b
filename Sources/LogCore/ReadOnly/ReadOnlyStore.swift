internal import ApusLogEngine
package import ApusPrimitives

/// Reads and follows a store that another process has open, or that nobody has.
///
///     let store = try ReadOnlyStore.open("/var/lib/shop")
///     for try await record in try await store.topic("orders").follow(from: .earliest) {
///         print(record.offset, record.value ?? "-")
///     }
///
/// It takes no lock and writes nothing, so it needs only permission to read, and the writer never waits for
/// it. Any number of processes on the writer's machine may read at once.
///
/// Readers get what the writer's own readers get: whole appends and committed transactions, in order. They
/// go on through the writer's retention, compaction, restarts and crashes.
///
/// No file stays open between two calls, so there is nothing to close. Usable from any thread or task.
public final class ReadOnlyStore: Sendable {
    /// How a read-only store runs.
    public struct Options: Sendable {
        /// How long `follow` waits at the end before it checks for new records; at least a millisecond.
        public var pollInterval: Duration = .milliseconds(50)

        /// How many threads the async forms may use for the disk. They are created when needed.
        public var diskThreads = 2

        /// The defaults.
        public init() {}
    }

    /// The directory, from the root on.
    public let path: String

    let files: any FileSystem
    let disk: DiskQueue
    let decisions: StoreDecisions
    let pollInterval: Duration

    private init(_ path: String, _ options: Options, _ files: any FileSystem) {
        self.path = path
        self.files = files
        disk = DiskQueue(width: options.diskThreads)
        decisions = StoreDecisions(root: path, files: files)
        pollInterval = max(options.pollInterval, .milliseconds(1))
    }

    /// Opens the directory of a store. A relative path starts from the working directory as it is now.
    /// A `file:` URL means its path.
    ///
    /// - Throws: `io` if the directory is missing or cannot be read; `damaged` for a backup that is
    ///   being written or was interrupted.
    public static func open(_ path: String, options: Options = Options()) throws -> ReadOnlyStore {
        try open(LogStore.absolute(StorePath.of(path)), options: options, files: PosixFileSystem())
    }

    /// As the form that blocks.
    public static func open(
        _ path: String, options: Options = Options()
    ) async throws -> ReadOnlyStore {
        try await DiskQueue(width: 1).run { try open(path, options: options) }
    }

    /// As above, on a file system of the caller's.
    package static func open(
        _ path: String, options: Options = Options(), files: any FileSystem
    ) throws -> ReadOnlyStore {
        _ = try translatingErrors { try files.list(path) }
        do throws(LogError) {
            try BackupDirectory(path: path, files: files).requireReconciled()
            // Reading checks for evicted records.
            try ArchiveLedger.read(in: path, files)?.requireUsable(
                in: path, files, readsArchive: true)
        } catch {
            throw LogStoreError(error)
        }
        return ReadOnlyStore(path, options, JournaledFiles(files))
    }

    /// The topics that the store has now, by name, without those whose names begin with `__`.
    ///
    /// - Throws: `damaged` for a list of topics that cannot be read; `io`.
    public func topics() throws -> [ReadOnlyTopic] {
        try translatingErrors { try TopicOnDisk.list(in: path, files) }
            .filter { !$0.name.hasPrefix(TopicCatalog.internalPrefix) }
            .map { ReadOnlyTopic(store: self, stored: $0) }
    }

    /// As the form that blocks.
    public func topics() async throws -> [ReadOnlyTopic] {
        try await disk.run { try self.topics() }
    }

    /// The topic of that name.
    ///
    /// - Throws: `unknownTopic`, also until the writer has finished creating it; `damaged`, `io`.
    public func topic(_ name: String) throws -> ReadOnlyTopic {
        let found = try translatingErrors { try TopicOnDisk.list(in: path, files, named: name) }
        guard let stored = found.first else { throw LogStoreError.unknownTopic(name) }
        return ReadOnlyTopic(store: self, stored: stored)
    }

    /// As the form that blocks.
    public func topic(_ name: String) async throws -> ReadOnlyTopic {
        try await disk.run { try self.topic(name) }
    }
}
