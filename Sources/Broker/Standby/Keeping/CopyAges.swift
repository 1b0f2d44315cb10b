internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// How long each copy has been behind its source. A compacted one may lack tombstones after that, and so keep deleted keys for good.
struct CopyAges {
    /// Shorter retentions of tombstones count only for a copy that was paused: even a standby that keeps up could not tell.
    private static let leastMilliseconds: Int64 = 3_600_000

    private let site: Site
    /// When each copy last had all that its source had.
    private var currentTimes: [TopicIDPartition: Timestamp] = [:]
    /// Since when the points have gone on without a topic.
    private var pauses: [ExactString: Int64] = [:]

    init(on site: Site) { self.site = site }

    private var now: Int64 { site.world.clock.wall().rawValue }

    private func settings(of topic: TopicImage) -> TopicConfiguration {
        let cluster = site.view.now
        return TopicConfiguration(
            overrides: cluster.image.settingsInForce(of: topic), broker: cluster.settings)
    }

    func lacksDeletions(_ id: TopicIDPartition) -> Bool {
        let image = site.image
        guard let time = image.standby?.point.timeMs, time >= 0, let topic = image.topic(id.topic)
        else { return false }
        let paused = pauses[topic.name.exact]
        let age = now - (paused ?? max(time, currentTimes[id]?.rawValue ?? 0))
        guard paused != nil || age >= Self.leastMilliseconds else { return false }
        let settings = settings(of: topic)
        return settings.compacts && age > settings.deleteRetentionMilliseconds
    }

    mutating func noteCurrent(_ logs: [TopicIDPartition: StandbyTaskResponse.Log]) {
        let now = Timestamp(now)
        currentTimes = currentTimes.filter { site.image.topic($0.key.topic) != nil }
        for (id, log) in logs
        where log.problem.isEmpty && (0...max(log.endOffset, 0)).contains(log.sourceEnd)
            && !lacksDeletions(id)
        {
            currentTimes[id] = now
        }
    }

    mutating func readPauses(in image: MetadataImage) {
        pauses = [:]
        for case .paused(let topic, let since, image.standbyTerm) in image.standbyNotes {
            pauses[topic] = min(since, pauses[topic] ?? since)
        }
    }

    /// The notes for the copies that a point which has arrived leaves out, and for those that it has again.
    func pauseRecords(at point: SourcePoint, in image: MetadataImage) -> [MetadataRecord] {
        guard let standby = image.standby else { return [] }
        let present = Set(point.logs.keys.map(\.topic))
        let absent = Set(
            zip(standby.topics.keys, standby.topics.values).compactMap { id, copy in
                copy.marks.isEmpty || present.contains(copy.sourceID)
                    ? nil : image.topic(id)?.name.exact
            })
        let since = standby.point.timeMs < 0 ? now : standby.point.timeMs
        let ended = image.standbyNotes.filter {
            guard case .paused(let topic, _, let term) = $0 else { return false }
            return term != image.standbyTerm || !absent.contains(topic)
        }
        return StandbyNote.records(
            adding: absent.subtracting(pauses.keys).map {
                .paused($0, since: since, term: image.standbyTerm)
            }, removing: ended)
    }

    /// While a point was on its way for long, the source may have compacted its records away for later ones.
    func compactedTopics(of point: SourcePoint, in image: MetadataImage) -> [ExactString] {
        guard now - point.time.rawValue > Findings.patienceMilliseconds else { return [] }
        let copies = image.standby?.topics.keys.compactMap { image.topic($0) } ?? []
        return copies.filter { settings(of: $0).compacts }.map(\.name.exact)
    }
}
