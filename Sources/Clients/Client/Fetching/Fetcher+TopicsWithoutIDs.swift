internal import ApusPrimitives
internal import ApusWireProtocol

// Kafka before 2.8 gives topics no ids. There, each of these shows that a topic has been deleted:
//
// - A leader that has served a partition no longer knows it, and the metadata lacks the topic too.
// - Fetches are refused for a long time, and all that time the metadata names an older leader epoch.
// - The leader's high watermark goes back within one leader epoch.
//
// One broker's stale metadata is never enough, because the consumer would read the topic again.

extension Fetcher {
    /// Long enough for several brokers to have had their turn to provide metadata.
    private static let olderEpochMilliseconds: Int64 = 10_000

    mutating func noticeReplacedTopicsWithoutIDs(in catalog: TopicCatalog, now: MonotonicTime) {
        for place in readers.indices where readers[place].topicID == .zero {
            if showsDeletion(catalog, of: place, now: now) { markDeleted(topicOf: place) }
        }
        for place in readers.indices where readers[place].signs.isDeleted {
            let partition = readers[place].partition
            guard let topic = catalog.topics[partition.topic], !topic.partitions.isEmpty
            else { continue }
            if let position = readers[place].position {
                history.unreported[partition] = position.offset
            }
            ends[partition] = nil
            moveToNewTopic(
                place, id: topic.id, hasPartition: catalog.partition(partition) != nil,
                resumingAt: nil)
        }
    }

    /// - Parameter offset: from a fetch that the leader has served.
    mutating func noteHighWatermark(_ offset: Offset, of place: Int) {
        let epoch = readers[place].leaderEpoch
        guard offset >= .zero, epoch >= .zero else { return }
        if let last = readers[place].signs.highWatermark, last.epoch == epoch, offset < last.offset
        {
            markDeleted(topicOf: place)
        }
        readers[place].signs.highWatermark = LogPosition(offset: offset, epoch: epoch)
    }

    private mutating func showsDeletion(_ catalog: TopicCatalog, of place: Int, now: MonotonicTime)
        -> Bool
    {
        let partition = readers[place].partition
        guard let epoch = catalog.partition(partition)?.1.leaderEpoch else {
            guard case .missing? = catalog.refusal(of: partition.topic) else { return false }
            return readers[place].isInRange && readers[place].signs.isUnknownToLeader
        }
        let isOlder = epoch >= .zero && epoch < readers[place].leaderEpoch
        let since = isOlder ? readers[place].signs.olderEpochSince ?? now : nil
        readers[place].signs.olderEpochSince = since
        guard let since, let stall = readers[place].backoff.stall, case .refused = stall.cause
        else { return false }
        return min(now.milliseconds(since: since), stall.milliseconds)
            >= Self.olderEpochMilliseconds
    }

    /// Stops fetching all partitions of the topic until metadata describes its successor.
    private mutating func markDeleted(topicOf place: Int) {
        let name = readers[place].partition.topic.exact
        for other in readers.indices where readers[other].partition.topic.exact == name {
            readers[other].signs.isDeleted = true
            setLeader(nil, epoch: readers[other].leaderEpoch, of: other)
        }
    }
}
