internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus topic list`.
struct TopicList: ClusterCommand {
    static let help = """
        usage: apus topic list [OPTION]...

        Lists topics. RECORDS counts offsets, SIZE is the bytes of one replica with its
        archive, PER-MINUTE counts from the first record with a timestamp in the last
        minute, and LAG is that of the slowest group. A dash means not known.

          --internal              includes internal topics
          --names                 names only, one per line; sends far fewer requests
          --sort COLUMN           by a column's name; the largest number first
          --human                 rounds: 1.2M, 3.4 GiB
          --watch                 refreshes every two seconds

          $ apus topic list --sort size --human

        """

    static let options = [Option("--internal"), Option("--names")] + Listing<Row>.options

    private struct Row {
        let topic: ClusterMetadata.Topic
        let records: Int64?
        let size: Int64?
        let localSize: Int64?
        let lastMinute: Int64?
        let worstLag: Int64?
    }

    private let showsInternal: Bool
    private let showsNamesOnly: Bool
    private let listing: Listing<Row>

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        try options.refuse("--names", with: "--json", "--sort")
        showsInternal = options.has("--internal")
        showsNamesOnly = options.has("--names")
        listing = try Listing(
            options,
            [
                .init("TOPIC", "topic") { .text($0.topic.name) },
                .init(nil, "id") { .text($0.topic.id == .zero ? nil : $0.topic.id.description) },
                .init("PARTITIONS", "partitions") { .number(Int64($0.topic.partitions.count)) },
                .init("REPLICAS", "replicationFactor") {
                    .number(Int64($0.topic.replicationFactor))
                },
                .init(nil, "internal") { .flag($0.topic.isInternal) },
                .init("RECORDS", "records") { .count($0.records) },
                .init("SIZE", "bytes") { .bytes($0.size) },
                .init(nil, "localBytes") { .bytes($0.localSize) },
                .init("PER-MINUTE", "recordsLastMinute") { .count($0.lastMinute) },
                .init("LAG", "worstLag") { .count($0.worstLag) },
            ])
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let topics = try await session.cluster.describe(topics: nil, by: session.deadline).topics
            .filter { showsInternal || !$0.isInternal }
        if showsNamesOnly {
            for topic in topics { session.output.write(topic.name.printable + "\n") }
        } else {
            listing.write(try await rows(topics, session), session)
        }
        return .success
    }

    private func rows(_ topics: [ClusterMetadata.Topic], _ session: ClusterSession) async throws
        -> [Row]
    {
        let minuteAgo = Timestamp(session.cluster.clock.wall().rawValue - 60_000)
        let starts = try await session.knownOffsets(of: topics, at: .earliest)
        let recent = try await session.knownOffsets(of: topics, at: .time(minuteAgo))
        let ends = try await session.knownOffsets(of: topics, at: .latest)
        let gaps = try await session.admin.gaps(below: ends)
        var sizes: [TopicPartition: Int64] = [:]
        var withArchives = sizes
        for directory in try await session.admin.logDirectories().elements {
            sizes.merge(directory.sizes, uniquingKeysWith: max)
            withArchives.merge(directory.sizesWithArchives, uniquingKeysWith: max)
        }
        var worstLags: [String: Int64] = [:]
        let groups = try await session.admin.listGroups().groups.map(\.id)
        let described = try await session.admin.describe(groups: groups)
        for group in groups {
            let lags = await session.lags(
                of: group, try? described[group]?.get(), starts: starts, ends: ends, gaps: gaps)
            worstLags.merge(lags.compactMapValues { $0 }, uniquingKeysWith: max)
        }
        return topics.map { topic in
            func records(since places: [TopicPartition: Offset?]) -> Int64? {
                topic.partitionIDs.total { partition in
                    guard let place = places[partition], let end = ends[partition] else {
                        return nil
                    }
                    return Offset.count(from: place ?? end, to: end, without: gaps[partition])
                }
            }
            return Row(
                topic: topic, records: records(since: starts),
                size: topic.partitionIDs.total { withArchives[$0] ?? sizes[$0] },
                localSize: topic.partitionIDs.total { sizes[$0] },
                lastMinute: records(since: recent), worstLag: worstLags[topic.name])
        }
    }
}

extension ClusterMetadata.Topic {
    /// How many replicas its partitions have; the least, where they differ.
    var replicationFactor: Int { partitions.map(\.replicas.count).min() ?? 0 }
}
