internal import ApusMetadata
internal import ApusPrimitives

/// Says what of a partition may be gone after machines have lost their power.
///
/// A replica is *in doubt* when its machine lost its power, until it is in sync again in a later life of its
/// broker: nobody can tell whether it has lost something. As long as one of those that may lead (in sync, or
/// eligible by KIP-966) is not, nothing that was acknowledged is lost. When all of them are, any of them
/// may lead, the one with the shortest log, too.
struct PowerLosses {
    private struct Doubt {
        /// Where its log ends at the most.
        let end: Int
        let hasLost: Bool
        /// The broker's last life before it.
        let life: BrokerEpoch
    }
    private var doubts: [TopicPartition: [BrokerID: Doubt]] = [:]

    /// Nobody is in doubt.
    var isEmpty: Bool { doubts.isEmpty }

    /// Some machines have lost their power together.
    ///
    /// - Parameters:
    ///   - before: where each one's log ended before.
    ///   - after: the same afterwards.
    ///   - image: the newest that any node knew.
    mutating func note(
        _ partition: TopicPartition, before: [BrokerID: Int], after: [BrokerID: Int],
        _ image: MetadataImage
    ) {
        for (id, end) in after {
            let earlier = doubts[partition]?[id]
            doubts[partition, default: [:]][id] = Doubt(
                end: min(end, earlier?.end ?? .max),
                hasLost: end < before[id] ?? 0 || earlier?.hasLost == true,
                life: image.broker(id)?.epoch ?? .none)
        }
    }

    /// What all that may lead by this metadata still have, if something may be gone; else nil. To be asked
    /// after each loss of power and with all new metadata: what a controller had decided, and not committed,
    /// before everybody went dark may make leaders of those in doubt afterwards.
    mutating func keptEnd(of partition: TopicPartition, _ image: MetadataImage) -> Int? {
        guard let inDoubt = doubts[partition], let standing = image.partition(partition) else {
            return nil
        }
        // Who led last does so again when the eligible ones come back without power, too.
        let able =
            standing.isr + standing.eligibleLeaderReplicas
            + standing.lastKnownEligibleLeaderReplicas.prefix(standing.leader == .none ? 1 : 0)
        let found = able.compactMap { inDoubt[$0] }
        let rest = inDoubt.filter { id, doubt in
            !standing.isr.contains(id) || image.broker(id)?.epoch ?? .none == doubt.life
        }
        doubts[partition] = rest.isEmpty ? nil : rest
        guard found.count == able.count, found.contains(where: \.hasLost) else { return nil }
        return found.map(\.end).min()
    }
}
