internal import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusSettings
internal import ApusWireProtocol

/// The changes that keep a restore from destroying or skipping what it brings back. They go into the catalog
/// that the restore writes, so a later run finds them made.
extension RestorePlan {
    /// Settings that a restore gives to topics, and why, a sentence each.
    package struct Safeguards: Sendable {
        fileprivate var records: [MetadataRecord] = []
        package fileprivate(set) var sentences: [String] = []
    }

    /// The settings that give each tiered topic at least the retention that it had.
    ///
    /// - Parameters:
    ///   - layers: of the broker that restores.
    ///   - keepsExpired: a topic whose own retention would delete records at once gets none. Otherwise it counts from now.
    package func safeguards(
        under layers: ConfigurationLayers, now: Timestamp, keepsExpired: Bool
    ) -> Safeguards {
        let (shared, retention) = (sharedSettings, catalog.retention)
        let layers = layers.applying(
            forCluster: layers.forCluster.merging(shared) { $1 }, forBroker: layers.forBroker)
        var result = Safeguards()
        var (kept, unknown, expired): ([String], [String], [String]) = ([], [], [])
        for topic in image.topicsByName where topic.archive != nil {
            let own = image.overrides(of: topic)
            let coming = TopicConfiguration(overrides: own, layers: layers)
            if coming.compacts { result.records.append(topic.setting("cleanup.policy", "delete")) }
            /// Returns the limit that the topic ends up with.
            func keep(_ name: String, had: Int64?, gets: Int64) -> Int64 {
                let had = had ?? (own[name] ?? shared["log.\(name)"]).flatMap { Int64($0) }
                let wanted = had ?? -1
                guard gets >= 0, wanted < 0 || wanted > gets else { return gets }
                result.records.append(topic.setting(name, "\(wanted)"))
                let text = "\(topic.name) \(name)=\(wanted)"
                if had == nil { unknown.append(text) } else { kept.append(text) }
                return wanted
            }
            let had = retention[topic.id]
            _ = keep("retention.bytes", had: had?.bytes, gets: coming.retentionBytes)
            let age = keep(
                "retention.ms", had: had?.milliseconds, gets: coming.retentionMilliseconds)
            guard age >= 0, let oldest = topic.oldestArchived,
                max(oldest.rawValue, coming.retentionStartTimestamp) < now.rawValue &- age
            else { continue }
            expired.append(topic.name)
            result.records.append(
                keepsExpired
                    ? topic.setting("retention.ms", "-1")
                    : topic.setting("retention.start.timestamp", "\(now.rawValue)"))
        }
        let outcome = keepsExpired ? "get retention.ms=-1" : "count their age from the restore"
        result.sentences = [
            (
                "these brokers keep less than the lost ones, so topics get their earlier retention",
                kept
            ),
            (
                "the catalog does not say which retention the lost brokers had, so topics keep "
                    + "everything until you lower these settings", unknown
            ),
            ("topics that have records older than their retention.ms \(outcome)", expired),
        ].filter { !$0.1.isEmpty }.map { "\($0.0): \($0.1.shortList)" }
        return result
    }

    /// The settings for all brokers, which come back with the catalog.
    private var sharedSettings: [String: String] {
        image.configuration(of: ConfigResource(.broker, "")).dictionary
    }

    /// Whether this catalog's groups are a safe place to go back to: its archives cover them, and end before
    /// each of the offsets.
    package func coversGroups(below lost: [TopicIDPartition: Offset]) -> Bool {
        catalog.coversGroups
            && lost.allSatisfy { key, first in
                image.topic(key.topic)?.archive?.head(of: key.index)?.nextOffset ?? .zero <= first
            }
    }

    /// The plan that is carried out.
    ///
    /// - Parameters:
    ///   - heads: in place of those that have lost objects.
    ///   - earlier: the offsets that the groups are rewound to; nil leaves them as they are.
    package func amended(
        _ safeguards: Safeguards, heads: [TopicIDPartition: ArchiveHead],
        rewindingTo earlier: [Catalog.Group]?
    ) throws -> RestorePlan {
        let changes = heads.sorted { $0.key < $1.key }.map {
            MetadataRecord.archiveHead(.init($0.value, of: $0.key.topic, $0.key.index))
        }
        let changed = try image.applying(safeguards.records + changes, at: .zero, epoch: .none)
        let (groups, retention) = (
            earlier.map(catalog.groups.rewound) ?? catalog.groups, catalog.retention
        )
        var result = Catalog(of: changed, groups: groups) {
            retention[$0.id] ?? Catalog.Retention()
        }
        (result.nextProducerID, result.userCount) = (catalog.nextProducerID, catalog.userCount)
        result.omittedSettings = catalog.omittedSettings
        return try RestorePlan(result)
    }
}

extension TopicImage {
    fileprivate func setting(_ key: String, _ value: String) -> MetadataRecord {
        var record = ConfigRecord()
        (record.resourceType, record.resourceName) = (ConfigResourceType.topic.rawValue, name)
        (record.name, record.value) = (key, value)
        return .config(record)
    }

    /// The time from which retention counts the age of its oldest piece, as far as the heads know it.
    fileprivate var oldestArchived: Timestamp? {
        partitions.compactMap { archive?.head(of: $0.index)?.oldest }.filter { $0 != .none }.min()
    }
}
