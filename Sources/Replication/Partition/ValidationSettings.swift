package import ApusSettings

/// The topic settings by which a producer's batches are checked. Unlike all of them, these are copied without counting references.
package struct ValidationSettings {
    /// The cap on a batch's content, as a multiple of the topic's largest batch: beyond it no real
    /// text goes. Nor may the content be longer than a request: see `ValidationBudget`.
    package static let expansionLimit = 64

    package let maxMessageBytes: Int
    package let validatesRecords: Bool
    package let compacts: Bool
    /// Whether retention goes by the times that producers give.
    package let agesFromTimestamp: Bool
    package let timestampType: TopicConfiguration.TimestampType
    package let timestampBeforeMaxMilliseconds: Int64
    package let timestampAfterMaxMilliseconds: Int64
    /// Milliseconds after which records are deleted; negative for never.
    package let lifetime: Int64
    package let compression: TopicConfiguration.Compression

    package init(_ topic: borrowing TopicConfiguration) {
        maxMessageBytes = topic.maxMessageBytes
        validatesRecords = topic.validatesRecords
        compacts = topic.compacts
        timestampType = topic.timestampType
        timestampBeforeMaxMilliseconds = topic.timestampBeforeMaxMilliseconds
        timestampAfterMaxMilliseconds = topic.timestampAfterMaxMilliseconds
        agesFromTimestamp = !topic.agesFromArrival
        lifetime = topic.deletes ? topic.retentionMilliseconds : -1
        compression = topic.compression
    }
}
