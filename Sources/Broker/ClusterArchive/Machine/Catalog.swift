package import ApusMetadata
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol

/// What a restore needs to know of a cluster at one moment.
///
/// It has no nodes, no passwords, no sensitive settings and none of the coordinators' topics. It does not
/// have the state of the folder either, so writing a catalog does not change the next one.
///
/// Earlier releases read it too, so it grows only by tagged fields of its records.
package struct Catalog: Sendable, Equatable {
    package struct GroupOffset: Sendable, Equatable {
        package var topic: TopicID
        package var partition: PartitionIndex
        package var offset: Offset
        package var metadata: String

        package init(
            _ offset: Offset, in partition: PartitionIndex, of topic: TopicID, metadata: String
        ) {
            self.topic = topic
            self.partition = partition
            self.offset = offset
            self.metadata = metadata
        }
    }

    package struct Group: Sendable, Equatable {
        package var id: String
        package var offsets: [GroupOffset]

        package init(_ id: String, _ offsets: [GroupOffset]) {
            self.id = id
            self.offsets = offsets
        }
    }

    /// How much of a topic is kept. Each is -1 for no limit, and nil if an earlier release wrote the catalog.
    package struct Retention: Sendable, Equatable {
        package var milliseconds: Int64?
        package var bytes: Int64?
    }

    /// The encoded metadata records that belong to no topic.
    package var cluster: [Bytes] = []
    /// The encoded records of each topic, beginning with its `TopicRecord`.
    package var topics: [[Bytes]] = []
    package var nextProducerID = ProducerID(0)
    /// In the order of their ids.
    package var groups: [Group] = []
    /// How many users had passwords.
    package var userCount: Int32 = 0
    /// The names of the settings that were left out: the sensitive ones, and those of single brokers.
    package var omittedSettings: [String] = []

    /// - Parameters:
    ///   - groups: offsets that the image's heads cover (`OffsetCoverage`).
    ///   - retention: of a tiered topic.
    package init(of image: MetadataImage, groups: [Group], retention: (TopicImage) -> Retention) {
        self.groups = groups.sorted { $0.id.exact < $1.id.exact }
        nextProducerID = image.nextProducerID
        userCount = Int32(clamping: image.scramCredentials.map(\.name).exactSet.count)
        var settings: [ExactString: [MetadataRecord]] = [:]
        image.forEachRecord { record in
            switch record {
            case .config(let setting) where !setting.belongsInCatalog:
                omittedSettings.append(setting.name)
            case .config(let setting)
            where setting.resourceType == ConfigResourceType.topic.rawValue:
                settings[setting.resourceName, default: []].append(record)
            case .config, .accessControlEntry, .clientQuota, .droppedArchive:
                cluster.append(record.encoded())
            default: break
            }
        }
        omittedSettings = omittedSettings.exactSet.sortedTexts
        for topic in image.topicsByName where !TopicName.isInternal(topic.name) {
            var records = [
                MetadataRecord.topic(.with { ($0.name, $0.topicId) = (topic.name, topic.id) })
            ]
            records += settings[topic.name] ?? []
            records += topic.partitions.map { $0.unplaced(in: topic.id) }
            records += topic.archiveRecords.map { record in
                guard case .topicArchive(var archive) = record else { return record }
                let kept = retention(topic)
                (archive.retentionMs, archive.retentionBytes) = (
                    kept.milliseconds ?? -2, kept.bytes ?? -2
                )
                archive.coversGroups = true
                return .topicArchive(archive)
            }
            topics.append(records.map { $0.encoded() })
        }
    }

    /// The topics, heads and dropped archives, as an image.
    package func image() throws(SnapshotError) -> MetadataImage {
        var image = MetadataImage(clusterID: "")
        do {
            for value in cluster + topics.joined() {
                try image.apply(MetadataLogCodec.decode(value, at: .zero), at: .zero, epoch: .none)
            }
        } catch {
            throw SnapshotError("\(error)")
        }
        return image
    }

    /// The retention of each tiered topic.
    package var retention: [TopicID: Retention] {
        func known(_ value: Int64) -> Int64? { value < -1 ? nil : value }
        let pairs = archives.map {
            (
                $0.topicId,
                Retention(milliseconds: known($0.retentionMs), bytes: known($0.retentionBytes))
            )
        }
        return Dictionary(pairs) { first, _ in first }
    }

    /// Whether the archives have all that was produced to them before the groups' offsets were read.
    package var coversGroups: Bool { archives.allSatisfy(\.coversGroups) }

    private var archives: [TopicArchiveRecord] {
        topics.joined().compactMap { value in
            guard case .topicArchive(let record)? = try? MetadataLogCodec.decode(value, at: .zero)
            else { return nil }
            return record
        }
    }
}

extension Catalog.Retention {
    package init(_ topic: TopicConfiguration) {
        milliseconds = topic.deletes ? max(topic.retentionMilliseconds, -1) : -1
        bytes = topic.deletes ? max(topic.retentionBytes, -1) : -1
    }
}

extension MetadataImage {
    /// The settings that the topic has itself.
    func overrides(of topic: TopicImage) -> [String: String] {
        configuration(of: ConfigResource(.topic, topic.name)).dictionary
    }
}

extension ConfigRecord {
    fileprivate var belongsInCatalog: Bool {
        if KnownKeys.isSecret(name) { return false }
        guard resourceType == ConfigResourceType.broker.rawValue else { return true }
        return resourceName.isEmpty && ConfigurationKey.broker(name)?.isSensitive != true
    }
}

extension PartitionImage {
    /// Only the number of replicas, its growth and the leader epoch mean something to another cluster.
    fileprivate func unplaced(in topic: TopicID) -> MetadataRecord {
        var record = PartitionRecord()
        (record.topicId, record.partitionId) = (topic, index.rawValue)
        record.replicas = Array(0..<Int32(clamping: max(targetReplicaCount, 1)))
        record.grows = grows
        record.leaderEpoch = leaderEpoch.rawValue
        return .partition(record)
    }
}

// MARK: Bytes

extension Catalog {
    package var encoded: Bytes {
        var writer = ByteWriter()
        writer.write(nextProducerID.rawValue)
        writer.write(userCount)
        writer.write(elementCount: omittedSettings.count, compact: true)
        for name in omittedSettings { writer.write(string: name, compact: true) }
        writer.write(elementCount: 1 + topics.count, compact: true)
        for values in [cluster] + topics {
            writer.write(elementCount: values.count, compact: true)
            for value in values { writer.write(bytes: value, compact: true) }
        }
        writer.write(elementCount: groups.count, compact: true)
        for group in groups {
            writer.write(string: group.id, compact: true)
            writer.write(elementCount: group.offsets.count, compact: true)
            for one in group.offsets {
                writer.write(one.topic)
                writer.write(one.partition.rawValue)
                writer.write(one.offset.rawValue)
                writer.write(string: one.metadata, compact: true)
            }
        }
        return writer.finish()
    }

    package init(_ bytes: Bytes) throws(DecodeError) {
        var reader = ByteReader(bytes)
        nextProducerID = ProducerID(try reader.readInt64())
        userCount = try reader.readInt32()
        for _ in 0..<(try reader.readCount(compact: true)) {
            omittedSettings.append(try reader.readString(compact: true))
        }
        for index in 0..<(try reader.readCount(compact: true)) {
            var values: [Bytes] = []
            for _ in 0..<(try reader.readCount(compact: true)) {
                values.append(try reader.readBytes(compact: true))
            }
            if index == 0 { cluster = values } else { topics.append(values) }
        }
        for _ in 0..<(try reader.readCount(compact: true)) {
            var group = Group(try reader.readString(compact: true), [])
            for _ in 0..<(try reader.readCount(compact: true)) {
                let topic = try reader.readUUID()
                let partition = PartitionIndex(try reader.readInt32())
                let offset = Offset(try reader.readInt64())
                let metadata = try reader.readString(compact: true)
                group.offsets.append(
                    GroupOffset(offset, in: partition, of: topic, metadata: metadata))
            }
            groups.append(group)
        }
        try reader.expectEnd()
    }
}
