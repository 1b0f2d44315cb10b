import ApusPatterns
import ApusPrimitives
import ApusWireProtocol

@testable import ApusGroupsAndTransactions
@testable import ApusMetadata

extension GroupShard {
    /// The records that make up the durable state, each key once and in order: what compaction
    /// leaves of the log. Offsets of open transactions are not among them.
    var durableRecords: [GroupRecord] {
        var records: [GroupRecord] = []
        for id in groups.names {
            records += groups[id]?.records ?? []
            guard let own = offsets[id] else { continue }
            records += own.partitions.compactMap { partition in
                own[partition].map { .offset(of: id, partition, $0.value) }
            }
        }
        return records
    }
}

extension TopicPattern {
    func matches(_ name: String) -> Bool { filter([name]) { $0 }?.isEmpty == false }
}

extension AssignedPartitions {
    var count: Int { topics.reduce(0) { $0 + $1.partitions.count } }
}
