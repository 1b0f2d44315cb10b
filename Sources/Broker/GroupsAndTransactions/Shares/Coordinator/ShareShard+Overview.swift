internal import ApusPrimitives

extension ShareShard {
    /// The shard's share partitions at one moment. Taking one costs nothing. While it is held, the shard
    /// copies parts of its tables before it changes them.
    package struct Overview: Sendable {
        package let ranges: Int
        fileprivate let entries: SharedMap<SharePartitionKey, Entry>
        fileprivate let archiving: SharedMap<SharePartitionKey, Bool>

        package var partitions: Int { entries.count }

        /// The share partitions with records that wait for their dead letters, in order.
        package var pendingLetters: [SharePartitionKey] { Array(archiving.keys) }

        /// In the order of their keys.
        package var states: [(key: SharePartitionKey, state: SharePartitionState)] {
            zip(entries.keys, entries.values).map { (key: $0, state: $1.state) }
        }
    }

    package var overview: Overview {
        Overview(ranges: rangeCount, entries: entries, archiving: archiving)
    }
}
