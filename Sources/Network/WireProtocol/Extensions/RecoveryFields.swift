package import ApusPrimitives

// What Apus adds to Kafka's messages for leaders that may have lost records, and for planned changes of leader.

/// A partition of one topic, not of a later one with the same name.
package struct TopicIDPartition: Hashable, Comparable, Sendable {
    package let topic: TopicID
    package let index: PartitionIndex

    package init(_ topic: TopicID, _ index: PartitionIndex) {
        (self.topic, self.index) = (topic, index)
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.topic, left.index) < (right.topic, right.index)
    }
}

/// What the metadata keeps beside a partition's leader recovery state.
package struct RecoveryDetails: Equatable, Sendable {
    /// While the leader recovers: it lacks only records that no replica had on disk.
    package var hasFlushedRecords = false
    /// Where the newest gap in the partition's offsets ends, or will once the next record is written.
    package var gapEnd = Offset.zero

    package init() {}

    fileprivate init?(_ field: Bytes?) {
        guard let field, field.count >= 9 else { return nil }
        gapEnd = max(Offset(field.load(at: 0, as: Int64.self)), .zero)
        hasFlushedRecords = field.load(at: 8, as: Int8.self) != 0
    }

    fileprivate var field: Bytes {
        var writer = ByteWriter(capacity: 9)
        writer.write(gapEnd.rawValue)
        writer.write(Int8(hasFlushedRecords ? 1 : 0))
        return writer.finish()
    }
}

extension PartitionRecord {
    package var recoveryDetails: RecoveryDetails {
        get { RecoveryDetails(unknownTaggedFields[apus: 0]) ?? RecoveryDetails() }
        set { unknownTaggedFields[apus: 0] = newValue == RecoveryDetails() ? nil : newValue.field }
    }
}

extension PartitionChangeRecord {
    /// nil if the record does not name them.
    package var recoveryDetails: RecoveryDetails? {
        get { RecoveryDetails(unknownTaggedFields[apus: 0]) }
        set { unknownTaggedFields[apus: 0] = newValue?.field }
    }
}

extension AlterPartitionRequest.PartitionData {
    /// Where the gap ends that the leader has reserved in its epoch; nil if it has not recovered in it.
    package var gapEnd: Offset? {
        get { RecoveryDetails(unknownTaggedFields[apus: 1])?.gapEnd }
        set {
            unknownTaggedFields[apus: 1] = newValue.map { end in
                var details = RecoveryDetails()
                details.gapEnd = end
                return details.field
            }
        }
    }
}

extension AlterPartitionRequest {
    /// The sender withdraws because it is about to stop, not because it is in trouble.
    package var isStopping: Bool {
        get { unknownTaggedFields[apus: 0] != nil }
        set { unknownTaggedFields[apus: 0] = newValue ? .empty : nil }
    }
}

extension BrokerRegistrationRequest {
    /// Replicas from which a power cut may have taken records that they had confirmed.
    package var replicasWithPossibleLoss: Set<TopicIDPartition> {
        get { Set(field: unknownTaggedFields[apus: 0]) }
        set { unknownTaggedFields[apus: 0] = newValue.field }
    }

    /// Replicas that lack records which were on their disk.
    package var replicasWithKnownLoss: Set<TopicIDPartition> {
        get { Set(field: unknownTaggedFields[apus: 1]) }
        set { unknownTaggedFields[apus: 1] = newValue.field }
    }
}

extension Set<TopicIDPartition> {
    /// Empty if the field is absent or malformed.
    fileprivate init(field: Bytes?) {
        self.init()
        guard let field, field.count.isMultiple(of: 20) else { return }
        for start in stride(from: 0, to: field.count, by: 20) {
            let topic = UUID128(
                high: field.load(at: start, as: UInt64.self),
                low: field.load(at: start + 8, as: UInt64.self))
            insert(
                TopicIDPartition(topic, PartitionIndex(field.load(at: start + 16, as: Int32.self))))
        }
    }

    fileprivate var field: Bytes? {
        if isEmpty { return nil }
        var writer = ByteWriter(capacity: 20 * count)
        for replica in sorted() {
            writer.write(replica.topic)
            writer.write(replica.index.rawValue)
        }
        return writer.finish()
    }
}

extension HoldWritesRequest {
    /// How long a leader holds writes, and how much of that it waits for the successor. The rest is for the election.
    package static let (holdMilliseconds, catchUpMilliseconds): (Int64, Int64) = (2000, 1500)
}

extension HoldWritesResponse: RefusableResponse {}
extension ConfirmTransactionsResponse: RefusableResponse {}
