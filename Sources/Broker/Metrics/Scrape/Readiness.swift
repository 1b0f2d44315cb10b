internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication

/// Says whether a broker has caught up, so that a rolling update may stop the next one.
///
/// It waits only for what this broker can do by itself. Otherwise one broken node would hold up the
/// update that repairs it. So these replicas do not count:
/// - those of a partition without a leader, which have nobody to catch up with;
/// - those that a reassignment adds or removes.
final class Readiness: Sendable {
    private let node: BrokerID
    private let view: CurrentView
    /// The last count, and the metadata that it was taken from. Probes repeat, and partitions are many.
    private let counted = Guarded<(offset: Offset, lagging: Int)?>(nil)

    init(node: BrokerID, view: CurrentView) {
        self.node = node
        self.view = view
    }

    /// Why the broker is not ready; nil if it is.
    var obstacle: String? {
        let image = view.now.image
        guard image.broker(node)?.isActive == true, !view.liveness.isSelfFenced else {
            return "The broker is fenced, or is handing its partitions over."
        }
        let lagging = counted.withLock { counted in
            if let counted, counted.offset == image.provenance.offset { return counted.lagging }
            let lagging = image.topics.values.reduce(0) { sum, topic in
                sum + topic.partitions.count { Self.isAwaited(node, in: $0) }
            }
            counted = (image.provenance.offset, lagging)
            return lagging
        }
        return lagging == 0 ? nil : "Replicas of this broker that are not in sync: \(lagging)."
    }

    static func isAwaited(_ node: BrokerID, in partition: PartitionImage) -> Bool {
        partition.leader != .none && partition.replicas.contains(node)
            && !partition.isr.contains(node) && !partition.addingReplicas.contains(node)
            && !partition.removingReplicas.contains(node)
    }
}

extension QuorumDriver {
    /// Calls `body` once, from any thread, with the reason why this node is not ready, or nil.
    func readinessObstacle(_ body: @escaping @Sendable (String?) -> Void) {
        survey { quorum in
            guard quorum.leader != .none, quorum.highWatermark != .none else {
                return body("The metadata quorum has no leader that this node knows of.")
            }
            // Replacing the next voter before then would leave the quorum without a majority.
            body(quorum.awaitsVote ? "The controller has no vote in the metadata quorum yet." : nil)
        }
    }
}
