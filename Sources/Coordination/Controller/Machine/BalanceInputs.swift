package import ApusPrimitives
package import ApusWireProtocol

/// The `cluster.balance.*` settings while the balancer is on. Times are in milliseconds.
package struct BalanceSettings: Equatable, Sendable {
    let interval: Int64
    let maxMoves: Int
    let brokerTimeout: Int64
    let diskPercent: Int
    let hold: Int64

    package init(
        interval: Int64, maxMoves: Int, brokerTimeout: Int64, diskPercent: Int, hold: Int64
    ) {
        (self.interval, self.maxMoves, self.brokerTimeout) = (interval, maxMoves, brokerTimeout)
        (self.diskPercent, self.hold) = (diskPercent, hold)
    }
}

/// What a broker reports of one log directory that is online.
package struct DiskReport: Sendable {
    /// nil if the broker does not report them.
    let capacity: (total: Int64, free: Int64)?
    let sizes: [TopicPartition: Int64]

    /// An exabyte. Larger figures are cut down to it, so that percentages and differences cannot overflow.
    private static let largest: Int64 = 1 << 60

    package init(total: Int64, free: Int64, sizes: [TopicPartition: Int64]) {
        let total = min(total, Self.largest)
        capacity = total > 0 && free >= 0 ? (total, min(free, total)) : nil
        self.sizes = sizes.mapValues { min(max($0, 0), Self.largest) }
    }

    /// How many bytes can be added until so many percent of the disk are used. Negative if more are.
    func bytes(untilPercent percent: Int) -> Int64? {
        capacity.map { $0.total / 100 * Int64(percent) - ($0.total - $0.free) }
    }
}

extension DescribeLogDirsResponse {
    /// nil if the request was refused.
    package var diskReports: [DiskReport]? {
        guard errorCode == 0 else { return nil }
        return results.filter { $0.errorCode == 0 }.map { directory in
            var sizes: [TopicPartition: Int64] = [:]
            for topic in directory.topics {
                for partition in topic.partitions where !partition.isFutureKey {
                    let index = PartitionIndex(partition.partitionIndex)
                    sizes[TopicPartition(topic: topic.name, partition: index)] =
                        partition.partitionSize
                }
            }
            return DiskReport(
                total: directory.totalBytes, free: directory.usableBytes, sizes: sizes)
        }
    }
}
