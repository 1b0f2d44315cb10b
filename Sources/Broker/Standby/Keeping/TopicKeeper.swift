internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Gives this cluster the source's topics, partitions and their settings.
struct TopicKeeper {
    private static let pauseMilliseconds: Int64 = 500
    private static let settingsMilliseconds: Int64 = 5000
    /// A broker that is starting may leave a topic out.
    private static let absenceMilliseconds: Int64 = 10_000
    /// Partitions in one request.
    private static let partitionLimit: Int32 = 5000

    let source: Source
    let findings: SharedFindings
    private var settingsDue = MonotonicTime(nanoseconds: .min)
    private var absentSince: [TopicID: MonotonicTime] = [:]
    /// Since when each round has had a problem and has left the topic without a whole copy.
    private var refusedSince: [TopicID: MonotonicTime] = [:]

    private var site: Site { source.site }

    init(_ source: Source, _ findings: SharedFindings) {
        self.source = source
        self.findings = findings
    }

    /// Ends when its task is cancelled. A source that is away shows in the age of the point.
    mutating func run() async {
        while !Task.isCancelled {
            let count = (try? await follow()) ?? 0
            try? await site.sleep(milliseconds: Self.pauseMilliseconds + Int64(count / 10))
        }
    }

    /// Returns the number of the source's partitions.
    @discardableResult mutating func follow() async throws -> Int {
        let topics = try await source.topics()
        let image = site.image
        let isDue = site.now >= settingsDue
        let wanted = topics.filter { theirs in
            isDue || image.topicIDs[theirs.name].flatMap { image.standby?.topics[$0] } == nil
        }
        var (settings, problems): ([ExactString: [Setting]], [String]) = ([:], [])
        if !wanted.isEmpty {
            for (name, outcome) in try await source.admin().settings(of: wanted.map(\.name))
                .sorted(by: { $0.key < $1.key })
            {
                switch outcome {
                case .success(let found): settings[name] = found
                case .failure(let error) where error.isMissing: break
                case .failure(let error): problems.append("the source hides settings: \(error)")
                }
            }
        }
        let names = TopicPlan.namesakes(of: topics, in: image)
        let choice = StandbyChoice(included: names, excluded: [])
        let logs = names.isEmpty ? [:] : try await site.ask(.readEnds, about: choice).logsByID
        let plan = TopicPlan(
            topics, settings: settings, in: image, site.view.now.settings.layers, logs: logs)
        let listed = describe(topics, displaced: plan.displaced, image)
        findings.withLock { $0.topics = listed }
        var rest = plan.changes[...]
        while !rest.isEmpty {
            var count: Int32 = 0
            let part = rest.prefix { topic in
                defer { count += min(topic.partitionCount, Self.partitionLimit) }
                return count == 0
                    || count + min(topic.partitionCount, Self.partitionLimit) <= Self.partitionLimit
            }
            rest = rest.dropFirst(part.count)
            problems += try await site.change(.followTopics, in: image) { $0.topics = Array(part) }
        }
        // A problem with settings is looked at again in each round, so that it stays in the status.
        if isDue, problems.isEmpty {
            settingsDue = site.now.adding(milliseconds: Self.settingsMilliseconds)
        }
        if !problems.isEmpty { settingsDue = site.now }
        let refused = problems.isEmpty ? [] : topics.filter { Self.lacksCopy($0, in: image) }
        refusedSince = Dictionary(refused.map { ($0.id, refusedSince[$0.id] ?? site.now) }) {
            first, _ in first
        }
        findings.withLock { [all = plan.problems + problems] in $0.topicProblems = all }
        return topics.reduce(0) { $0 + $1.partitions.count }
    }

    private static func lacksCopy(_ theirs: ClusterMetadata.Topic, in image: MetadataImage) -> Bool
    {
        let copy = image.topicIDs[theirs.name].flatMap { image.standby?.topics[$0] }
        return copy?.marks.count ?? 0 < theirs.partitions.count
    }

    private mutating func describe(
        _ topics: [ClusterMetadata.Topic], displaced: Set<TopicID>, _ image: MetadataImage
    ) -> SourceTopics {
        var listed = SourceTopics()
        let (now, before) = (site.now, exchange(&absentSince, with: [:]))
        for topic in topics {
            listed.epochs[topic.id] = topic.partitions.map(\.leaderEpoch)
            let waited = now.milliseconds(since: refusedSince[topic.id] ?? now)
            if displaced.contains(topic.id)
                || waited >= Self.absenceMilliseconds && Self.lacksCopy(topic, in: image)
            {
                listed.refused[topic.id] = topic.name
            }
        }
        let expected = findings.withLock { $0.pointTopics }.union(
            image.standby?.topics.values.map(\.sourceID) ?? [])
        for id in expected where listed.epochs[id] == nil {
            let since = before[id] ?? now
            absentSince[id] = since
            if now.milliseconds(since: since) >= Self.absenceMilliseconds { listed.gone.insert(id) }
        }
        for (id, copy) in zip(
            image.standby?.topics.keys.map { $0 } ?? [],
            image.standby?.topics.values.map { $0 } ?? [])
        {
            if image.topic(id).map({ source.choice.contains($0.name) }) == false {
                listed.gone.insert(copy.sourceID)
            }
        }
        listed.idlePatterns = source.link.included.filter { pattern in
            !topics.contains { Glob.matches(pattern, $0.name) }
        }
        return listed
    }
}
