internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusTestSupport
internal import Foundation
internal import Testing

@testable internal import ApusClusterBackup
@testable internal import apus

@Suite("The manifest of a backup, damaged or from an earlier release") struct ManifestTests {
    private static let names = ["apus-cluster-backup", "apus-cluster-backup.copy"]
    private let source: Desk
    private var path: String { source.place.path + "/backup" }

    init() throws { source = try Desk.forBackups() }

    private func unpack(_ sample: String) throws {
        try unpackFixture("stored-5b104f76/5b104f76-\(sample)-clean", into: source.place.path)
    }

    @Test("one damaged, emptied or missing manifest loses nothing", arguments: names)
    func oneDamaged(name: String) async throws {
        for topic in ["a", "gone"] { await source("produce \(topic)", input: "1\n2\n") }
        await source("backup \(path)")
        await source("topic delete gone --execute")
        await source("backup \(path)")
        let damages: [(Place) throws -> Void] = [
            { try $0.flip(name, at: 40) }, { try $0.cut(name, to: 0) }, { try $0.remove(name) },
        ]
        for damage in damages {
            let copy = try Place(copying: path)
            try damage(copy)
            let check = await source.run("restore \(copy.path) --check")
            #expect(check.code == .success && check.errors.contains("\(name) is "))
            let next = try await source.run("backup \(copy.path) --json").objects().first
            #expect(next?["copiedBytes"] as? Int == 0)
            #expect(try copy.content(Self.names[0]) == copy.content(Self.names[1]))
            #expect(try await checkedRecords(in: copy.path, "--kept", "1") == 2)
        }
    }

    @Test("a manifest that is put back from an older copy does not erase what its twin lists")
    func olderManifest() async throws {
        await source("produce a", input: "1\n")
        await source("backup \(path)")
        let older = try source.place.content("backup/\(Self.names[0])")
        await source("produce gone", input: "1\n2\n")
        await source("backup \(path)")
        await source("topic delete gone --execute")
        try source.place.write(older, to: "backup/\(Self.names[0])")
        let next = await source.run("backup \(path)")
        #expect(next.code == .success && next.errors.contains("is older than its copy"))
        #expect(try await checkedRecords(in: path, "--kept", "1") == 2)
    }

    @Test("records without any manifest are not removed")
    func bothMissing() async throws {
        await source("produce a", input: "1\n")
        await source("backup \(path)")
        for name in try source.place.names(in: "backup") where Self.names.contains(name) {
            try source.place.remove("backup/\(name)")
        }
        let before = try contents(of: path)
        let outcome = await source.run("backup \(path)")
        #expect(outcome.code == .failed && outcome.errors.contains("has records, but"))
        #expect(try contents(of: path) == before)
    }

    @Test("a first backup that stops at any change to the disk can be run again")
    func interruptedFirstBackup() async throws {
        await source("produce a", input: "1\n")
        for limit in 0... {
            let place = try Place()
            let files = FailingFiles { $0.count > limit }
            _ = await source.run("backup \(place.path)", files: files)
            await source("backup \(place.path)")
            #expect(try await checkedRecords(in: place.path) == 1)
            #expect(try place.names().count == 4)
            if files.history.count <= limit { break }
        }
    }

    @Test("a stored backup restores, is written back in the newest format, and can be continued")
    func storedBackup() async throws {
        try unpack("backup")
        let restored = await source("restore \(path)")
        #expect(restored.first?.hasPrefix("4 topics, 112 records and 2 groups restored") == true)
        #expect(
            try await source.offsets(of: "billing").mapValues(\.offset.rawValue)
                == ["ledger-1": 3, "orders-0": 7])
        let clusterID = try await source.withCluster { try await $0.describe(topics: []).clusterID }
        do {
            let directory = try ClusterBackupDirectory(writing: path, PosixFileSystem())
            var backup = try #require(try directory.manifest())
            let written = backup.encoded()
            #expect(try ClusterBackup(decoding: written, at: path).encoded() == written)
            // The cluster that it was taken from no longer exists.
            backup.clusterID = try #require(clusterID)
            try source.place.write(backup.encoded(), to: "backup/\(Self.names[0])")
        }
        let before = try contents(of: path)
        #expect(await source.run("backup \(path)").code == .failed)
        #expect(try contents(of: path) == before)
        await source("backup \(path) --accept-loss")
        #expect(try await checkedRecords(in: path) == 112)
        #expect(try await checkedRecords(in: path, "--kept", "1") == 112)
    }

    @Test("a stored backup is continued from the broker that it was taken from")
    func continuedBackup() async throws {
        try unpack("continued")
        let original = try Desk([
            "log.dirs=\(source.place.path)/node", "offsets.retention.minutes=52560000",
        ])
        defer { original.broker.stop() }
        #expect(try await checkedRecords(in: path) == 3)
        func files() throws -> [UInt32] {
            let manifest = try ClusterBackupDirectory(reading: path, PosixFileSystem()).manifest()
            return manifest?[TopicPartition(topic: "jobs", partition: PartitionIndex(0))].files.map(
                \.number) ?? []
        }
        let before = try files()
        await original("produce jobs", input: "d\n")
        await original("backup \(path)")
        #expect(try files() == before && before.count == 1)
        #expect(try await listed(path) == ["jobs"])
        await source("restore \(path)")
        #expect(await source("consume jobs --group audit") == ["b", "c", "d"])
        #expect(await source("consume jobs --share-group workers --exactly 2") == ["c", "d"])
    }

    @Test("a backup with a single manifest is continued without copying again")
    func singleManifest() async throws {
        await source("produce a", input: "1\n")
        await source("backup \(path)")
        try source.place.remove("backup/\(Self.names[1])")
        let next = try await source.run("backup \(path) --json").objects().first
        #expect(next?["copiedBytes"] as? Int == 0)
        #expect(try source.place.names(in: "backup").contains(Self.names[1]))
    }
}
