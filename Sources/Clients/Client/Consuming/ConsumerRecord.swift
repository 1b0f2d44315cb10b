package import ApusPrimitives
package import ApusRecordFormat

/// A record that was read from a topic.
///
/// It shares memory with the rest of its fetch response. To keep a few of many for long, keep their
/// decoded values, or `detached()` copies of their bytes.
public struct ConsumerRecord<Key, Value>: Sendable {
    let raw: RawRecord
    let codecs: Codecs<Key, Value>

    /// The key, decoded on each access. Throws `decodingFailed`, after which the loop can go on.
    public var key: Key {
        get throws { try codecs.key.decode(rawKey, isKey: true, headers: raw.codecHeaders) }
    }
    /// The value, decoded on each access. Throws `decodingFailed`, after which the loop can go on.
    public var value: Value {
        get throws { try codecs.value.decode(rawValue, isKey: false, headers: raw.codecHeaders) }
    }
    /// The key's bytes; nil for null.
    public var rawKey: KafkaBytes? { raw.rawKey }
    /// The value's bytes; nil for a tombstone.
    public var rawValue: KafkaBytes? { raw.rawValue }
    /// The headers, in the order in which they were sent.
    public var headers: [KafkaHeader] { raw.headers }

    /// The topic's name.
    public var topic: String { raw.batch.partition.topic }
    /// The partition's number.
    public var partition: Int32 { raw.batch.partition.partition.rawValue }
    /// The topic and the partition together.
    public var topicPartition: KafkaPartition { KafkaPartition(raw.batch.partition) }
    /// The record's place in its partition.
    public var offset: Int64 { raw.place.offset.rawValue }
    /// The epoch of the leader that wrote it; nil if the log does not say.
    public var leaderEpoch: Int32? { nextOffset.leaderEpoch }
    /// Milliseconds since 1970, or -1 for none.
    public var timestamp: Int64 { raw.place.timestamp.rawValue }
    /// Whether the broker set the timestamp, not the producer.
    public var isLogAppendTime: Bool { raw.batch.isLogAppendTime }
    /// The same each time that this record is delivered, so that duplicates can be dropped.
    public var id: RecordID { raw.id }
    /// How often a share group has delivered it, this time included. 0 outside `Kafka.work`.
    public var deliveryCount: Int { Int(raw.batch.deliveryCount) }
    /// What to commit once this record is done.
    public var nextOffset: GroupOffset { raw.nextOffset }

    /// For `apus`, which prints records of log files in the same way.
    package var stored: (record: Record, partition: TopicPartition) {
        (raw.record, raw.batch.partition)
    }
}

/// Names one record for good, even if its topic is deleted and created again.
public struct RecordID: Sendable, Hashable, CustomStringConvertible {
    fileprivate let topicID: TopicID
    fileprivate let partition: TopicPartition
    fileprivate let offset: Offset

    /// The topic's id, the partition and the offset, joined by colons. With a broker that gives
    /// topics no ids, the topic's name comes first instead.
    public var description: String {
        "\(topicID == .zero ? partition.topic : "\(topicID)"):\(partition.partition):\(offset)"
    }
}

/// The records that a loop gets at once. Those of each partition are in the order of their offsets.
public struct ConsumerBatch<Key, Value>: Sendable, RandomAccessCollection {
    let records: [RawRecord]
    let codecs: Codecs<Key, Value>

    /// Always 0.
    public var startIndex: Int { 0 }
    /// The number of records.
    public var endIndex: Int { records.count }

    /// The record at `index`.
    public subscript(index: Int) -> ConsumerRecord<Key, Value> {
        ConsumerRecord(raw: records[index], codecs: codecs)
    }

    /// What to commit once all of its records are done.
    public var nextOffsets: [KafkaPartition: GroupOffset] { RawRecord.nextOffsets(of: records) }
}

/// A class, so that a record holds one reference for both.
final class Codecs<Key, Value>: Sendable {
    let key: RecordCodec<Key>
    let value: RecordCodec<Value>

    init(_ key: RecordCodec<Key>, _ value: RecordCodec<Value>) {
        (self.key, self.value) = (key, value)
    }
}

extension RawRecord {
    var rawKey: KafkaBytes? { batch.records.bytes(at: place.key).map { KafkaBytes($0) } }
    var rawValue: KafkaBytes? { batch.records.bytes(at: place.value).map { KafkaBytes($0) } }

    var headers: [KafkaHeader] {
        record.headers.map { header in
            KafkaHeader(
                header.key.text ?? String(decoding: header.key.array, as: UTF8.self),
                header.value.map { KafkaBytes($0) })
        }
    }

    var nextOffset: GroupOffset { GroupOffset(next, in: batch.topicID) }

    var id: RecordID {
        RecordID(topicID: batch.topicID, partition: batch.partition, offset: place.offset)
    }

    fileprivate static func nextOffsets(of records: [RawRecord]) -> [KafkaPartition: GroupOffset] {
        var offsets: [KafkaPartition: GroupOffset] = [:]
        for (index, record) in records.enumerated()
        where index + 1 == records.count || records[index + 1].batch !== record.batch {
            offsets[KafkaPartition(record.batch.partition)] = record.nextOffset
        }
        return offsets
    }
}
