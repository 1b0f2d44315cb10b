internal import ApusLogEngine
internal import ApusPrimitives

extension CursorTable {
    /// The log of the cursors, for use while no store is open.
    static func partition(in directory: LogDirectory) -> PartitionCore? {
        directory.log(TopicPartition(topic: topicName, partition: PartitionIndex(0))).map {
            PartitionCore($0, clock: directory.context.world.clock, TransactionGate())
        }
    }
}
