package import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings

/// What a partition's leader says of its log.
package struct DescribedLog: Sendable {
    package let end: Offset
    /// Where the oldest open transaction begins; `end` without one.
    package let stable: Offset
    /// Of the batch that was asked for; nil if the disk does not have it.
    package var fingerprint: Int64?

    package init(end: Offset, stable: Offset) { (self.end, self.stable) = (end, stable) }
}

/// Decides which of the groups' offsets a catalog may have. Performs no I/O.
///
/// A job commits an offset after it has produced its output, and nobody knows where that went. So a survey of
/// the offsets is *covered* only when every partition that is being archived has all that it had at that time
/// in its archive, with the markers of the transactions that were open. For each partition it goes through:
///
///     unread → open (the log's end is known) → closed (the transactions below it have ended) → archived
///
/// Invariant: no offset in `groups` is above the one in the newest covered survey. One that is not in that
/// survey is 0. So a restore may repeat a job's work, and never skips any.
package struct OffsetCoverage: Sendable {
    private enum Need {
        case unread
        case open(Offset)
        case closed(Offset)
    }

    private struct Survey {
        let groups: [Catalog.Group]
        var needs: [TopicIDPartition: Need]
    }

    /// While this many surveys wait, further ones are not kept.
    private static let waitingLimit = 8

    private var covered: [Catalog.Group]
    /// The oldest is first.
    private var waiting: [Survey] = []
    private var latest: [Catalog.Group] = []
    /// The topics that the surveys have not waited for.
    private var unarchived: Set<TopicID>

    /// - Parameter last: the cluster's newest catalog.
    package init(after last: Catalog?) {
        covered = last?.coversGroups == true ? last?.groups ?? [] : []
        unarchived = (try? last?.image())?.unarchivedTopics ?? []
    }

    /// A topic that begins to be archived has a backlog, which may be the output of any surveyed offset.
    private mutating func noteBacklogs(in image: MetadataImage) {
        let joined = image.topicsByName.filter {
            unarchived.contains($0.id) && image.isBeingArchived($0)
        }
        unarchived = image.unarchivedTopics
        if joined.isEmpty { return }
        if !covered.isEmpty { waiting.insert(Survey(groups: covered, needs: [:]), at: 0) }
        covered = []
        for place in waiting.indices {
            for key in joined.flatMap(\.partitionKeys) { waiting[place].needs[key] = .unread }
        }
    }

    /// Takes the offsets that the groups have now. The logs must be described after they were read.
    package mutating func add(_ groups: [Catalog.Group], in image: MetadataImage) {
        noteBacklogs(in: image)
        latest = groups.sorted { $0.id.exact < $1.id.exact }
        if latest.isEmpty { (covered, waiting) = ([], []) }
        guard latest != waiting.last?.groups ?? covered, waiting.count < Self.waitingLimit else {
            return
        }
        var survey = Survey(groups: latest, needs: [:])
        for topic in image.topicsByName where image.isBeingArchived(topic) {
            for key in topic.partitionKeys { survey.needs[key] = .unread }
        }
        waiting.append(survey)
    }

    /// The partitions that surveys wait for.
    package var openPartitions: [TopicIDPartition] { Set(waiting.flatMap(\.needs.keys)).sorted() }

    /// - Parameters:
    ///   - logs: of those open partitions whose leaders have responded.
    ///   - image: the one that the catalog is made of.
    package mutating func advance(_ logs: [TopicIDPartition: DescribedLog], in image: MetadataImage)
    {
        noteBacklogs(in: image)
        let archived = image.topicsByName.filter(image.isBeingArchived)
        let archives = Dictionary(archived.map { ($0.id, $0.archive) }) { first, _ in first }
        for key in openPartitions {
            let end = archives[key.topic].map { $0?.head(of: key.index)?.nextOffset ?? .zero }
            for place in waiting.indices {
                guard let need = waiting[place].needs[key] else { continue }
                // Nobody waits for a topic that is deleted, or no longer archived.
                waiting[place].needs[key] = end.flatMap { Self.next(need, logs[key], archived: $0) }
            }
        }
        guard let newest = waiting.lastIndex(where: \.needs.isEmpty) else { return }
        covered = waiting[newest].groups
        waiting.removeFirst(newest + 1)
    }

    /// nil once the archive has what the survey needs.
    private static func next(_ need: Need, _ log: DescribedLog?, archived: Offset) -> Need? {
        var next = need
        if let log {
            switch need {
            case .unread: next = log.stable >= log.end ? .closed(log.end) : .open(log.end)
            case .open(let end): if log.stable >= min(end, log.end) { next = .closed(log.end) }
            // An election may have truncated the log.
            case .closed(let end): next = .closed(min(end, log.end))
            }
        }
        if case .closed(let end) = next, end <= archived { return nil }
        return next
    }

    /// The offsets for a catalog. A group that has been set back stays so.
    package var groups: [Catalog.Group] {
        let groups = waiting.reduce(latest.rewound(to: covered)) { $0.rewound(to: $1.groups) }
        precondition(
            groups.rewound(to: covered) == groups, "a group is ahead of its archived output")
        return groups
    }
}

extension [Catalog.Group] {
    /// No offset is above the earlier one. One that had none is 0, because without an offset a consumer may
    /// skip to the end.
    func rewound(to earlier: [Catalog.Group]) -> [Catalog.Group] {
        let known = Dictionary(earlier.map { ($0.id.exact, $0.offsets) }) { first, _ in first }
        return map { group in
            let pairs = (known[group.id.exact] ?? []).map {
                (TopicIDPartition($0.topic, $0.partition), $0)
            }
            let before = Dictionary(pairs) { first, _ in first }
            let offsets = group.offsets.map { now in
                let then =
                    before[TopicIDPartition(now.topic, now.partition)]
                    ?? Catalog.GroupOffset(.zero, in: now.partition, of: now.topic, metadata: "")
                return then.offset < now.offset ? then : now
            }
            return Catalog.Group(group.id, offsets)
        }
    }
}

extension TopicImage {
    var partitionKeys: [TopicIDPartition] { partitions.map { TopicIDPartition(id, $0.index) } }
}

extension MetadataImage {
    fileprivate var unarchivedTopics: Set<TopicID> {
        Set(topicsByName.filter { !isBeingArchived($0) }.map(\.id))
    }

    /// Whether the topic's new records go to the bucket.
    func isBeingArchived(_ topic: TopicImage) -> Bool {
        let isPaused = configuration(of: ConfigResource(.topic, topic.name))[
            "remote.log.copy.disable"]
        return topic.archive != nil && isPaused.flatMap(ConfigurationText.boolean) != true
    }
}
