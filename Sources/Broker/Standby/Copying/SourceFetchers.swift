internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Gives each standby partition that this broker leads to the fetcher of its leader in the source.
///
/// A fetcher drops a partition after any error, and it is given out again with fresh metadata.
struct SourceFetchers {
    /// Between two looks for partitions without a fetcher; and after a look that has found some.
    private static let pauses: (idle: Int64, busy: Int64) = (200, 400)

    let source: Source

    private var site: Site { source.site }

    /// Ends when its task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            var fetchers: [BrokerID: SourceFetcher] = [:]
            while !Task.isCancelled {
                var due = dueCopies()
                for fetcher in fetchers.sorted(by: { $0.key < $1.key }).map(\.value) {
                    due = await fetcher.keep(due)
                }
                for (broker, copies) in await route(due).sorted(by: { $0.key < $1.key }) {
                    let fetcher = fetchers[broker] ?? SourceFetcher(of: broker, in: source)
                    fetchers[broker] = fetcher
                    if await fetcher.add(copies) { group.addTask { await fetcher.run() } }
                }
                try? await site.sleep(
                    milliseconds: due.isEmpty ? Self.pauses.idle : Self.pauses.busy)
            }
        }
    }

    private func dueCopies() -> [TopicPartition: SourceFetcher.Copy] {
        let cluster = site.view.now
        guard let standby = cluster.image.standby else { return [:] }
        var due: [TopicPartition: SourceFetcher.Copy] = [:]
        for (id, known) in zip(standby.topics.keys, standby.topics.values) {
            guard let name = cluster.image.topic(id)?.name, source.choice.contains(name) else {
                continue
            }
            for case let partition? in cluster.ledPartitions(of: name) {
                guard let (generation, isJoining) = partition.dueCopy else { continue }
                due[partition.id] = SourceFetcher.Copy(
                    partition: partition, generation: generation, isJoining: isJoining,
                    sourceID: known.sourceID)
            }
        }
        return due
    }

    private func route(_ due: [TopicPartition: SourceFetcher.Copy]) async -> [BrokerID:
        [SourceFetcher.Copy]]
    {
        if due.isEmpty { return [:] }
        var routes: [BrokerID: [SourceFetcher.Copy]] = [:]
        do {
            let names = due.keys.map(\.topic).exactSet.sortedTexts
            let listed = try await source.cluster().describe(topics: names).topics
            let topics = Dictionary(listed.map { ($0.id, $0) }) { first, _ in first }
            for (id, var copy) in due.sorted(by: { $0.key < $1.key }) {
                let theirs = topics[copy.sourceID]?.partitions.dropFirst(Int(id.partition.rawValue))
                    .first
                guard let theirs, let leader = theirs.leader else {
                    copy.report { $0.problem = "the source has no leader for it" }
                    continue
                }
                copy.sourceEpoch = theirs.leaderEpoch
                routes[leader, default: []].append(copy)
            }
        } catch {
            for copy in due.values { copy.report { $0.problem = sentence(error) } }
        }
        return routes
    }
}
