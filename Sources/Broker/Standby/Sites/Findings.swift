internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What the keeper's tasks have found, for each other and for the status.
struct Findings: Sendable {
    /// A point that is older has a problem.
    static let patienceMilliseconds: Int64 = 10_000
    /// And before that, a note.
    private static let noticeMilliseconds: Int64 = 2000
    /// Sentences of one kind.
    private static let limit = 100

    var sourceKind = SourceKind.unknown
    /// nil until the source has listed them.
    var topics: SourceTopics?
    /// Of the last point. It also has those that the standby's user may not describe.
    var pointTopics: Set<TopicID> = []
    /// From before the next point; nil unless the source has shown them.
    var shareGroups: GroupValues?
    /// When the newest point was asked for that is stored in full.
    var currentTime: Timestamp?
    /// Why there is no newer one.
    var obstacle = ""
    var topicProblems: [String] = []
    var rightProblems: [String] = []
    var rightNotes: [String] = []
    /// Of the last survey.
    var logs: [TopicIDPartition: StandbyTaskResponse.Log] = [:]
    let started: Timestamp

    init(at now: Timestamp) { started = now }

    /// Adds them to what the metadata says.
    func describe(into status: inout ManageStandbyResponse, _ image: MetadataImage, now: Timestamp)
    {
        guard let standby = image.standby, standby.isStandby else { return }
        status.sourceKind = sourceKind.rawValue
        let time = currentTime?.rawValue ?? standby.point.timeMs
        status.lagMs = time < 0 ? -1 : max(now.rawValue - time, 0)
        var (problems, notes) = (topicProblems + rightProblems, rightNotes)
        let waited = now.rawValue - max(time, started.rawValue)
        if !obstacle.isEmpty {
            let isLasting = waited > Self.patienceMilliseconds
            if isLasting { problems.insert(obstacle, at: 0) }
            if !isLasting, standby.state != .following || waited > Self.noticeMilliseconds {
                notes.insert(obstacle, at: 0)
            }
        }
        notes += topics?.idlePatterns.map { "no topic of the source matches '\($0)'" } ?? []
        if let hidden = topics?.gone.intersection(pointTopics).count, hidden > 0 {
            problems.append(
                "the source has topics that the standby's user may not describe (\(hidden)), so they are not copied; "
                    + "allow that, or exclude them")
        }
        for (id, copy) in zip(standby.topics.keys, standby.topics.values)
        where copy.sourceID != .zero {
            guard let topic = image.topic(id) else { continue }
            let row = row(of: topic, copy, in: standby)
            status.topics.append(row)
            if image.isLeftBehind(topic) {
                problems.append(
                    "topic \(topic.name) is no longer chosen, so clients would find it out of date after a "
                        + "promotion; choose it again, or delete it here")
            } else if self.topics?.gone.contains(copy.sourceID) == true {
                notes.append(
                    "topic \(topic.name) is kept, although the source has deleted it or hides it; "
                        + "delete it here when you no longer need it")
            }
            for (partition, mark) in zip(topic.partitions, copy.marks) where mark.phase == .diverged
            {
                problems.append(
                    "partition \(topic.name)-\(partition.index) is kept and no longer copied, because the "
                        + "source has lost or replaced records from offset \(mark.cut) on; apus standby "
                        + "start --set-aside sets them aside and goes on")
            }
        }
        status.topics.sort { $0.name.exact < $1.name.exact }
        status.problems = Self.bounded(problems)
        status.notes = Self.bounded(notes)
    }

    private func row(of topic: TopicImage, _ copy: StandbyTopic, in standby: StandbyImage)
        -> ManageStandbyResponse.Topic
    {
        var row = ManageStandbyResponse.Topic()
        (row.name, row.partitionCount) = (topic.name, Int32(topic.partitions.count))
        let phases = copy.marks.map(\.phase)
        let isKept = phases.contains(.diverged) || topics?.gone.contains(copy.sourceID) == true
        let isJoining = phases.isEmpty || phases.contains(.joining) || phases.contains(.cutting)
        row.state =
            !standby.isCopying ? "stopped" : isKept ? "kept" : isJoining ? "joining" : "copying"
        if phases.isEmpty { row.lagRecords = -1 }
        for partition in topic.partitions.prefix(phases.count) {
            guard let log = logs[TopicIDPartition(topic.id, partition.index)],
                min(log.sourceEnd, log.endOffset) >= 0, !isKept
            else {
                row.lagRecords = -1
                break
            }
            row.lagRecords = min(
                row.lagRecords + min(max(log.sourceEnd - log.endOffset, 0), 1 << 60), 1 << 61)
        }
        return row
    }

    private static func bounded(_ sentences: [String]) -> [String] {
        sentences.prefix(limit).map { String($0.prefix(2000)) }
            + (sentences.count > limit ? ["and \(sentences.count - limit) more"] : [])
    }
}

/// The findings of one keeper, for its tasks and for any thread that asks for the status.
final class SharedFindings: Sendable {
    private let findings: Guarded<Findings>

    init(_ first: Findings) { findings = Guarded(first) }

    func withLock<Value: Sendable>(_ body: (inout Findings) -> Value) -> Value {
        findings.withLock { body(&$0) }
    }
}
