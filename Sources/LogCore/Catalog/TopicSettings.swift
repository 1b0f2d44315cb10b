/// How a topic keeps its records. The defaults keep everything, for ever.
///
///     var settings = TopicSettings()
///     settings.retention = .seconds(7 * 86_400)
///     settings.compression = .zstd
///     let telemetry = try store.createTopic("telemetry", partitions: 4, settings: settings)
///
/// Settings are stored with the topic and found again when the directory is opened.
public struct TopicSettings: Sendable, Hashable {
    /// What becomes of old records.
    #if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
    #endif
    public enum Cleanup: String, Sendable, Hashable, CaseIterable {
        /// Whole segments go, oldest first, when they are older than `retention`, or the partition
        /// is larger than `retentionBytes`.
        case delete
        /// Of each key the newest record stays, whatever its age. Each record needs a key.
        case compact
        /// Both: the newest record of each key stays, until it is too old.
        case compactAndDelete = "compact,delete"
    }

    /// The codec of batches. Any Kafka client reads all of them.
    #if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
    #endif
    public enum Compression: String, Sendable, Hashable, CaseIterable {
        case none
        case gzip
        case snappy
        case lz4
        case zstd
    }

    /// Whose clock the records' timestamps come from.
    #if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
    #endif
    public enum Timestamps: String, Sendable, Hashable, CaseIterable {
        /// The writer's: `NewRecord.timestamp`, or the time of the append where that is nil.
        case ofRecord = "CreateTime"
        /// The time of the append for each record, whatever the writer says.
        case ofAppend = "LogAppendTime"
    }

    /// How a compacted topic is cleaned.
    public struct Compaction: Sendable, Hashable {
        /// A partition is cleaned when this share of its closed segments has not been, from 0 to 1.
        /// Less keeps it smaller and costs more work.
        public var dirtyRatio = 0.5
        /// How long every record is kept at least, also when there is a newer one of its key.
        public var minimumAge: Duration = .zero
        /// How long a record with a newer one of its key stays at most; nil for no limit.
        public var maximumAge: Duration?
        /// How long records that delete a key can be read after the cleaning that removed the key's
        /// older ones. A reader that lags by more may miss the deletion.
        public var deletedKeyRetention: Duration = .seconds(86_400)

        /// The defaults, which are Kafka's.
        public init() {}
    }

    /// Tells a choice from the default. Settings that promise the same are equal.
    struct ChosenDurability: Sendable, Hashable {
        var value: Durability?

        static func == (one: Self, other: Self) -> Bool {
            one.value ?? .synced == other.value ?? .synced
        }

        func hash(into hasher: inout Hasher) { hasher.combine(value ?? .synced) }
    }

    /// What becomes of old records.
    public var cleanup: Cleanup = .delete
    /// Without meaning where `cleanup` is `delete`.
    public var compaction = Compaction()
    /// How long records are kept, by their timestamps; nil for ever.
    public var retention: Duration?
    /// How many bytes a partition keeps; nil for no limit.
    public var retentionBytes: Int?
    /// If not empty, a record is deleted once all cursors have passed it: those with these names, and
    /// every other that has a position in the topic. A cursor that has not committed in a partition
    /// keeps all of it. `retention` and `retentionBytes` apply as well, whatever the cursors say.
    ///
    /// At most 1,000 cursor names, which are ASCII. Not for a `cleanup` of `compact`.
    public var deletesAfterCursors: Set<String> = []

    /// A segment file is closed and a new one begun at this size. Retention and compaction work on
    /// closed segments. From 1 KiB to 2 GiB; an append must fit in a segment, too.
    public var segmentBytes = 256 << 20
    /// A segment is closed at this age too.
    public var segmentAge: Duration = .seconds(7 * 86_400)

    /// How batches are compressed from now on; those in the log stay as they are.
    public var compression: Compression = .none
    /// The codec's own scale (gzip 1 to 9, lz4 1 to 17, zstd up to 22); nil for its default.
    public var compressionLevel: Int?
    /// The most that one append may write to a partition, compressed. The records of an append are one
    /// batch there, which a crash leaves whole or not at all, and which is checked, unpacked and read
    /// as one. From 128 bytes to 1 GiB; a compressed batch holds no more than 128 MiB unpacked.
    public var maximumBatchBytes = 16 << 20
    /// If set, an append that does not fit in one batch is split into batches of about this size
    /// instead of being rejected. They are written together and must fit in one segment, but a crash
    /// may keep only the first ones. Transactions are never split. From 1 KiB to 1 GiB.
    public var splitBatchBytes: Int?

    /// Whose clock the records' timestamps come from.
    public var timestamps: Timestamps = .ofRecord
    /// What an append promises that has no `durability` of its own: `synced`, unless you set another.
    /// One that you set also holds for a topic that `LogStore.openTopic` finds.
    public var durability: Durability {
        get { chosenDurability.value ?? .synced }
        set { chosenDurability.value = newValue }
    }
    var chosenDurability = ChosenDurability()
    /// Keeps an index on disk of where each key's records are, 32 bytes a record, so that
    /// `Topic.history(forKey:)` reads only those. It can be turned on and off at any time.
    public var indexesKeys = false

    /// The defaults: everything is kept, for ever.
    public init() {}

    /// Settings of a compacted topic: the newest value of each key stays.
    public static var compacted: TopicSettings {
        var settings = TopicSettings()
        settings.cleanup = .compact
        return settings
    }
}

extension TopicSettings {
    /// In `deletesAfterCursors`, it stands for the cursors that a loss in `__cursors` may have taken. It has no position.
    static let lostCursors = "lost-cursors"
    static let lostCursorsAdvice =
        "keeps its records until you remove \"\(lostCursors)\" from deletesAfterCursors; do that "
        + "once each of its cursors has committed again"
}
