package import ApusPrimitives

// What Apus adds to Kafka's messages for leaders that may have lost records, and for planned changes of leader.

/// What the metadata keeps beside a partition's leader recovery state.
package struct RecoveryDetails: Equatable, Sendable {
    /// While the leader recovers: it lacks only records that no replica had on disk.
    package var hasFlushedRecords = false
    /// Where the newest gap in the partition's offsets ends, or will once the next record is written.
    package var gapEnd = Offset.zero
    /// An offset that no replica's log has reached (`OffsetCeiling`); zero if nobody knows one.
    package var ceiling = Offset.zero
    /// While the leader recovers: where the records end that are known to be lost; zero if nobody knows.
    package var lostEnd = Offset.zero

    package init() {}

    fileprivate init?(_ field: Bytes?) {
        guard let field, field.count >= 9 else { return nil }
        gapEnd = max(Offset(field.load(at: 0, as: Int64.self)), .zero)
        hasFlushedRecords = field.load(at: 8, as: Int8.self) != 0
        guard field.count >= 25 else { return }
        ceiling = max(Offset(field.load(at: 9, as: Int64.self)), .zero)
        lostEnd = max(Offset(field.load(at: 17, as: Int64.self)), .zero)
    }

    fileprivate var field: Bytes {
        var writer = ByteWriter(capacity: 25)
        writer.write(gapEnd.rawValue)
        writer.write(Int8(hasFlushedRecords ? 1 : 0))
        writer.write(ceiling.rawValue)
        writer.write(lostEnd.rawValue)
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
    /// The end of the gap that the leader has reserved in its epoch, and the ceiling that it asks for.
    package var recoveryDetails: RecoveryDetails {
        get { RecoveryDetails(unknownTaggedFields[apus: 1]) ?? RecoveryDetails() }
        set { unknownTaggedFields[apus: 1] = newValue == RecoveryDetails() ? nil : newValue.field }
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
        get { Set(replicas(in: unknownTaggedFields[apus: 0], eachWith: 0).map(\.0)) }
        set { unknownTaggedFields[apus: 0] = field(of: newValue) { _, _ in } }
    }

    /// Replicas that lack records which were on their disk, and where those ended; zero if the broker cannot tell.
    package var replicasWithKnownLoss: [TopicIDPartition: Offset] {
        get {
            let entries = replicas(in: unknownTaggedFields[apus: 1], eachWith: 8)
            return Dictionary(
                entries.map { ($0, max(Offset($1.load(at: 0, as: Int64.self)), .zero)) },
                uniquingKeysWith: min)
        }
        set {
            unknownTaggedFields[apus: 1] = field(of: newValue.keys) {
                $1.write(newValue[$0, default: .zero].rawValue)
            }
        }
    }

    /// Each replica and the bytes that follow it. Empty if the field is absent or malformed.
    private func replicas(in field: Bytes?, eachWith count: Int) -> [(TopicIDPartition, Bytes)] {
        guard let field, field.count.isMultiple(of: 20 + count) else { return [] }
        return stride(from: 0, to: field.count, by: 20 + count).map { start in
            let topic = UUID128(
                high: field.load(at: start, as: UInt64.self),
                low: field.load(at: start + 8, as: UInt64.self))
            let index = PartitionIndex(field.load(at: start + 16, as: Int32.self))
            return (TopicIDPartition(topic, index), field.slice(start + 20..<start + 20 + count))
        }
    }

    private func field(
        of replicas: some Collection<TopicIDPartition>,
        each more: (TopicIDPartition, inout ByteWriter) -> Void
    ) -> Bytes? {
        if replicas.isEmpty { return nil }
        var writer = ByteWriter(capacity: 28 * replicas.count)
        for replica in replicas.sorted() {
            writer.write(replica.topic)
            writer.write(replica.index.rawValue)
            more(replica, &writer)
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
