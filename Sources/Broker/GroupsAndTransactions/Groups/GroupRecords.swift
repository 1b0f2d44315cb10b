internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// The form of the coordinator's records in `__consumer_offsets`.
package enum GroupRecordCodec {
    package static func encode(_ record: GroupRecord) -> EncodedRecord {
        EncodedRecord(
            key: record.encodedKey(), value: record.encodedValue(version: version(of: record)))
    }

    /// A commit may have thousands of offsets, so these share one buffer.
    package static func encode(all records: [GroupRecord]) -> [EncodedRecord] {
        var writer = ByteWriter(capacity: 128 * records.count)
        var places: [(key: Range<Int>, value: Range<Int>)] = []
        places.reserveCapacity(records.count)
        for record in records {
            guard case .offsetCommit(let key, let value?) = record else {
                return records.map(encode(_:))
            }
            let (start, version) = (writer.count, version(of: record))
            writer.write(OffsetCommitKey.recordType)
            key.encode(into: &writer, version: 0)
            let middle = writer.count
            writer.write(version)
            value.encode(into: &writer, version: version)
            places.append((start..<middle, middle..<writer.count))
        }
        let bytes = writer.finish()
        return places.map { EncodedRecord(key: bytes.slice($0.key), value: bytes.slice($0.value)) }
    }

    /// The lowest version that holds all that the record says. Kafka reads the flexible ones (4)
    /// from 3.5 on; it writes them for offsets from 4.1 on, which name their topic by its id then.
    package static func version(of record: GroupRecord) -> Int16 {
        switch record {
        case .offsetCommit(_, let value?):
            if value.expireTimestamp != -1 { return 1 }
            return value.topicId == .zero ? 3 : 4
        case .groupMetadata: return 3
        default: return 0
        }
    }
}

/// Records of which each counts by itself, in batches that the log takes.
struct UpkeepRecords {
    /// Half of what a batch may have by default. One record may be larger.
    static let batchBytes = 500_000

    private(set) var batches: [[GroupRecord]] = []
    private(set) var count = 0
    private var room = 0

    /// How much of a batch a record without a value takes at most.
    static func size(of group: String) -> Int {
        // The topic's name and all the rest have less than 400 bytes.
        group.utf8.count + 400
    }

    mutating func add(_ record: GroupRecord, of group: String) {
        let size = Self.size(of: group)
        if batches.isEmpty || room < size {
            batches.append([])
            room = Self.batchBytes
        }
        batches[batches.count - 1].append(record)
        room -= size
        count += 1
    }
}

extension GroupRecord {
    package static func metadata(of group: String, _ value: GroupMetadataValue?) -> GroupRecord {
        .groupMetadata(.with { $0.group = group }, value)
    }

    package static func offset(
        of group: String, _ partition: TopicPartition, _ value: OffsetCommitValue?
    ) -> GroupRecord {
        var key = OffsetCommitKey()
        key.group = group
        key.topic = partition.topic
        key.partition = partition.partition.rawValue
        return .offsetCommit(key, value)
    }
}
