internal import ApusPrimitives
internal import ApusRecordFormat

/// What a consumer remembers of its topics, also while it owns none of their partitions.
struct TopicHistory: Sendable {
    fileprivate struct Topic {
        let id: TopicID
        /// Whether the consumer has seen another topic under this name.
        var isReplacement = false
        /// The last known position in each partition.
        var positions: [TopicPartition: Offset] = [:]
    }

    fileprivate var topics: [ExactString: Topic] = [:]
    /// The topic that each name stood for before. A broker with stale metadata may bring either id back.
    fileprivate var former: [ExactString: Topic] = [:]
    /// Positions in replaced topics. Each is reported once reading goes on in the new topic.
    var unreported: [TopicPartition: Offset] = [:]

    func isReplacement(_ name: String) -> Bool { topics[name]?.isReplacement == true }

    mutating func note(_ reader: PartitionReader) {
        let name = reader.partition.topic.exact
        guard let position = reader.position, topics[name]?.id == reader.topicID else { return }
        topics[name]?.positions[reader.partition] = position.offset
    }

    /// - Parameter spare: how many other topics may be remembered, because they may come back.
    mutating func keep(_ names: Set<ExactString>, spare: Int = 0) {
        if topics.keys.count(where: { !names.contains($0) }) <= spare { return }
        topics = topics.filter { names.contains($0.key) }
        former = former.filter { names.contains($0.key) }
        unreported = unreported.filter { names.contains($0.key.topic) }
    }
}

// A new id under an old name is a new topic, whose offsets and epochs begin again.

extension Fetcher {
    mutating func noticeReplacedTopics(in catalog: TopicCatalog) {
        for (name, topic) in catalog.topics.sorted(by: { $0.key < $1.key })
        where topic.id != .zero && !topic.partitions.isEmpty && history.topics[name]?.id != topic.id
        {
            let owned = readers.indices.filter { readers[$0].partition.topic.exact == name }
            for place in owned { history.note(readers[place]) }
            let old = history.topics[name]
            let known = history.former[name].flatMap { $0.id == topic.id ? $0 : nil }
            history.topics[name] =
                known ?? TopicHistory.Topic(id: topic.id, isReplacement: old != nil)
            guard let old else { continue }
            history.former[name] = old
            if known == nil { history.unreported.merge(old.positions) { first, _ in first } }
            ends = ends.filter { $0.key.topic.exact != name }
            for place in owned {
                let exists = catalog.partition(readers[place].partition) != nil
                let position = known?.positions[readers[place].partition]
                moveToNewTopic(place, id: topic.id, hasPartition: exists, resumingAt: position)
            }
        }
    }

    /// - Parameter position: where the consumer was when it last read the topic of this id.
    mutating func moveToNewTopic(
        _ place: Int, id: TopicID, hasPartition: Bool, resumingAt position: Offset?
    ) {
        if case .awaitingCommitted = readers[place].state {
            restart(place, .awaitingCommitted)
        } else if let position {
            // Records that the loop has held all the while are about to be committed. Others may have been given up.
            let isHeld = readers[place].replacedDuring == asks && settings.commitMode != .marked
            restart(
                place, isOfGroup && !isHeld ? .awaitingCommitted : .lookingUp(.offset(position)))
        } else {
            restart(place, .lookingUp(.earliest))
        }
        var reader = readers[place]
        (reader.topicID, reader.leader, reader.leaderEpoch) = (id, nil, .none)
        (reader.first, reader.done, reader.unmarkedEnd) = (nil, nil, nil)
        (reader.committed, reader.logEnd, reader.signs) = (nil, nil, ReplacementSigns())
        (reader.gaps, reader.gapsAskedUpTo) = (.none, .zero)
        if reader.heldBy == asks { reader.replacedDuring = asks }
        if isBounded { reader.end = hasPartition ? nil : .zero }
        // If the partition is added later, it begins here.
        if !hasPartition { reader.begin(at: LogPosition(offset: .zero)) }
        readers[place] = reader
    }

    mutating func reportReplacedTopics(into effects: inout [ConsumerEffect]) {
        for (partition, offset) in history.unreported.sorted(by: { $0.key < $1.key }) {
            guard let place = places[partition], let position = readers[place].position
            else { continue }
            history.unreported[partition] = nil
            let loss = DataLoss(
                kind: .topicRecreated, partition: partition, offset: offset,
                resumeOffset: position.offset)
            effects.append(.dataLost(loss))
        }
    }

    /// An offset that the program has made itself belongs to the records that the loop holds.
    func isOfReplacedTopic(_ offset: GroupOffset, in partition: TopicPartition) -> Bool {
        guard let reader = places[partition].map({ readers[$0] }) else { return false }
        if offset.topicID == .zero { return reader.replacedDuring == asks }
        return reader.topicID != .zero && offset.topicID != reader.topicID
    }
}
