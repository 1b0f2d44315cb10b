internal import ApusArchive
package import ApusPrimitives

extension LogStore {
    /// Builds a store from its archive: topics, settings, records and cursors as they were at one moment, with
    /// whole transactions. Open it with `LogStore.open`.
    ///
    ///     try LogStore.restore(from: archive, to: "/var/lib/shop")
    ///
    /// It only reads the archive, so it may run beside the store that writes to it. With `localBytes` set,
    /// topics that can be evicted stay in the archive, and the new store needs it to be opened. If it throws,
    /// it removes what it has written.
    ///
    /// - Parameter path: a directory that is missing, is empty, or holds a restore that did not finish.
    /// - Throws: `io` for any other directory, without an archive, or if the object store keeps failing;
    ///   `io` or `damaged`, which name them, if the archive has lost records; `locked`, `storageFull`.
    @discardableResult
    public static func restore(from archive: ArchiveSettings, to path: String) throws
        -> RestoreSummary
    {
        try restore(from: archive, to: path, options: RestoreOptions())
    }

    /// As the form that blocks. If the task is cancelled before all is downloaded, it throws `CancellationError`.
    @discardableResult
    public static func restore(from archive: ArchiveSettings, to path: String) async throws
        -> RestoreSummary
    {
        try await restore(from: archive, to: path, options: RestoreOptions())
    }

    /// As `restore(from:to:)`, for a drill, an earlier point, or an archive that has lost records.
    @discardableResult
    public static func restore(
        from archive: ArchiveSettings, to path: String, options: RestoreOptions
    ) throws -> RestoreSummary {
        try restore(from: archive, to: path, options, Cancellation())
    }

    /// As the form that blocks. If the task is cancelled before all is downloaded, it throws `CancellationError`.
    @discardableResult
    public static func restore(
        from archive: ArchiveSettings, to path: String, options: RestoreOptions
    ) async throws -> RestoreSummary {
        try await Cancellation.run { try restore(from: archive, to: path, options, $0) }
    }

    private static func restore(
        from archive: ArchiveSettings, to path: String, _ options: RestoreOptions,
        _ cancellation: Cancellation
    ) throws -> RestoreSummary {
        let path = try absolute(StorePath.of(path))
        return try StoreRestore(
            to: path, from: archive, options, world: silentWorld, cancellation: cancellation
        ).run()
    }

    /// As above, in a world of the caller's.
    @discardableResult
    package static func restore(
        from archive: ArchiveSettings, to path: String, options: RestoreOptions = RestoreOptions(),
        world: World
    ) throws -> RestoreSummary {
        try StoreRestore(
            to: path, from: archive, options, world: world, cancellation: Cancellation()
        ).run()
    }

    /// What can be restored from an archive, oldest first: the last upload, an earlier one that stays for
    /// `ArchiveSettings.deleteDelay`, and what takeovers have set aside.
    ///
    /// - Throws: `io` if the object store fails.
    public static func restorePoints(in archive: ArchiveSettings) throws -> [RestorePoint] {
        try restorePoints(in: archive, world: silentWorld)
    }

    /// As the form that blocks.
    public static func restorePoints(in archive: ArchiveSettings) async throws -> [RestorePoint] {
        try await DiskQueue(width: 1).run { try restorePoints(in: archive) }
    }

    /// As above, in a world of the caller's.
    package static func restorePoints(in archive: ArchiveSettings, world: World) throws
        -> [RestorePoint]
    {
        let connection = ArchiveConnection(archive, world: world)
        let listed = try CatalogListing(connection)
        return try Set(listed.objects.map(\.name)).sorted().compactMap { name in
            try StoreCatalog.sound(name, from: connection).map { catalog in
                let topics = Set(catalog.entries.map(\.partition.topic))
                return RestorePoint(
                    time: catalog.time.rawValue,
                    topics: topics.filter { !$0.hasPrefix(TopicCatalog.internalPrefix) }.sorted(),
                    isReplaced: listed.replaced.contains(name), catalog: name)
            }
        }
    }

    private static var silentWorld: World { .posix(log: MessageLog(handler: nil)) }
}
