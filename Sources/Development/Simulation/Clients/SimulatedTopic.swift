internal import ApusMetadata
package import ApusPrimitives

/// A topic that clients work on, and its partitions' histories. It never loses a partition.
package final class SimulatedTopic {
    package let name: String
    /// Known once it is made.
    package internal(set) var id = UUID128.zero
    /// Its own settings.
    let configuration: [(String, String)]
    /// Of all partitions that it will ever have.
    let histories: [PartitionHistory]
    /// Partitions that it has, as far as is known.
    private(set) var count: Int
    /// Partitions that it may have: so many were asked for.
    private(set) var mostCount: Int

    let trimming: Trimming
    /// What is acknowledged is on disk.
    let isFlushed: Bool
    /// Replicas that must be in sync for acks=all.
    let minimumInSync = 2
    /// By partition, the batches that a consumer has read, and so were committed.
    lazy var committed: [Set<StoredLog.Batch>] = histories.map { _ in [] }
    /// By partition, those that were first read at least two leader epochs after they were written, and the ISR then.
    private(set) lazy var committedLate: [[StoredLog.Batch: [BrokerID]]] = histories.map { _ in [:]
    }
    private let judge: Judge
    /// A leader epoch. Another topic of the same name has its own.
    struct Term: Hashable {
        let topic: UUID128
        let epoch: Int32
    }
    /// Who leads each partition in a leader epoch, as far as anybody was told.
    private lazy var leaders: [[Term: Int32]] = histories.map { _ in [:] }

    init(
        _ name: String, partitions: Int, growth: Int = 0, survivesPowerLoss: Bool,
        segmentBytes: Int, trimming: Trimming = .never, judge: Judge
    ) {
        self.name = name
        var configuration = [("internal.segment.bytes", "\(segmentBytes)")]
        configuration.append(("acknowledge.after.flush", "\(survivesPowerLoss)"))
        if !survivesPowerLoss { judge.take(.unsyncedTopic) }
        if case .bySize(let bytes) = trimming {
            configuration.append(("retention.bytes", "\(bytes)"))
        }
        self.configuration = configuration
        self.trimming = trimming
        self.judge = judge
        isFlushed = survivesPowerLoss
        (count, mostCount) = (partitions, partitions)
        histories = (0..<partitions + growth).map { index in
            PartitionHistory(
                "\(name)-\(index)", survivesPowerLoss: survivesPowerLoss, trimming: trimming,
                isServed: index < partitions, judge: judge)
        }
    }

    /// A topic that its seed creates with settings of its own.
    init(_ name: String, partitions: Int, isFlushed: Bool = false, judge: Judge) {
        self.name = name
        self.isFlushed = isFlushed
        self.judge = judge
        configuration = []
        trimming = .never
        (count, mostCount) = (partitions, partitions)
        histories = (0..<partitions).map {
            PartitionHistory("\(name)-\($0)", survivesPowerLoss: isFlushed, judge: judge)
        }
    }

    /// It is to have partitions that it has not.
    var isGrowing: Bool { count < histories.count }

    /// Somebody is about to ask for so many partitions.
    func mayHave(_ count: Int) { mostCount = max(mostCount, count) }

    /// It has so many partitions.
    func has(_ count: Int) { self.count = max(self.count, count) }

    func partition(_ index: Int, in image: MetadataImage?) -> PartitionImage? {
        image?.partition(TopicPartition(topic: name, partition: PartitionIndex(Int32(index))))
    }

    /// - Parameter image: the partition according to the newest metadata.
    func noteRead(_ batches: [StoredLog.Batch], of index: Int, under image: PartitionImage?) {
        for batch in batches where committed[index].insert(batch).inserted {
            guard let image, image.leaderEpoch.rawValue - 2 >= batch.epoch else { continue }
            committedLate[index][batch] = image.isr
        }
    }

    /// Some node says who leads a partition in an epoch.
    func note(leader: Int32, of partition: Int, in term: Term) {
        let before = leaders[partition].updateValue(leader, forKey: term)
        judge.require(
            before == nil || before == leader,
            "\(name)-\(partition) has two leaders in epoch \(term.epoch): \(before ?? -1) and \(leader)"
        )
    }
}
