import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Foundation
import Testing

@testable import ApusEvents

/// What a cleaner that knows no locks deletes of a directory.
enum Cleaning: CaseIterable {
    case directory, allFiles, segments, partitionFolders

    func clean(_ directory: String) throws {
        let files = PosixFileSystem()
        if self == .directory { return files.removeTree(directory) }
        for name in try files.list(directory) {
            let path = "\(directory)/\(name)"
            guard try files.attributes(path)?.kind == .directory else {
                let isChosen = self == .allFiles || self == .segments && name.hasSuffix(".log")
                if isChosen { try files.remove(path) }
                continue
            }
            let isWhole = self == .partitionFolders && name.hasPrefix("partition-")
            try (isWhole ? .directory : self).clean(path)
        }
    }
}

@Suite("Temporary state beside a cleaner") struct TemporaryStateCleanerTests {
    private let files = PosixFileSystem()
    private let site = Site()

    /// Asks as `systemd-tmpfiles` does before it enters a directory.
    private func isLocked(_ path: String) throws -> Bool {
        let directory = try files.open(path, .read)
        defer { withExtendedLifetime(directory) {} }
        return flock(try #require(directory.descriptor), LOCK_EX | LOCK_NB) != 0
    }

    @Test("the directory has a BSD lock for as long as its owner lives")
    func locked() async throws {
        var state: TemporaryState? = try TemporaryState(in: site.root, .system)
        let root = try #require(state?.root)
        #expect(try isLocked(root))
        withExtendedLifetime(state) {}
        state = nil
        // A process that another test is starting has a copy of the descriptor for a moment.
        try await eventually { try !isLocked(root) }
    }

    @Test("its owner removes what a cleaner has left of it")
    func rest() throws {
        let state = try TemporaryState(in: site.root, .system)
        try files.createDirectory(state.path)
        try Cleaning.allFiles.clean(state.root)
        state.remove()
        #expect(try files.list(site.root).isEmpty)
    }

    @Test("its owner leaves alone what has taken its path")
    func replaced() throws {
        let state = try TemporaryState(in: site.root, .system)
        try Cleaning.directory.clean(state.root)
        try files.createDirectory(state.path)
        _ = try files.open(state.path + "/letter.txt", .create)
        state.remove()
        #expect(try files.list(state.path) == ["letter.txt"])
    }
}

extension LogTests {
    /// The temporary directory whose copy has this key. The others are those of other tests.
    private func temporaryDirectory(having key: String) async throws -> String {
        let parent = TemporaryState.parent(in: .system)
        func find() throws -> String? {
            let names = try PosixFileSystem().list(parent).filter { $0.hasPrefix("apus-state-") }
            return names.map { "\(parent)/\($0)" }.first { root in
                (0..<2).contains {
                    let segment = "\(root)/store/partition-\($0)-0/00000000000000000000.log"
                    let content = FileManager.default.contents(atPath: segment)
                    return content?.range(of: Data(key.utf8)) != nil
                }
            }
        }
        try await eventually { try find() != nil }
        return try #require(try find())
    }

    @Test(
        "a job goes on when a cleaner deletes its copy, and so does its next run",
        arguments: Cleaning.allCases, [false, true])
    func cleanedWhileRunning(cleaning: Cleaning, isTemporary: Bool) async throws {
        let (site, rig) = (Site(), try Rig(.client))
        defer { withExtendedLifetime(site) {} }
        // Without a cache, each round looks its keys up in the copy.
        var configured = try rig.log { $0.cacheBytes = 1 }
        configured.stateDirectory = isTemporary ? nil : site.root
        let log = configured
        let input = try await rig.topic("in", partitions: 2)
        let output = try await rig.topic("out")
        var declared = StreamJob(rig.name("job"))
        declared.addUp(input, into: output)
        let (job, key) = (declared, "\(UUID128.random(PosixRandom()))")
        let rows = (1...4).map { Row(key, $0, at: $0) }
        try await log.running(job) {
            for (index, row) in rows.prefix(3).enumerated() {
                if index == 1 {
                    let directory =
                        if isTemporary { try await temporaryDirectory(having: key) } else {
                            site.root
                        }
                    try cleaning.clean(directory)
                }
                try await log.append([row], to: input)
                try await eventually { try await log.rows(output).count > index }
            }
        }
        try await log.append(rows.suffix(1), to: input)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == rows.runningTotals)
    }

    @Test(
        "a job reads a copy again that was cleaned between its runs", arguments: Cleaning.allCases)
    func cleanedBetweenRuns(cleaning: Cleaning) async throws {
        let (site, rig) = (Site(), try Rig(.client))
        defer { withExtendedLifetime(site) {} }
        var log = rig.log
        log.stateDirectory = site.root
        let counting = try await Counting(log, rig.name("job"))
        try await counting.feed(0..<20)
        try await log.run(counting.job, until: .end)
        try cleaning.clean(site.root)
        try await counting.feed(20..<40)
        try await log.run(counting.job, until: .end)
        try await counting.check(upTo: 40)
    }

    @Test("a view answers after a cleaner has deleted its copy", arguments: Cleaning.allCases)
    func cleanedView(cleaning: Cleaning) async throws {
        let (site, rig) = (Site(), try Rig(.client))
        defer { withExtendedLifetime(site) {} }
        var log = rig.log
        log.stateDirectory = site.root
        let input = try await rig.topic("in")
        var job = StreamJob(rig.name("job"))
        let newest = job.table(input)
        let view = try await log.view(of: newest, in: job)
        for value: Int64 in 1...3 {
            try await log.append([Row("k\(value)", value, at: value)], to: input)
            try await rig.log.run(job, until: .end)
            #expect(try await view.value(for: "k\(value)") == value)
            #expect(try await view.scan(limit: 10).map(\.value) == Array(1...value))
            if value == 1 { try cleaning.clean(site.root) }
        }
        await view.close()
    }

    @Test("a job ends if its new copies keep failing")
    func copiesKeepFailing() async throws {
        let rig = try Rig(.client)
        let input = try await rig.topic("in")
        let calls = Watched(0)
        var job = StreamJob(rig.name("job"))
        _ = job.table(try await rig.topic("table"))
        job.on(input) { _, _, _ in
            calls.update { $0 += 1 }
            throw EventLogError.wrapping(
                LogStoreError.io(path: "copy", reason: "it cannot be read"))
        }
        try await rig.log.append(values: [1], to: input)
        await expect(.failed) { try await rig.log.run(job, until: .end) }
        #expect(calls.value == 6)
    }
}
