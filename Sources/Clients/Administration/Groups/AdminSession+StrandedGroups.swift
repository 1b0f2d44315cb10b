internal import ApusClient
internal import ApusPrimitives

/// A group whose committed offset lies beyond its partition's end, because the log has lost records.
/// It skips new records if the log grows past that offset before a consumer is reset.
struct StrandedGroup {
    let group: String
    /// The first of its partitions in that state.
    let partition: TopicPartition
    let committed: Offset
    let end: Offset
    let otherPartitions: Int

    /// What is wrong, and the next step.
    var sentence: String {
        let others = otherPartitions > 0 ? ", and likewise in \(otherPartitions) more" : ""
        return "group \"\(group)\" is at offset \(committed) of partition \(partition), beyond its "
            + "end at \(end)\(others), so it may skip new records; stop its consumers, and move it "
            + "to the end with apus group reset-offsets"
    }
}

extension AdminSession {
    /// For each of the two steps, so that thousands of groups do not hold up a check of health.
    private static var strandedPatience: Int64 { 5000 }

    private var soon: MonotonicTime {
        min(deadline, cluster.clock.monotonic().adding(milliseconds: Self.strandedPatience))
    }

    /// In the order of their ids, as far as brokers respond in time and this user may see them.
    func strandedGroups(in metadata: ClusterMetadata) async -> [StrandedGroup] {
        let limit = soon
        let coordinators = Admin(cluster, by: limit)
        var committed: [(group: String, offsets: [TopicPartition: CommittedOffset])] = []
        for group in (try? await coordinators.listGroups())?.groups ?? [] where !group.isShareGroup
        {
            guard cluster.clock.monotonic() < limit else { break }
            guard let offsets = try? await coordinators.committedOffsets(of: group.id) else {
                continue
            }
            committed.append((group.id, offsets))
        }
        // The ends are read last, because a group that keeps up may pass an earlier end.
        let read = Set(committed.flatMap(\.offsets.keys))
        let led = metadata.topics.flatMap(\.ledPartitions).filter(read.contains)
        guard !led.isEmpty,
            let ends = try? await Admin(cluster, by: soon).offsets(of: led, at: .latest)
        else {
            return []
        }
        return committed.compactMap { group, offsets in
            let beyond = offsets.compactMap { partition, position in
                (try? ends[partition]?.get()).flatMap { end in
                    position.offset > end ? (partition, position.offset, end) : nil
                }
            }
            return beyond.min { $0.0 < $1.0 }.map {
                StrandedGroup(
                    group: group, partition: $0, committed: $1, end: $2,
                    otherPartitions: beyond.count - 1)
            }
        }
    }
}
