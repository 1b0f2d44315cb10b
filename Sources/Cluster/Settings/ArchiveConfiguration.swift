package import ApusMetadata

/// The broker's settings of tiered storage. What a topic asks for is in `TopicConfiguration`.
package struct ArchiveConfiguration: Sendable {
    package let url: String
    package let credentialEndpoints: [String]
    package let trustStore: String?
    package let intervalMilliseconds: Int64
    package let deleteDelayMilliseconds: Int64
    package let copyBytesPerSecond: Int64
    package let fetchBytesPerSecond: Int64

    // Only tests change these.
    package let pieceBytes: Int
    package let smallPieceBytes: Int
    package let pageEntries: Int
    package let rangeBytes: Int
    package let appendIntervalMilliseconds: Int64
    package let catalogIntervalMilliseconds: Int64
    package let sweepIntervalMilliseconds: Int64
    /// A fuller disk evicts archived segments.
    package let diskPercent: Int

    /// nil without `remote.storage.url`.
    init?(_ values: ConfigurationValues) {
        guard let url = values.optionalText("remote.storage.url") else { return nil }
        self.url = url
        credentialEndpoints = values.list("remote.storage.credentials.endpoints")
        trustStore = values.optionalText("remote.storage.ssl.truststore.location")
        intervalMilliseconds = values.int64("remote.storage.interval.ms")
        deleteDelayMilliseconds = values.int64("remote.storage.delete.delay.ms")
        copyBytesPerSecond = values.int64("remote.log.manager.copy.max.bytes.per.second")
        fetchBytesPerSecond = values.int64("remote.log.manager.fetch.max.bytes.per.second")
        func hidden(_ name: String) -> Int { values.int("internal.remote.storage.\(name)") }
        pieceBytes = hidden("piece.bytes")
        smallPieceBytes = hidden("small.piece.bytes")
        pageEntries = hidden("page.entries")
        rangeBytes = hidden("range.bytes")
        appendIntervalMilliseconds = Int64(hidden("append.interval.ms"))
        catalogIntervalMilliseconds = Int64(hidden("catalog.interval.ms"))
        sweepIntervalMilliseconds = Int64(hidden("sweep.interval.ms"))
        diskPercent = hidden("disk.percent")
    }
}

extension BrokerConfiguration {
    /// What the node announces when it registers. A broker without a bucket cannot serve tiered topics.
    package var supportedFeatures: [FeatureRange] {
        SupportedFeatures.all(withArchives: archive != nil || !roles.contains(.broker))
    }
}
