internal import ApusPrimitives

// With `commitsInLoop`, the loop commits in transactions what the machine would commit by itself:
// the position of every partition, also where no record has come.

extension ConsumerMachine {
    /// What the loop has to commit.
    struct Uncommitted {
        /// Where reading began in partitions for which the group has no offset.
        var starts: [TopicPartition: GroupOffset] = [:]
        /// After the records that the loop holds.
        var positions: [TopicPartition: GroupOffset] = [:]
    }

    /// Whether the loop must commit without waiting for records: the group does not know where a
    /// partition began, or a revocation waits.
    var needsLoopCommit: Bool {
        settings.commitsInLoop
            && fetcher.readers.contains {
                $0.isUncommitted && ($0.committed == nil || !$0.isActive)
            }
    }

    func awaitsLoopCommit(of partitions: [TopicPartition]) -> Bool {
        settings.commitsInLoop
            && partitions.compactMap { fetcher.places[$0] }.contains {
                fetcher.readers[$0].isUncommitted
            }
    }

    /// The loop holds these partitions until it asks again, so that it cannot commit them after
    /// they have gone to another member.
    mutating func holdUncommitted() -> Uncommitted {
        var result = Uncommitted()
        for (place, reader) in fetcher.readers.enumerated() where reader.isUncommitted {
            if reader.heldBy != fetcher.asks { fetcher.readers[place].done = reader.position }
            fetcher.readers[place].heldBy = fetcher.asks
            let start = reader.committed == nil ? reader.first : nil
            result.starts[reader.partition] = start.map(reader.groupOffset)
            if reader.position != start {
                result.positions[reader.partition] = reader.position.map(reader.groupOffset)
            }
        }
        return result
    }
}

extension PartitionReader {
    /// An offset that no broker has accepted may come from a mistaken seek.
    fileprivate var isUncommitted: Bool {
        isInRange && position.map { $0.offset != committed } == true
    }
}
