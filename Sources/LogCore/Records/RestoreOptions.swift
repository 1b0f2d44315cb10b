package import ApusArchive

/// What a restore gives. The default is the last upload, whole or not at all.
///
/// A store that is restored as a drill, from an earlier point or with losses does not write to the archive
/// until `takeOverArchive` is called.
public struct RestoreOptions: Sendable {
    /// One of `LogStore.restorePoints`; nil for the last upload. All records of an earlier point are
    /// downloaded, whatever `ArchiveSettings.localBytes` says.
    public var point: RestorePoint?

    /// Brings back all that the archive still has, and lists the rest in `RestoreSummary.losses`. Lost offsets
    /// are not used again, and readers pass them.
    public var acceptsLoss = false

    /// The store goes on running, and this copy must not get its archive.
    public var isDrill = false

    /// The defaults.
    public init() {}
}

/// A moment of a store that its archive can bring back.
public struct RestorePoint: Sendable, Hashable {
    /// In milliseconds since 1970-01-01 UTC.
    public let time: Int64
    /// The names of its topics, in order.
    public let topics: [String]
    /// A takeover has set it aside. It stays until `discardReplacedArchives` is called.
    public let isReplaced: Bool

    package let catalog: CatalogName
}

/// Records whose file, or whose object in the archive, is missing or damaged.
public struct LostRecords: Sendable, Hashable, CustomStringConvertible {
    /// `__cursors` stands for cursor commits.
    public let topic: String
    /// The partition's number.
    public let partition: Int
    /// Some of them may have held no record.
    public let offsets: Range<Int64>
    /// Which file or object it is, and what is wrong with it.
    public let reason: String

    /// The partition, the offsets and the reason.
    public var description: String {
        "\(topic)-\(partition) lacks offsets \(offsets.lowerBound) to \(offsets.upperBound - 1), "
            + "because \(reason)"
    }
}

extension [LostRecords] {
    /// The first few, for a message.
    var summary: String {
        prefix(10).map(\.description).joined(separator: "; ")
            + (count > 10 ? "; and \(count - 10) more" : "")
    }
}
