internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Sends the consumers in a follower's rack back to the leader when the follower no longer keeps up.
///
/// The response names the leader as the preferred read replica. The Java consumer, librdkafka, franz-go and our
/// client all follow that at once, and keep their position. No error code does both: franz-go retries
/// NOT_LEADER_OR_FOLLOWER at the follower, and OFFSET_OUT_OF_RANGE resets a client that takes this broker for the
/// leader.
///
/// A follower first serves the records that it has. So a consumer makes progress even while the leader and the
/// follower disagree about the in-sync set, and send it to each other. Without records the fetch waits a
/// moment (`ParkedFetch`), so that the consumer does not spin between the two.
extension FetchReading {
    /// Whether the fetch must not wait long at this replica, because the replica is out of sync.
    func mustLeave(_ partition: Partition) -> Bool {
        isFromOwnRack(in: view.now) && partition.following?.isInSync == false
    }

    /// Call this after a read of a replica that does not lead has been added to `outcome`.
    func sendBackIfBehind(
        from partition: Partition, in cluster: ClusterView, _ outcome: inout FetchOutcome
    ) {
        guard isFromOwnRack(in: cluster), let following = partition.following,
            let offset = outcome.targets.last?.fetchOffset, let data = outcome.data.last
        else { return }
        let end = isolation == .committed ? data.lastStableOffset : data.highWatermark
        guard !following.isInSync || view.liveness.movesReaders else { return }
        if offset >= end { outcome.prefer(following.leader) }
        // A consumer that waited for `minBytes` would always find a few records, and never leave.
        if data.byteCount > 0 { outcome.cutShort() }
    }

    /// Call this after a storage error has been added to `outcome`. The replica may be offline, so only the
    /// view knows its leader.
    func sendBackIfOutOfSync(
        _ target: FetchTarget, in cluster: ClusterView, _ outcome: inout FetchOutcome
    ) {
        guard isFromOwnRack(in: cluster) else { return }
        let image = cluster.image
        let topic = version >= 13 ? image.topic(target.topicID) : image.topic(named: target.topic)
        guard let partition = topic?[PartitionIndex(target.partition)],
            !partition.isr.contains(cluster.settings.nodeID)
        else { return }
        outcome.prefer(partition.leader)
    }

    /// A leader sends only such consumers here. Any other reader has chosen this replica itself, as a repair does.
    private func isFromOwnRack(in cluster: ClusterView) -> Bool {
        !rack.isEmpty && follower == nil && cluster.settings.rack?.exact == rack.exact
    }
}
