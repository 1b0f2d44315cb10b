import ApusEventsNode
import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import Foundation
import Testing

@testable import ApusEvents

@Suite("Temporary state goes with its process") struct TemporaryStateTests {
    private let files = PosixFileSystem()

    /// A directory that is dropped without `remove` is as a kill leaves it.
    private func directory(in site: Site) throws -> TemporaryState {
        let directory = try TemporaryState(in: site.root, .system)
        try files.createDirectory(directory.path + "/partition-0-0")
        _ = try files.open(directory.path + "/partition-0-0/segment", .create)
        return directory
    }

    @Test("the next directory removes those of dead owners, and no other")
    func removesAbandoned() throws {
        let site = Site()
        let living = try directory(in: site)
        let dead = try directory(in: site).path
        // One whose owner has yet to lock it, and a store that somebody has given such a name.
        let (starting, foreign) = (site.root + "/apus-state-new", site.root + "/apus-state-mine")
        try files.createDirectory(starting)
        _ = try files.open(starting + "/.lock", .create)
        try LogStore.open(foreign).close()
        #expect(try files.attributes(dead) != nil)

        let next = try directory(in: site)
        #expect(try files.attributes(dead) == nil)
        #expect(try files.attributes(living.path + "/partition-0-0/segment") != nil)
        for one in [living, next] { one.remove() }
        #expect(try files.list(site.root) == ["apus-state-mine", "apus-state-new"])
    }
}

@Suite("Copies on a volume that ignores case") struct CopySpellingTests {
    @Test("a job does not get the directory of one whose name differs only in case")
    func otherSpelling() async throws {
        let (site, machine) = (Site(), EventRuntime.system.world)
        defer { withExtendedLifetime(site) {} }
        let world = World(
            clock: machine.clock, random: machine.random,
            files: FaultyFileSystem(CaseIgnoringFiles()), background: machine.background,
            log: machine.log)
        let runtime = EventRuntime(world: world, executor: nil) { _ in }
        for _ in 0..<2 { try await CopyStore("totals", in: site.root, runtime).close() }
        let error = #expect(throws: EventLogError.self) {
            _ = try CopyStore("Totals", in: site.root, runtime)
        }
        #expect(error?.message.contains("the state of totals") == true)
    }
}

@Suite("A state directory with a user's files") struct SharedStateDirectoryTests {
    private let files = PosixFileSystem()

    @Test("a job does not take a program's store that has its name")
    func otherStore() throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        try LogStore.open(site.root + "/totals").createTopic("partition-keys")
        let error = #expect(throws: EventLogError.self) {
            _ = try CopyStore("totals", in: site.root, .system)
        }
        #expect(error?.message.contains("the topic partition-keys") == true)
    }

    @Test("discarding damaged copies leaves a user's files")
    func damaged() throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        let path = site.root + "/totals"
        _ = try CopyStore("totals", in: site.root, .system).begin(0)
        try files.createDirectory(path + "/partition-plans")
        let others = ["letter.txt", "partition-plans/one"].map { "\(path)/\($0)" }
        for file in others + [path + "/apus-topics"] {
            try files.open(file, .replace).write(Bytes("???"), at: 0)
        }
        #expect(try CopyStore("totals", in: site.root, .system).partitions.isEmpty)
        for file in others { #expect(try files.attributes(file) != nil) }
    }
}

extension LogTests {
    private func countingWithCopy(in site: Site) async throws -> (EventLog, Counting, path: String)
    {
        let rig = try Rig(.client)
        var log = rig.log
        log.stateDirectory = site.root
        let counting = try await Counting(log, rig.name("job"))
        try await counting.feed(0..<20)
        try await log.run(counting.job, until: .end)
        return (log, counting, "\(site.root)/\(counting.job.name)")
    }

    @Test(
        "a damaged copy is read from the cluster again",
        arguments: ["apus-topics", "partition-0-0/00000000000000000000.log"])
    func damagedCopy(file: String) async throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        let (log, counting, path) = try await countingWithCopy(in: site)
        try PosixFileSystem().open("\(path)/\(file)", .readWrite)
            .write(Bytes(String(repeating: "?", count: 120)), at: 0)
        try await counting.feed(20..<40)
        try await log.run(counting.job, until: .end)
        try await counting.check(upTo: 40)
    }

    @Test(
        "a copy that has lost files is read from the cluster again",
        arguments: ["partition-0-0", "partition-0-0/00000000000000000000.log"])
    func copyWithoutFiles(name: String) async throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        let (log, counting, path) = try await countingWithCopy(in: site)
        try FileManager.default.removeItem(atPath: "\(path)/\(name)")
        try await counting.feed(20..<40)
        try await log.run(counting.job, until: .end)
        try await counting.check(upTo: 40)
    }

    @Test("a copy whose damage only a lookup finds is read again in the same run")
    func damageFoundLater() async throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        let (log, counting, path) = try await countingWithCopy(in: site)
        // Housekeeping writes the key indexes to files, so that the next opening reads no old record.
        let copy = try await LogStore.open(path)
        for topic in copy.topics() { _ = try await topic.partition(0).newestValue(forKey: "") }
        for _ in 0..<2 { try await copy.runHousekeeping() }
        try await copy.close()
        try PosixFileSystem().open("\(path)/partition-0-0/00000000000000000000.log", .readWrite)
            .write(Bytes(String(repeating: "?", count: 40)), at: 70)
        try await counting.feed(20..<40)
        try await log.run(counting.job, until: .end)
        try await counting.check(upTo: 40)
    }

    @Test("a copy in use is refused, and one that is of no use is deleted")
    func lockedAndUselessCopies() async throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        let (log, counting, path) = try await countingWithCopy(in: site)
        let copy = try await LogStore.open(path)
        try await copy.createTopic("partition-7")
        let error = await expect(.fenced) { try await log.run(counting.job, until: .end) }
        #expect(error?.message.contains("stateDirectory") == true)
        try await copy.close()
        try await log.run(counting.job, until: .end)
        let reopened = try await LogStore.open(path)
        #expect(reopened.topics().map(\.name) == ["partition-0", "partition-1"])
        try await reopened.close()
    }
}

extension SiteTests {
    @Test("a copy that has records which the cluster has lost is read again")
    func copyAheadOfCluster() async throws {
        let (site, files) = (Site(), FileManager.default)
        for range in [0..<20, 20..<40] as [Range<Int64>] {
            if range.lowerBound > 0 {
                try files.copyItem(atPath: site.data, toPath: site.data + "-old")
            }
            try await site.open(.client) { rig in
                let counting = try await Counting(rig.log, "job")
                try await counting.feed(range)
                try await rig.log.run(counting.job, until: .end)
            }
        }
        try files.removeItem(atPath: site.data)
        try files.moveItem(atPath: site.data + "-old", toPath: site.data)
        try await site.open(.client) { rig in
            let counting = try await Counting(rig.log, "job")
            // Another instance takes the state past the copy's offsets, with keys of its own.
            var other = rig.log
            other.stateDirectory = nil
            try await other.append((0..<200).map { Row("x\($0)", 0, at: 19) }, to: counting.input)
            try await other.run(counting.job, until: .end)
            try await counting.feed(20..<40)
            try await rig.log.run(counting.job, until: .end)
            let counts = try await rig.log.rows(counting.output).filter { $0.key.hasPrefix("k") }
            #expect(counts == (0..<40).map { Row("k\($0 % 7)", $0 / 7, at: $0) }.sorted())
        }
    }

    @Test("a view does not answer with records which the cluster has lost")
    func viewAheadOfCluster() async throws {
        let (site, files, input) = (Site(), FileManager.default, numbers("in"))
        func value(after rows: [Row], is expected: Int64) async throws {
            try await site.open(.client) { rig in
                var job = StreamJob("job")
                let newest = job.table(input)
                try await rig.log.ensure(input, partitions: 1, keeping: .forever)
                try await rig.log.append(rows, to: input)
                try await rig.log.run(job, until: .end)
                let view = try await rig.log.view(of: newest, in: job)
                #expect(try await view.value(for: "k") == expected)
                await view.close()
            }
        }
        try await value(after: [Row("k", 1, at: 1)], is: 1)
        try files.copyItem(atPath: site.data, toPath: site.data + "-old")
        try await value(after: [Row("k", 2, at: 2)], is: 2)
        try files.removeItem(atPath: site.data)
        try files.moveItem(atPath: site.data + "-old", toPath: site.data)
        try await value(after: (0..<50).map { Row("x\($0)", 0, at: 2) }, is: 1)
    }
}
