import ApusEventsNode
import ApusLogShapes
import ApusTestSupport
import Foundation
import Testing

@Suite("A handler scans its partition's state") struct StateScanTests {
    private typealias Texts = EventTopic<String, String>

    private static func texts(_ name: String) -> Texts { Texts(name, key: .utf8, value: .utf8) }

    /// An input record, as "VERB KEY NUMBER PREFIX".
    private struct Command {
        let verb: Substring
        let key: String
        let number: Int
        let prefix: String

        init(_ text: String) {
            let words = text.split(separator: " ", omittingEmptySubsequences: false)
            (verb, key, number, prefix) = (
                words[0], String(words[1]), Int(words[2]) ?? 0, String(words[3])
            )
        }

        /// Small values and large ones are cached differently.
        var value: String { String(repeating: "v", count: [0, 3, 128, 129, 400][number % 5]) }
    }

    private static func commands(seed: UInt64) -> [String] {
        var dice = Dice(seed: seed)
        func word(_ length: Int) -> String {
            (0..<dice.below(length + 1)).map { _ in dice.pick(["a", "b", "c"]) }.joined()
        }
        return (0..<250).map { _ in
            let verb = dice.pick(["set", "set", "set", "delete", "fail", "scan", "after"])
            return "\(verb) \(word(3)) \(dice.below(12)) \(word(2))"
        }
    }

    private static func summary(_ entries: some Sequence<(key: String, value: String)>) -> String {
        entries.map { "\($0.key)=\($0.value.count)" }.joined(separator: ",")
    }

    private static func model(of commands: [String], timeToLive: Int) -> [String] {
        var values: [String: (text: String, time: Int)] = [:]
        return commands.map(Command.init).enumerated().compactMap { time, command in
            switch command.verb {
            case "set": values[command.key] = (command.value, time)
            case "delete": values[command.key] = nil
            case "fail": break
            default:
                let found = values.filter { key, value in
                    key.hasPrefix(command.prefix) && (command.verb == "scan" || key > command.key)
                        && time - value.time < timeToLive
                }
                return summary(
                    found.sorted { $0.key < $1.key }.prefix(command.number).map { ($0, $1.text) })
            }
            return nil
        }
    }

    @Test(
        "scans equal a plain model, whatever the rounds and the memory",
        arguments: [(Int.max, 1 << 20, 1 << 20), (7, 0, 0), (40, 2000, 500)], [nil, 60] as [Int?])
    func equalsModel(limits: (steps: Int, cache: Int, scan: Int), timeToLive: Int?) async throws {
        var runtime = EventRuntime.system
        (runtime.limits.roundCalls, runtime.limits.cacheBytes, runtime.limits.scanBytes) = limits
        let log = try LogStore.inMemory().log(in: runtime)
        let (input, output) = (Self.texts("in"), Self.texts("out"))
        for topic in [input, output] { try await log.ensure(topic, keeping: .forever) }
        var job = StreamJob("job")
        (job.deadLetters, job.skipsFailedRecords) = ("failed", true)
        let state: JobState<String, String> =
            timeToLive.map {
                job.state("s", key: .utf8, value: .utf8, timeToLive: .milliseconds($0))
            }
            ?? job.state("s", key: .utf8, value: .utf8)
        let neighbour: JobState<String, String> = job.state("sa", key: .utf8, value: .utf8)
        job.on(input) { _, text, context in
            let command = Command(text)
            try context.set("other", for: command.prefix, in: neighbour)
            switch command.verb {
            case "set": try context.set(command.value, for: command.key, in: state)
            case "delete": try context.set(nil, for: command.key, in: state)
            case "fail":
                try context.set(nil, for: command.prefix, in: state)
                try context.set("undone", for: command.key, in: state)
                _ = try context.scan(state, limit: 2)
                throw Failure()
            default:
                let entries = try context.scan(
                    state, after: command.verb == "scan" ? nil : command.key,
                    prefix: RecordBytes(command.prefix), limit: command.number)
                try context.append(Self.summary(entries), key: "", to: output)
            }
        }
        let commands = Self.commands(seed: UInt64(limits.scan))
        for half in [0..<125, 125..<250] {
            try await log.append { output in
                for time in half {
                    try output.append(commands[time], key: "", to: input, timestamp: Int64(time))
                }
            }
            try await log.run(job, until: .end)
        }
        let found = try await log.read(output, until: .end) { events in
            try await events.reduce(into: []) { $0.append(try $1.value) }
        }
        #expect(found == Self.model(of: commands, timeToLive: timeToLive ?? .max))
        #expect(found.count { $0.contains(",") } > 10)
    }

    @Test("pages cover a table once, also if its keys do not fit", arguments: [1 << 20, 30_000])
    func pages(scanBytes: Int) async throws {
        var runtime = EventRuntime.system
        runtime.limits.scanBytes = scanBytes
        let log = try LogStore.inMemory().log(in: runtime)
        let (prices, input) = (numbers("prices"), numbers("in"))
        for topic in [prices, input] { try await log.ensure(topic, keeping: .forever) }
        try await log.append(values: 0..<1200, to: prices)
        try await log.append([Row("", 0, at: 5000)], to: input)
        var job = StreamJob("job")
        let (table, seen) = (job.table(prices), Watched<[String]>([]))
        job.on(input) { _, _, context in
            var after: String?
            repeat {
                let keys = try context.scan(table, after: after, limit: 170).map(\.key)
                seen.update { $0 += keys }
                after = keys.last
            } while after != nil
        }
        try await log.run(job, until: .end)
        #expect(seen.value == (0..<1200).map { "k\($0)" }.sorted())
    }

    @Test("a table and a state that an earlier release stored can be scanned")
    func storedState() async throws {
        struct Stored: Decodable { let before: [String: [String]] }
        let (site, sample) = (Site(), "stored-f39e622f/f39e622f-job-clean")
        defer { withExtendedLifetime(site) {} }
        try unpackFixture(sample, into: site.root)
        let json = try Data(contentsOf: URL(fileURLWithPath: fixture(sample + ".json")))
        let topics = try JSONDecoder().decode(Stored.self, from: json).before
        // A product's total only grows, and each has one price.
        func largest(in topic: String) -> [String] {
            let rows = (topics[topic] ?? []).map { $0.split(separator: " ") }
            return Dictionary(rows.map { ($0[0], Int($0[1]) ?? 0) }, uniquingKeysWith: max)
                .sorted { $0.key < $1.key }.map { "\($0)=\($1)" }
        }
        var options = LogStore.Options()
        options.archive = ArchiveSettings(DirectoryObjectStore(site.root + "/archive"))
        let store = try await LogStore.open(site.root + "/store", options: options)
        var job = StreamJob("shop")
        let prices = job.table(numbers("prices"))
        let totals: JobState<String, Int64> = job.state("total", key: .utf8, value: .integer)
        for (state, topic) in [(prices, "prices"), (totals, "totals")] {
            let entries = try await store.log.view(of: state, in: job).scan(limit: 100)
            #expect(entries.count == 6 && entries.map { "\($0)=\($1)" } == largest(in: topic))
        }
        let seen = Watched<Set<String>>([])
        job.on(numbers("orders")) { _, _, context in
            let entries = try context.scan(totals, limit: 100)
            seen.update { $0.formUnion(entries.map { "\($0)=\($1)" }) }
        }
        for key in ["apple", "pear", "k1", "k2", "k3", "k4"] {
            try await store.log.append(1, key: key, to: numbers("orders"))
        }
        try await store.log.run(job, until: .end)
        #expect(seen.value == Set(largest(in: "totals")))
        try await store.close()
    }

    @Test("filters of the key index hide no key", arguments: [1, 1500, 1 << 20])
    func keyFilters(bytes: Int) throws {
        var settings = TopicSettings.compacted
        (settings.indexesKeys, settings.segmentBytes) = (true, 64 << 10)
        let log = try LogStore.inMemory().createTopic("t", settings: settings).partition(0)
        log.allowKeyFilters(ofBytes: bytes)
        var (dice, model) = (Dice(seed: 1), [Int: RecordBytes]())
        for round in 0..<30 {
            let keys = (0..<100).map { _ in dice.below(2000) }
            let value: RecordBytes? = round % 5 == 4 ? nil : "\(round)"
            try log.append(keys.map { NewRecord(value, key: "\($0)") })
            for key in keys { model[key] = value }
            for key in (0..<50).map({ _ in dice.below(2000) }) {
                #expect(try log.newestValue(forKey: "\(key)") == model[key])
            }
        }
    }
}
