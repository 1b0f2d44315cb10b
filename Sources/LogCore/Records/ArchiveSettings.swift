package import ApusArchive
@_exported public import ApusObjectStorage

/// Where a store archives its records, and how. See `LogStore.Options.archive`.
///
///     var options = LogStore.Options()
///     options.archive = ArchiveSettings(DirectoryObjectStore("/mnt/archive/shop"))
///     let store = try LogStore.open("/var/lib/shop", options: options)
public struct ArchiveSettings: Sendable {
    /// The directory or bucket. It holds the archive of one store.
    public var objects: any ObjectStore

    /// How often new records are uploaded; nil for only at `archiveNow()` and `close()`.
    public var interval: Duration? = .seconds(10)

    /// How many bytes each partition keeps on the disk at least; nil for all. Older segments are evicted once
    /// they are archived, and readers get them from the archive. Topics that are compacted or index their
    /// keys are never evicted.
    public var localBytes: Int?

    /// How long objects stay at least once the archive no longer needs them. A restore beside the running
    /// store has that long.
    public var deleteDelay: Duration = .seconds(3600)

    /// How long `close()` waits for the last upload.
    public var closeTimeout: Duration = .seconds(10)

    /// Memory for records that are read from the archive.
    public var cacheBytes = 32 << 20

    package var sizes = ArchiveSizes(pieceBytes: 16 << 20, smallPieceBytes: 256 << 10)

    /// The defaults: everything is archived, and nothing is evicted.
    public init(_ objects: any ObjectStore) { self.objects = objects }
}

/// How far a store's archive is behind.
public struct ArchiveStatus: Sendable, Hashable {
    /// Offsets that a restore would not have, in all partitions together. Cursor commits count too.
    public let pendingRecords: Int64
    /// None of them is older than this; zero without any.
    public let lag: Duration
    /// Why the last attempt has failed, or which records the archive has lost; nil if all is well.
    public let problem: String?
}

/// What a restore has brought back.
public struct RestoreSummary: Sendable, Hashable {
    /// The store is as it was at this time, in milliseconds since 1970-01-01 UTC.
    public let time: Int64
    /// Bytes of batches that were downloaded.
    public let copiedBytes: Int
    /// What it could not bring back. There is none without `RestoreOptions.acceptsLoss`.
    public let losses: [LostRecords]
}
