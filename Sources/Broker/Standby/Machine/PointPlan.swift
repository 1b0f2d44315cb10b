internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What the keeper stores after one survey of the copies. Performs no I/O.
///
/// Invariants:
/// - A point's marks and offsets are stored only when every partition has committed its part of it.
/// - A partition leaves `cutting` only when all its in-sync replicas have been cut, and together with the offsets beyond the cut.
struct PointPlan {
    enum Outcome: Equatable {
        case arrived
        /// With a sentence on the first partition that it waits for.
        case waiting(String)
        /// The source has changed since, so the point may never arrive.
        case outdated
    }

    /// Leader epochs that one request renews.
    private static let renewalLimit = 5000

    private(set) var outcome = Outcome.arrived
    private(set) var marks: [TopicIDPartition: StandbyMark] = [:]
    private(set) var renewals: [AlterStandbyRequest.Renewal] = []
    /// No group's offset may be above these.
    private(set) var limits: [TopicIDPartition: Offset] = [:]
    /// The topics that may lack a part of the point, so that a transaction may be torn.
    private(set) var incomplete: Set<ExactString> = []
    /// The copy of each of the point's partitions, and the mark that it gets if the point has arrived.
    private(set) var reached: [TopicIDPartition: (copy: TopicIDPartition, mark: StandbyMark)] = [:]

    private let image: MetadataImage
    private let logs: [TopicIDPartition: StandbyTaskResponse.Log]

    private struct Copy {
        let id: TopicIDPartition
        let source: TopicIDPartition
        let topic: TopicImage
        let mark: StandbyMark
        let epoch: LeaderEpoch
        /// nil unless its leader has described it in its present epoch.
        let log: StandbyTaskResponse.Log?

        var name: String { "\(topic.name)-\(id.index)" }
    }

    /// While the standby copies.
    ///
    /// - Parameter lacksDeletions: whether the source may have dropped tombstones of the partition that were never copied.
    init(
        following point: SourcePoint?, of source: SourceTopics, in image: MetadataImage,
        logs: [TopicIDPartition: StandbyTaskResponse.Log],
        lacksDeletions: (TopicIDPartition) -> Bool
    ) {
        (self.image, self.logs) = (image, logs)
        var awaited = Set(point?.logs.keys.map { $0 } ?? [])
        for copy in copies {
            let theirs = point?.logs[copy.source]
            awaited.remove(copy.source)
            let isOutdated =
                theirs.map { $0.endOffset > copy.mark.end.rawValue } == true
                && copy.mark.end > .zero
            react(to: copy, source, lacksDeletions: isOutdated && lacksDeletions(copy.id))
            if image.isLeftBehind(copy.topic) { incomplete.insert(copy.topic.name.exact) }
            guard let point, let theirs else { continue }
            if copy.mark.phase == .diverged || source.gone.contains(copy.source.topic) {
                incomplete.insert(copy.topic.name.exact)
            } else {
                compare(copy, with: theirs, later: point.laterEnds[copy.source])
            }
        }
        for id in awaited.sorted() {
            if let name = source.refused[id.topic] {
                incomplete.insert(name.exact)
            } else if source.gone.contains(id.topic) {
                incomplete.insert("the topic with the id \(id.topic)".exact)
            } else if source.epochs[id.topic] == nil {
                outcome = .outdated
            } else {
                wait("a new topic or partition has not been created yet")
            }
        }
        if point == nil { wait("the source has given no point") }
        guard outcome == .arrived else { return }
        for (copy, mark) in reached.values where image.standby?.mark(of: copy) != mark {
            marks[copy] = mark
        }
    }

    /// While it is promoted. It has arrived when every log is sealed.
    init(promoting image: MetadataImage, logs: [TopicIDPartition: StandbyTaskResponse.Log]) {
        (self.image, self.logs) = (image, logs)
        for copy in copies {
            guard let log = copy.log, log.endOffset >= 0 else {
                wait(for: copy)
                continue
            }
            let isShort =
                log.isSettled && copy.mark.phase == .following
                && log.endOffset < copy.mark.end.rawValue
            if isShort || copy.mark.start > copy.mark.end || copy.mark.phase == .diverged
                || image.isLeftBehind(copy.topic)
            {
                incomplete.insert(copy.topic.name.exact)
            }
            if copy.mark.phase == .cutting {
                endCut(of: copy)
            } else if log.firstCommit >= 0 {
                renew(copy, as: copy.mark.cutting(at: Offset(log.firstCommit)))
            } else if log.isSettled {
                limits[copy.id] = Offset(log.endOffset)
                continue
            }
            wait("partition \(copy.name) waits for its replicas")
        }
    }

    private var copies: [Copy] {
        guard let standby = image.standby else { return [] }
        return zip(standby.topics.keys, standby.topics.values).flatMap { id, known -> [Copy] in
            guard let topic = image.topic(id) else { return [] }
            return zip(topic.partitions, known.marks).map { partition, mark in
                let own = TopicIDPartition(id, partition.index)
                let log = logs[own].flatMap {
                    $0.leaderEpoch == partition.leaderEpoch.rawValue ? $0 : nil
                }
                return Copy(
                    id: own, source: TopicIDPartition(known.sourceID, partition.index),
                    topic: topic,
                    mark: mark, epoch: partition.leaderEpoch, log: log)
            }
        }
    }

    /// Does what the copy's leader cannot do by itself.
    private mutating func react(to copy: Copy, _ source: SourceTopics, lacksDeletions: Bool) {
        guard let log = copy.log, log.endOffset >= 0 else { return }
        var mark = copy.mark
        let end = max(Offset(log.endOffset), mark.end)
        let epochs = source.epochs[copy.source.topic] ?? []
        let sourceEpoch = epochs.dropFirst(Int(copy.id.index.rawValue)).first?.rawValue ?? -1
        switch mark.phase {
        case .joining where log.wantedCut >= 0:
            // What stays has been readable here all along.
            mark.stable = Offset(log.wantedCut)
            renew(copy, as: mark.cutting(at: mark.stable), above: sourceEpoch)
        // A log without records has nothing to keep. Its start may lie within a batch.
        case .following where log.wantedCut >= 0 && log.startOffset == log.endOffset:
            renew(copy, as: mark.cutting(at: Offset(log.wantedCut)), above: sourceEpoch)
        case .cutting: endCut(of: copy)
        case .following where log.wantedCut >= 0 || lacksDeletions:
            // No later point will make the rest readable.
            (mark.phase, mark.cut) = (.diverged, Offset(lacksDeletions ? 0 : log.wantedCut))
            (mark.stable, mark.end) = (end, end)
            marks[copy.id] = mark
        case .following where source.gone.contains(copy.source.topic):
            (mark.stable, mark.end) = (end, end)
            if mark != copy.mark { marks[copy.id] = mark }
        case .following where log.wantedStart >= 0:
            mark.start = Offset(log.wantedStart)
            renew(copy, as: mark, above: sourceEpoch)
        case .following where sourceEpoch > copy.epoch.rawValue - StandbyImage.epochGap / 2:
            renew(copy, as: mark, above: sourceEpoch)
        case .following, .joining, .diverged: break
        }
    }

    private mutating func renew(_ copy: Copy, as mark: StandbyMark, above sourceEpoch: Int32 = -1) {
        guard renewals.count < Self.renewalLimit else { return }
        marks[copy.id] = mark
        renewals.append(
            .with {
                ($0.topicId, $0.partition) = (copy.id.topic, copy.id.index.rawValue)
                $0.sourceEpoch = sourceEpoch
            })
    }

    private mutating func endCut(of copy: Copy) {
        guard copy.log?.isSettled == true else { return }
        var mark = copy.mark
        (mark.phase, mark.cut) = (.following, .none)
        marks[copy.id] = mark
        limits[copy.id] = copy.mark.cut
    }

    private mutating func compare(
        _ copy: Copy, with theirs: StandbyTaskResponse.Log, later: Offset?
    ) {
        guard let log = copy.log, copy.mark.phase == .following, marks[copy.id] == nil,
            log.sourceEpoch >= max(theirs.leaderEpoch, 0)
        else { return wait(for: copy) }
        // After an election the source may have other records at these offsets.
        if log.sourceEpoch > theirs.leaderEpoch || theirs.endOffset < copy.mark.end.rawValue {
            outcome = .outdated
            return
        }
        guard log.endOffset >= max(theirs.endOffset, later?.rawValue ?? 0) else {
            return wait(for: copy)
        }
        var mark = copy.mark
        mark.end = Offset(theirs.endOffset)
        mark.start = max(mark.start, min(Offset(theirs.startOffset), mark.end))
        mark.stable = max(mark.stable, min(Offset(theirs.stableOffset), mark.end))
        reached[copy.source] = (copy.id, mark)
    }

    private mutating func wait(for copy: Copy) {
        let problem = copy.log.map(\.problem) ?? "it has no leader that responds"
        wait("partition \(copy.name) " + (problem.isEmpty ? "is behind" : "waits: \(problem)"))
    }

    private mutating func wait(_ reason: String) {
        if outcome == .arrived { outcome = .waiting(reason) }
    }
}

extension MetadataImage {
    /// Whether a copy is no longer chosen. The source's topic goes on, and a planned switch would not stop it.
    func isLeftBehind(_ copy: TopicImage) -> Bool { standby?.choice.contains(copy.name) == false }
}
