import ApusEventsNode
import ApusTestSupport
import Foundation
import Testing

/// `Tests/Fixtures/stored.md` describes the sample.
@Suite("A stream job that an earlier release stored") struct StoredJobTests {
    /// Each topic's records as sorted lines "KEY VALUE TIME".
    private typealias Topics = [String: [String]]

    private struct Expected: Decodable {
        let before: Topics
        /// Further input, as lines "TOPIC KEY VALUE TIME".
        let more: [String]
        let after: Topics
    }

    private static let sample = "stored-f39e622f/f39e622f-job-clean"

    /// The job that wrote the sample. Its state belongs to these names, shapes and codecs.
    private static var job: StreamJob {
        var job = StreamJob("shop")
        let prices = job.table(numbers("prices"))
        let totals: JobState<String, Int64> = job.state("total", key: .utf8, value: .integer)
        let shapes: KeyValuePairs<String, WindowShape> = [
            "tumbling": .tumbling(.seconds(60)),
            "hopping": .hopping(.seconds(60), every: .seconds(20)),
            "sessions": .session(gap: .seconds(25)),
        ]
        let windows = shapes.map { name, shape -> JobWindows<String, Int64> in
            job.windows(
                name, shape, grace: .seconds(5), late: nil, key: .utf8, value: .integer, combine: +
            ) { window, context in
                try context.append(
                    window.value, key: window.key, to: numbers(name), timestamp: window.start)
            }
        }
        job.on(numbers("orders")) { product, items, context in
            let cents = try items * (context.get(product, from: prices) ?? 0)
            let total = try cents + (context.get(product, from: totals) ?? 0)
            try context.set(total, for: product, in: totals)
            try context.append(total, key: product, to: numbers("totals"))
            for one in windows { try context.add(cents, for: product, to: one) }
        }
        job.join(
            "refunded", numbers("sales"), numbers("refunds"), within: .seconds(3600),
            grace: .seconds(60), late: nil
        ) { order, paid, refunded, context in
            try context.append(paid - refunded, key: order, to: numbers("kept"))
        }
        return job
    }

    /// Opens the store, appends the lines, runs the job, and compares all topics.
    private func run(
        _ path: String, _ archive: ArchiveSettings, adding lines: [String], expecting topics: Topics
    ) async throws {
        var (archive, options) = (archive, LogStore.Options())
        (archive.interval, archive.localBytes) = (nil, 1)
        options.archive = archive
        let store = try await LogStore.open(path, options: options)
        for words in lines.map({ $0.split(separator: " ").map(String.init) }) {
            try await store.log.append(
                try #require(Int64(words[2])), key: words[1], to: numbers(words[0]),
                timestamp: Int64(words[3]))
        }
        try await store.log.run(Self.job, until: .end)
        #expect(!topics.isEmpty)
        for (name, expected) in topics {
            let rows = try await store.log.rows(numbers(name))
            #expect(rows.map { "\($0.key) \($0.value) \($0.time)" }.sorted() == expected, "\(name)")
        }
        try await store.archiveNow()
        try await store.runHousekeeping()
        try await store.close()
    }

    @Test("it goes on from its store, and from that store's archive", arguments: [false, true])
    func goesOn(isRestored: Bool) async throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        try unpackFixture(Self.sample, into: site.root)
        let json = try Data(contentsOf: URL(fileURLWithPath: fixture(Self.sample + ".json")))
        let expected = try JSONDecoder().decode(Expected.self, from: json)
        try #require(expected.before.count == 9 && expected.after != expected.before)

        let archive = ArchiveSettings(DirectoryObjectStore(site.root + "/archive"))
        let path = site.root + (isRestored ? "/restored" : "/store")
        if isRestored { _ = try await LogStore.restore(from: archive, to: path) }
        try await run(path, archive, adding: [], expecting: expected.before)
        try await run(path, archive, adding: expected.more, expecting: expected.after)
    }
}
