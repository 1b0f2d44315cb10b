internal import ApusPrimitives
internal import LogCore

/// Events of many entities, appended and then read by key, beside a table of SQLite with an index.
///
/// Each key has 20 events of 100 bytes, spread over the whole log. Keys take turns in ascending order,
/// which is the best case for SQLite's index. SQLite is in WAL mode with synchronous=NORMAL, so neither
/// waits for the disk at each commit. The store runs in a process of its own, whose peak memory counts.
struct KeysScenario: Scenario {
    let name = "logcore-keys"
    let summary = "appends with the key index and reads of one key, beside SQLite with an index"

    /// The hidden command of the store's process.
    static let command = "keys-store"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        var figures: [Figure] = []
        var memory: [Double] = []
        for size in [1_000_000, 10_000_000] {
            let load = Load(keys: bench.scaled(size / Load.eventsPerKey), rounds: bench.rounds)
            let (ours, peak) = try Self.measureStore(load, bench)
            let theirs = try bench.withDirectory { (path) throws(BenchmarkFailed) in
                try Self.measureSQLite(load, at: path + "/events.db")
            }
            let other = theirs == nil ? " (no SQLite on this machine)" : ""
            func figure(
                _ what: String, _ unit: String, _ rate: KeyPath<Rates, Double>, atLeast: Double
            ) -> Figure {
                Figure(
                    what: "\(load.count) records, \(what), beside SQLite" + other, unit: unit,
                    ours: ours[keyPath: rate], limit: theirs?[keyPath: rate],
                    budget: theirs == nil ? nil : .ratioAtLeast(atLeast))
            }
            figures += [
                figure("1000 a batch", "records/s", \.inBatches, atLeast: 3),
                figure("1 a batch", "records/s", \.oneByOne, atLeast: 3),
                figure("the 20 events of a key", "keys/s", \.reads, atLeast: 1),
            ]
            memory.append(peak / 1e6)
        }
        return figures + [
            Figure(
                what: "peak memory with ten times the records", unit: "MB", ours: memory[1],
                limit: memory[0], budget: .ratioAtMost(2))
        ]
    }

    private struct Rates {
        let inBatches: Double
        let reads: Double
        let oneByOne: Double
    }

    /// The work that both do. Only the calls to the database are timed.
    private struct Load {
        static let eventsPerKey = 20
        static let value = [UInt8](repeating: 0x61, count: 100)

        let keys: Int
        let rounds: Int
        var count: Int { keys * Self.eventsPerKey }

        private func key(_ number: Int) -> [UInt8] {
            Array("account-\(100_000_000 + number % keys)".utf8)
        }

        /// - Parameters:
        ///   - prepare: turns a key into what `append` takes.
        ///   - read: returns the bytes of all values of a key.
        func measure<Event>(
            prepare: ([UInt8]) -> Event, append: ([Event]) throws -> Void,
            read: ([UInt8]) throws -> Int
        ) throws(BenchmarkFailed) -> Rates {
            func appendRate(_ count: Int, batch: Int) throws -> Double {
                var seconds = 0.0
                for first in stride(from: 0, to: count, by: batch) {
                    let events = (first..<min(first + batch, count)).map { prepare(key($0)) }
                    let start = monotonicSeconds()
                    try append(events)
                    seconds += monotonicSeconds() - start
                }
                // Whatever has been left for the first read belongs to the appends.
                let start = monotonicSeconds()
                _ = try read(key(0))
                return Double(count) / (seconds + monotonicSeconds() - start)
            }
            do {
                let inBatches = try appendRate(count, batch: 1000)
                var reads = 0.0
                for round in 0..<rounds {
                    let wanted = (0..<min(keys, 5000)).map { key((round * 5000 + $0) * 7919) }
                    let start = monotonicSeconds()
                    for key in wanted where try read(key) != Self.eventsPerKey * Self.value.count {
                        throw BenchmarkFailed("a key does not have its \(Self.eventsPerKey) events")
                    }
                    reads = max(reads, Double(wanted.count) / (monotonicSeconds() - start))
                }
                return Rates(
                    inBatches: inBatches, reads: reads,
                    oneByOne: try appendRate(min(count, 100_000), batch: 1))
            } catch { throw BenchmarkFailed("\(error)") }
        }
    }

    // MARK: The store

    private static func measureStore(
        _ load: Load, _ bench: Workbench
    ) throws(BenchmarkFailed) -> (Rates, peakBytes: Double) {
        try bench.withDirectory { (path) throws(BenchmarkFailed) in
            let child = try ChildProcess(
                Workbench.executable, [command, path + "/store", "\(load.keys)", "\(load.rounds)"],
                errors: path + "/store.log")
            // First, because it may take longer than `readLine` waits. Its one line fits in the pipe.
            let status = child.wait()
            let numbers = child.readLine()?.split(separator: " ").compactMap { Double($0) } ?? []
            guard numbers.count == 4, status == 0 else {
                throw BenchmarkFailed("the store failed: \(readStatusFile(child.errors) ?? "")")
            }
            let rates = Rates(inBatches: numbers[0], reads: numbers[1], oneByOne: numbers[2])
            return (rates, numbers[3])
        }
    }

    /// What the store's process does. Prints the three rates and its peak memory.
    ///
    /// - Parameter arguments: the directory, the number of keys, and the rounds.
    static func runStore(_ arguments: [String]) throws(BenchmarkFailed) {
        guard arguments.count == 3, let keys = Int(arguments[1]), keys > 0,
            let rounds = Int(arguments[2]), rounds > 0
        else { throw BenchmarkFailed("usage: \(command) DIRECTORY KEYS ROUNDS") }
        var settings = TopicSettings()
        settings.indexesKeys = true
        // As SQLite with `synchronous=NORMAL`.
        settings.durability = .pageCache
        let topic: Topic
        do {
            topic = try LogStore.open(arguments[0]).createTopic("events", settings: settings)
        } catch { throw BenchmarkFailed("\(error)") }
        let value = RecordBytes(Load.value)
        let rates = try Load(keys: keys, rounds: rounds).measure {
            NewRecord(value, key: RecordBytes($0))
        } append: {
            _ = try topic.append($0)
        } read: { key in
            try topic.history(forKey: RecordBytes(key)).records
                .reduce(0) { $0 + ($1.value?.count ?? 0) }
        }
        let peak = statusField("VmHWM:", in: "/proc/self/status") * 1024
        print(rates.inBatches, rates.reads, rates.oneByOne, peak)
    }

    // MARK: SQLite

    /// nil on a machine without SQLite.
    private static func measureSQLite(
        _ load: Load, at path: String
    ) throws(BenchmarkFailed) -> Rates? {
        guard let database = try SQLite(opening: path) else { return nil }
        try database.execute("PRAGMA journal_mode=WAL")
        try database.execute("PRAGMA synchronous=NORMAL")
        try database.execute(
            "CREATE TABLE events(number INTEGER PRIMARY KEY, key BLOB, value BLOB)")
        try database.execute("CREATE INDEX by_key ON events(key)")
        let value = String(repeating: "61", count: Load.value.count)
        let insert = try SQLite.Statement(
            database, "INSERT INTO events(key, value) VALUES (?, x'\(value)')")
        let select = try SQLite.Statement(
            database, "SELECT value FROM events WHERE key = ? ORDER BY number")
        let begin = try SQLite.Statement(database, "BEGIN")
        let commit = try SQLite.Statement(database, "COMMIT")
        return try load.measure {
            $0
        } append: { keys in
            try begin.run()
            for key in keys { try insert.run(key) }
            try commit.run()
        } read: {
            try select.byteCount(ofRowsFor: $0)
        }
    }
}
