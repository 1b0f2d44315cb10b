package import ApusPrimitives
package import ApusWireProtocol

/// The topics that a standby copies, by glob patterns.
package struct StandbyChoice: Equatable, Sendable {
    /// Records name their schemas by id, so this topic is copied with any others.
    private static let schemas = "_schemas"

    package let included: [String]
    package let excluded: [String]

    package init(included: [String], excluded: [String]) {
        self.included = included
        self.excluded = excluded
    }

    /// The topic of a gateway's catalog, for that of its reports. Those are about one site's gateways, so they are not copied.
    fileprivate static func catalog(ofReports name: String) -> String? {
        name.hasPrefix("_apus-") && name.hasSuffix("-status") ? name.dropLast(6) + "catalog" : nil
    }

    package func contains(_ name: String) -> Bool {
        if Self.catalog(ofReports: name) != nil { return false }
        if TopicName.isInternal(name) || excluded.contains(where: { Glob.matches($0, name) }) {
            return false
        }
        return included.isEmpty || name == Self.schemas
            || included.contains { Glob.matches($0, name) }
    }
}

/// How a partition of a standby stands to the source's. The offsets are the source's at the last point.
package struct StandbyMark: Equatable, Sendable {
    package enum Phase: Int8, Sendable {
        case following
        /// The log is from before the standby, and has yet to be compared with the source's.
        case joining
        /// Each leader truncates its log to `cut` before it serves.
        case cutting
        /// The source lacks this log's records from `cut` on. Nothing is copied.
        case diverged
    }

    package var phase = Phase.following
    /// A leader whose log ends below it continues here.
    package var start = Offset.zero
    /// Readers of committed records stop here.
    package var stable = Offset.zero
    /// A commit marker from here on may lack its records in other partitions.
    package var end = Offset.zero
    package var cut = Offset.none

    package init(_ phase: Phase = .following) { self.phase = phase }

    /// For a log that is cut at the offset.
    package func cutting(at offset: Offset) -> StandbyMark {
        var next = StandbyMark(.cutting)
        (next.start, next.stable) = (min(start, offset), min(stable, offset))
        (next.end, next.cut) = (offset, offset)
        return next
    }
}

/// Why a partition takes no writes.
package enum StandbyRole: Equatable, Sendable {
    /// Its log stays as it is, but for the markers of its own transactions.
    case frozen
    case copy(StandbyMark, isStopped: Bool)
}

package struct StandbyTopic: Equatable, Sendable {
    /// Zero for a topic that is frozen to make way for a copy.
    package var sourceID: TopicID
    /// By the partition's index. Further partitions are frozen.
    package fileprivate(set) var marks: [StandbyMark] = []
}

/// What the metadata has of another site. docs/internals/standby.md has the states and their guarantees.
package struct StandbyImage: Equatable, Sendable {
    /// A copy's leader epoch is this far above the source's, and gets a new one at half of it.
    package static let epochGap: Int32 = 1 << 16

    package fileprivate(set) var state: StandbyState
    /// It has the source's secret.
    package fileprivate(set) var link: StandbyRecord
    package fileprivate(set) var point = StandbyPointRecord()
    package fileprivate(set) var topics = SharedMap<TopicID, StandbyTopic>()
    /// The ids of deleted copies. A broker that was away may have their logs, so the next copy gets another id.
    package fileprivate(set) var deletedTopics = SharedMap<TopicID, Bool>()
    /// The keys of the rights that are the source's.
    package fileprivate(set) var rights = SharedMap<ExactString, Bool>()

    package var choice: StandbyChoice {
        StandbyChoice(included: link.included, excluded: link.excluded)
    }
    package var isCopying: Bool { state == .following || state == .switching }
    /// Whether its topics are another cluster's.
    package var isStandby: Bool { isCopying || state == .promoting }

    package func mark(of id: TopicIDPartition) -> StandbyMark? {
        guard let marks = topics[id.topic]?.marks, marks.indices.contains(Int(id.index.rawValue))
        else { return nil }
        return marks[Int(id.index.rawValue)]
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.link.encoded(version: 0) == right.link.encoded(version: 0)
            && left.point.encoded(version: 0) == right.point.encoded(version: 0)
            && left.topics == right.topics && left.deletedTopics == right.deletedTopics
            && left.rights == right.rights
    }

    var records: [MetadataRecord] {
        var records: [MetadataRecord] = [.standby(link), .standbyPoint(point)]
        for (id, topic) in zip(topics.keys, topics.values) {
            let marks = topic.marks.enumerated().map { (PartitionIndex(Int32($0)), $1) }
            records.append(.standbyTopic(.init(id, source: topic.sourceID, marks: marks)))
        }
        records += deletedTopics.keys.map { id in
            .standbyTopic(.with { ($0.topicId, $0.isDeleted) = (id, true) })
        }
        return records + rights.keys.map { key in .standbyRight(.with { $0.key = key.text }) }
    }
}

extension StandbyTopicRecord {
    package init(_ id: TopicID, source: TopicID, marks: [(PartitionIndex, StandbyMark)]) {
        self.init()
        (topicId, sourceTopicId) = (id, source)
        self.marks = marks.messages { message, entry in
            let (index, mark) = entry
            (message.partition, message.phase) = (index.rawValue, mark.phase.rawValue)
            (message.startOffset, message.stableOffset) = (
                mark.start.rawValue, mark.stable.rawValue
            )
            (message.endOffset, message.cutOffset) = (mark.end.rawValue, mark.cut.rawValue)
        }
    }
}

extension MetadataImage {
    /// nil for a partition that takes writes.
    package func standbyRole(of topic: TopicImage, _ index: PartitionIndex) -> StandbyRole? {
        guard let standby, refusesWrites(to: topic.name) else { return nil }
        guard let mark = standby.mark(of: TopicIDPartition(topic.id, index)) else { return .frozen }
        return .copy(mark, isStopped: !standby.isCopying)
    }

    /// Whether the topic is a copy, or has been handed over. A gateway that cannot report runs nothing of its catalog.
    package func refusesWrites(to topic: String) -> Bool {
        guard let standby else { return false }
        let name = StandbyChoice.catalog(ofReports: topic) ?? topic
        if standby.state == .handedOver { return standby.choice.contains(name) }
        return topicIDs[name].flatMap { standby.topics[$0] } != nil
    }

    /// Ids below it may be in the logs of another site.
    package var lowestProducerID: Int64 {
        max(standby?.link.firstProducerId ?? 0, archiveFolder?.restoredProducerIds ?? 0)
    }
}

// MARK: Replay

extension MetadataImage {
    private static var noStandby: InvalidRecord {
        InvalidRecord(.invalidField("a record of a standby in a cluster that has none"))
    }

    mutating func apply(_ record: StandbyRecord) throws(InvalidRecord) {
        guard let state = StandbyState(rawValue: record.state) else {
            throw InvalidRecord(.invalidField("state \(record.state) of a standby"))
        }
        var next = standby ?? StandbyImage(state: state, link: record)
        if next.link.peerClusterId != record.peerClusterId { next.rights = SharedMap() }
        (next.state, next.link) = (state, record)
        if !next.isStandby { (next.topics, next.deletedTopics) = (SharedMap(), SharedMap()) }
        standby = next
    }

    mutating func apply(_ record: StandbyTopicRecord) throws(InvalidRecord) {
        guard standby != nil else { throw Self.noStandby }
        if record.isDeleted {
            standby?.deletedTopics[record.topicId] = true
            return
        }
        guard let count = topics[record.topicId]?.partitions.count else {
            throw InvalidRecord(.unknownTopic(record.topicId))
        }
        var topic = standby?.topics[record.topicId] ?? StandbyTopic(sourceID: .zero)
        topic.sourceID = record.sourceTopicId
        for entry in record.marks {
            let index = Int(entry.partition)
            guard let phase = StandbyMark.Phase(rawValue: entry.phase),
                index < count, (0...topic.marks.count).contains(index),
                min(entry.startOffset, entry.stableOffset, entry.endOffset) >= 0,
                entry.cutOffset >= (phase == .cutting || phase == .diverged ? 0 : -1)
            else { throw InvalidRecord(.invalidField("the mark of partition \(index)")) }
            var mark = StandbyMark(phase)
            (mark.start, mark.stable) = (Offset(entry.startOffset), Offset(entry.stableOffset))
            (mark.end, mark.cut) = (Offset(entry.endOffset), Offset(entry.cutOffset))
            if index < topic.marks.count {
                topic.marks[index] = mark
            } else {
                topic.marks += [mark]
            }
        }
        standby?.topics[record.topicId] = record.isReleased ? nil : topic
    }

    mutating func apply(_ record: StandbyPointRecord) throws(InvalidRecord) {
        guard standby != nil else { throw Self.noStandby }
        standby?.point = record
    }

    mutating func apply(_ record: StandbyRightRecord) throws(InvalidRecord) {
        guard standby != nil else { throw Self.noStandby }
        standby?.rights[record.key.exact] = record.isRemoved ? nil : true
    }

    mutating func dropCopy(_ id: TopicID) {
        guard let topic = standby?.topics[id] else { return }
        standby?.topics[id] = nil
        if topic.sourceID == id { standby?.deletedTopics[id] = true }
    }
}
