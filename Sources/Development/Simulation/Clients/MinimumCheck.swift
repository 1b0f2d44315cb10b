internal import ApusMetadata
internal import ApusPrimitives

/// Judges an acknowledgement for acks=all, if fewer replicas were in sync than have to be when the batch was sent.
///
/// The leader may not have heard yet that others have left the in-sync set. Then it acknowledges what all of them
/// have. Whatever has changed since, there must be enough copies.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
struct MinimumCheck: @unchecked Sendable {
    let link: ClusterLink
    /// What the newest metadata said of the partition when the batch was sent.
    let before: PartitionImage
    let holders: BatchHolders

    /// Milliseconds within which metadata is known everywhere where all is well.
    private static let settling: Int64 = 1000

    private var index: Int { Int(before.index.rawValue) }

    func acknowledged(at offset: Int64) {
        let (minimum, judge) = (link.topic.minimumInSync, link.judge)
        if before.isr.count >= minimum { return }
        let name = link.topic.histories[index].name
        let accusation = "\(name) acknowledges for all while in sync are only \(before.isr)"
        let present = holders.find(at: offset, of: name)
        let confirmed = present.union(holders.findIncludingFormer(at: offset, of: name))
        guard confirmed.count >= minimum else {
            return judge.accuse(
                "\(accusation), and only \(confirmed.sorted()) have offset \(offset)")
        }
        if present.isSuperset(of: before.isr + before.eligibleLeaderReplicas) {
            let areEnough = present.count >= minimum
            judge.excuse(areEnough ? .belowMinimumWithCopies : .belowMinimumWithFormerCopies)
            return
        }
        // Should others have taken the place of one that lacks it, the metadata says so soon. A node that knows it
        // now may have stopped by then.
        let wasOutdated = isOutdated
        link.later(Self.settling...Self.settling) {
            let newest = link.topic.partition(index, in: link.nodes.image)
            let hasChanged =
                wasOutdated || isOutdated || newest?.partitionEpoch != before.partitionEpoch
            judge.require(judge.excuse(.belowMinimumWhileChanging, if: hasChanged), accusation)
        }
    }

    private var isOutdated: Bool {
        link.nodes.compactMap { link.topic.partition(index, in: $0.servedImage) }
            .contains { $0.partitionEpoch > before.partitionEpoch }
    }
}
