import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusSettings
import ApusWireProtocol
import Testing

@testable import ApusClusterArchive

@Suite("What a catalog has, and what a restore makes of it")
struct CatalogTests {
    private static let (topic, archive) = (UUID128(high: 1, low: 1), UUID128(high: 2, low: 2))
    private static let key = TopicIDPartition(topic, PartitionIndex(0))

    /// The records of topic "t", whose archive has the offsets from 5 to `end`.
    private static func records(end: Int64, _ settings: [String: String] = [:]) -> [MetadataRecord]
    {
        let head = ArchiveHead(
            archive: archive, version: 1, manifest: archive, start: Offset(5), end: Offset(end),
            oldest: Timestamp(1000))
        let configs = settings.map { name, value in
            MetadataRecord.config(
                .with {
                    ($0.resourceType, $0.resourceName) = (ConfigResourceType.topic.rawValue, "t")
                    ($0.name, $0.value) = (name, value)
                })
        }
        return [
            .topic(.with { ($0.name, $0.topicId) = ("t", topic) }),
            .partition(.with { ($0.topicId, $0.partitionId, $0.replicas) = (topic, 0, [1]) }),
            .topicArchive(.init(archive, of: topic)),
            .archiveHead(.init(head, of: topic, key.index)),
        ] + configs
    }

    private static func image(_ records: [MetadataRecord]) throws -> MetadataImage {
        try MetadataImage(clusterID: "c").applying(records, at: .zero, epoch: .none)
    }

    private static func groups(at offset: Int64) -> [Catalog.Group] {
        [Catalog.Group("job", [.init(Offset(offset), in: key.index, of: topic, metadata: "")])]
    }

    /// - Parameter retention: nil for a catalog as the release before wrote it.
    private static func plan(retention: Int64?, _ settings: [String: String] = [:]) throws
        -> RestorePlan
    {
        let records = records(end: 100, settings)
        var catalog = Catalog(of: try image(records), groups: groups(at: 50)) { _ in
            Catalog.Retention(milliseconds: retention, bytes: -1)
        }
        if retention == nil { catalog.topics = [records.map { $0.encoded() }] }
        return try RestorePlan(Catalog(catalog.encoded))
    }

    @Test("the archive of a topic that comes back is no longer dropped")
    func revival() throws {
        let deletion = Self.records(end: 9) + [.removeTopic(.with { $0.topicId = Self.topic })]
        #expect(try Self.image(deletion).droppedArchives[Self.archive] != nil)
        #expect(try Self.image(deletion + Self.records(end: 9)).droppedArchives.isEmpty)
    }

    @Test("a restore never shortens a topic's retention, and knows when it cannot tell")
    func retention() throws {
        let week: Int64 = 7 * 86_400_000
        let cases: [(had: Int64?, own: String?, keepsExpired: Bool, gets: String?, says: String?)] =
            [
                (-1, nil, false, "-1", "earlier retention"),
                (2 * week, nil, false, "\(2 * week)", "earlier"),
                (week, nil, false, nil, nil), (60_000, nil, false, nil, nil),
                (nil, nil, false, "-1", "does not say"), (nil, "60000", false, "60000", nil),
                (10, "10", false, "10", "from the restore"),
                (10, "10", true, "-1", "get retention.ms=-1"),
            ]
        let layers = try ConfigurationLoader.load([], hostName: "localhost").configuration.layers
        for one in cases {
            let plan = try Self.plan(
                retention: one.had, one.own.map { ["retention.ms": $0] } ?? [:])
            let safeguards = plan.safeguards(
                under: layers, now: Timestamp(2000), keepsExpired: one.keepsExpired)
            let image = try plan.amended(safeguards, heads: [:], rewindingTo: nil).image
            #expect(
                image.configuration(of: ConfigResource(.topic, "t"))["retention.ms"] == one.gets,
                "\(one)")
            let start = image.configuration(of: ConfigResource(.topic, "t"))[
                "retention.start.timestamp"]
            #expect(start == (one.gets == "10" ? "2000" : nil), "\(one)")
            let said = safeguards.sentences.joined()
            #expect(one.says.map { said.contains($0) } ?? said.isEmpty, "\(one): \(said)")
        }
    }

    @Test("groups go back to an earlier catalog or to the start, and never forward")
    func rewinding() throws {
        let (old, new) = (try Self.plan(retention: nil), try Self.plan(retention: -1))
        #expect(!old.coversGroups(below: [:]) && new.coversGroups(below: [Self.key: Offset(100)]))
        #expect(!new.coversGroups(below: [Self.key: Offset(99)]))
        let cases: [([Catalog.Group]?, Int64)] = [
            (nil, 50), ([], 5), (Self.groups(at: 20), 20), (Self.groups(at: 70), 50),
        ]
        for (earlier, expected) in cases {
            let amended = try old.amended(.init(), heads: [:], rewindingTo: earlier)
            #expect(amended.commits.flatMap(\.offsets).map(\.offset) == [expected])
            #expect(amended.catalog.coversGroups)
        }
    }

    /// One round: the group's offset, the log's stable offset and end, and the archive's end.
    private typealias Round = (offset: Int64, log: (stable: Int64, end: Int64)?, archived: Int64)

    private func cataloged(
        _ rounds: [Round], after last: Catalog? = nil, _ settings: [String: String] = [:]
    )
        throws -> [Int64]
    {
        var coverage = OffsetCoverage(after: last)
        return try rounds.map { round in
            let image = try Self.image(Self.records(end: round.archived, settings))
            let log = round.log.map { DescribedLog(end: Offset($0.end), stable: Offset($0.stable)) }
            coverage.add(Self.groups(at: round.offset), in: image)
            coverage.advance(log.map { [Self.key: $0] } ?? [:], in: image)
            return coverage.groups[0].offsets[0].offset.rawValue
        }
    }

    @Test("an offset enters a catalog once all that was produced before it is archived")
    func coverage() throws {
        let busy: [Round] = [
            (1, (10, 10), 5), (2, (20, 20), 10), (3, (30, 30), 15), (4, (40, 40), 30),
        ]
        #expect(try cataloged(busy) == [0, 1, 1, 3])
        // The marker of an open transaction has to be archived too.
        let open: [Round] = [
            (1, (8, 10), 10), (1, (8, 12), 12), (1, (13, 13), 12), (1, (20, 20), 13),
        ]
        #expect(try cataloged(open) == [0, 0, 0, 1])
        let leaderless: [Round] = [(1, (10, 10), 10), (2, nil, 10), (2, (10, 10), 10)]
        #expect(try cataloged(leaderless) == [1, 1, 2])
        let truncated: [Round] = [(1, (20, 20), 10), (1, (10, 10), 10)]
        #expect(try cataloged(truncated) == [0, 1])
        let setBack: [Round] = [(9, (10, 10), 10), (2, (20, 20), 10), (7, (30, 30), 10)]
        #expect(try cataloged(setBack) == [9, 2, 2])
        #expect(try cataloged([(1, (20, 20), 10)], ["remote.log.copy.disable": "true"]) == [1])
    }

    @Test("offsets wait for the backlog of a topic that begins to be archived")
    func backlog() throws {
        let paused = try Self.plan(retention: -1, ["remote.log.copy.disable": "true"]).catalog
        let rounds: [Round] = [(50, (200, 200), 100), (60, (210, 210), 200), (60, (210, 210), 210)]
        #expect(try cataloged(rounds, after: paused) == [0, 50, 60])
    }

    @Test("a new keeper goes on from the last catalog, unless an earlier release wrote it")
    func successor() throws {
        let round: [Round] = [(60, (200, 200), 100)]
        #expect(try cataloged(round, after: Self.plan(retention: -1).catalog) == [50])
        #expect(try cataloged(round, after: Self.plan(retention: nil).catalog) == [0])
    }
}
