package import ApusPrimitives
package import ApusWireProtocol

/// Asks the share coordinators to initialize, delete or restore share partitions of one group. The results go
/// to `GroupShard.finished`.
package struct ShareStateOrder: Sendable {
    package enum Change: Equatable, Sendable {
        /// With `.none`, the partition's leader chooses by `share.auto.offset.reset`.
        case initialize(startOffset: Offset, progress: ShareProgress = .empty)
        case delete
        /// Create the state again if it is missing. An order of these has no results.
        case restore
    }

    package struct Item: Sendable {
        package let key: SharePartitionKey
        package let change: Change
    }

    package let group: String
    /// The group's epoch, which is raised for each order. It identifies the order, and as the state
    /// epoch it fences earlier orders and the writes of leaders that have read older state.
    package let epoch: GroupEpoch
    package let items: [Item]

    init(
        _ group: ShareGroupImage, _ partitions: AssignedPartitions,
        change: (TopicID, PartitionIndex) -> Change
    ) {
        (self.group, epoch) = (group.id, group.epoch)
        items = partitions.all.map { topic, partition in
            Item(
                key: SharePartitionKey(group: group.id.exact, topic: topic, partition: partition),
                change: change(topic, partition))
        }
    }
}
