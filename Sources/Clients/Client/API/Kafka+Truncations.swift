internal import ApusPrimitives
package import ApusRecordFormat

// What the package's `EventLog` needs to go on after a partition has lost records.

extension Kafka {
    /// The gaps of partitions that have these ends.
    package func gaps(below ends: [KafkaPartition: Int64]) async throws -> [KafkaPartition:
        OffsetGaps]
    {
        do {
            let found = try await Admin(cluster).gaps(
                below: Dictionary(ends.map { ($0.base, Offset($1)) }) { $1 })
            return Dictionary(found.map { (KafkaPartition($0), $1) }) { $1 }
        } catch {
            throw KafkaError.wrapping(error)
        }
    }

    /// A group's offsets with their leader epochs. It waits for the transactions that may move them.
    package func stableOffsets(of group: String, in partitions: [KafkaPartition]) async throws
        -> [KafkaPartition: GroupOffset]
    {
        do {
            let found = try await Admin(cluster).committedOffsets(
                of: group, stable: partitions.map(\.base))
            return found.reduce(into: [:]) { offsets, next in
                offsets[KafkaPartition(next.key)] = GroupOffset(
                    next.value.offset.rawValue, leaderEpoch: next.value.leaderEpoch?.rawValue)
            }
        } catch {
            throw KafkaError.wrapping(error)
        }
    }

    /// Where these leader epochs end, as far as their partitions' leaders know.
    package func ends(ofEpochs epochs: [KafkaPartition: Int32]) async throws
        -> [KafkaPartition: Int64]
    {
        do {
            let epochs = epochs.map { ($0.base, LeaderEpoch($1)) }
            let found = try await Admin(cluster).ends(ofEpochs: Dictionary(epochs) { $1 })
            return Dictionary(found.map { (KafkaPartition($0), $1.rawValue) }) { $1 }
        } catch {
            throw KafkaError.wrapping(error)
        }
    }
}
