internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import Testing

@testable internal import ApusClusterBackup
@testable internal import apus

@Suite("A backup keeps what the cluster no longer has, until it is pruned") struct KeptCopyTests {
    private let source: Desk
    private var path: String { source.place.path + "/backup" }

    /// Backs up three topics, and then deletes `gone` and replaces `again`.
    init() async throws {
        source = try Desk.forBackups()
        await source("topic create gone --config retention.bytes=5000000")
        for name in ["again", "stays"] { await source("topic create \(name)") }
        await source("produce gone", input: "1\n2\n3\n")
        await source("produce again", input: "old\n")
        await source("produce stays", input: "s\n")
        await source("group reset-offsets g --topic gone --to-offset 2 --execute")
        await source("acl add --allow User:bob --operation read --topic gone")
        await source("backup \(path)")
        await source("topic delete gone again --execute")
        await source("topic create again")
        await source("produce again", input: "new\n")
    }

    @Test("deleted and replaced topics are restored with their settings, offsets and ACLs")
    func deletedAndReplaced() async throws {
        let acls = await source("acl list")
        let first = await source.run("backup \(path)")
        #expect(first.errors.contains("topic \"gone\" was deleted; kept copy 1 has"))
        #expect(first.errors.contains("topic \"again\" was deleted and created again; kept copy 1"))
        for flags in ["", "--full"] {
            let lines = await source("backup \(path) \(flags)")
            #expect(lines.count { $0.hasPrefix("kept copy") } == 1)
            #expect(lines.contains { $0.hasPrefix("kept copy 1") && $0.contains("again, gone") })
        }
        let kept = try await source.run("backup \(path) --json").objects().first?["kept"]
        #expect(
            (kept as? [[String: Any]])?.map { $0["topics"] as? [String] } == [["again", "gone"]])
        #expect(try await listed(path) == ["again", "stays", "1 again", "1 gone"])
        #expect(await source.run("restore \(path) --check").errors.contains("1 kept copy"))

        let target = try Desk.forBackups()
        await target("restore \(path) --kept 1")
        #expect(await target("topic list --names") == ["again", "gone"])
        #expect(await target("consume gone") == ["1", "2", "3"])
        #expect(await target("consume again") == ["old"])
        #expect(try await target.offsets(of: "g").mapValues(\.offset.rawValue) == ["gone-0": 2])
        #expect(await target("config get --topic gone").contains { $0.contains("5000000") })
        #expect(await target("acl list") == acls)
    }

    @Test("a kept topic does not bring an older version of another one with it")
    func mixedSources() async throws {
        await source("backup \(path)")
        let target = try Desk.forBackups()
        let mixed = await target.run("restore \(path) --topic again --topic gone")
        #expect(mixed.code == .failed && mixed.errors.contains("gone is only in a kept copy"))
        for name in ["again", "gone"] { await target("restore \(path) --topic \(name)") }
        #expect(await target("consume again") == ["new"])
        #expect(await target("consume gone") == ["1", "2", "3"])
    }

    @Test("pruning removes only the copies that it names, and their numbers are not used again")
    func pruning() async throws {
        await source("backup \(path)")
        await source("topic delete again --execute")
        await source("backup \(path)")
        source.broker.stop()
        let before = try contents(of: path)
        let unknown = await source.run("prune \(path) --kept 1 --kept 3")
        #expect(unknown.code == .failed && unknown.errors.contains("no kept copy 3"))
        await source("prune \(path) --older-than 1d")
        #expect(await source.run("prune \(path)").code == .usage)
        #expect(await source.run("prune \(path)/typo --kept 1").code == .failed)
        #expect(try contents(of: path) == before)

        #expect(await source("prune \(path) --kept 1").first?.hasPrefix("1 copy pruned") == true)
        #expect(try await listed(path) == ["stays", "2 again"])
        #expect(try contents(of: path).count < before.count)
        #expect(try await checkedRecords(in: path, "--kept", "2") == 1)
        await source("prune \(path) --older-than 1ms")
        #expect(try await listed(path) == ["stays"])
        #expect(try await checkedRecords(in: path) == 1)
        let directory = try ClusterBackupDirectory(reading: path, PosixFileSystem())
        let backup = try #require(try directory.manifest())
        #expect(try source.place.names(in: "backup/records").count == backup.files.count)
    }

    @Test("a backup or a prune that stops at any change to the disk leaves both manifests usable")
    func interrupted() async throws {
        for flags in ["", "--kept 1"] {
            for limit in 0... {
                let copy = try Place(copying: path)
                let files = FailingFiles { $0.count { !$0.hasPrefix("read") } > limit }
                _ = await source.run(
                    "\(flags.isEmpty ? "backup" : "prune") \(copy.path) \(flags)", files: files)
                for name in ["apus-cluster-backup", "apus-cluster-backup.copy"] {
                    let damaged = try Place(copying: copy.path)
                    try damaged.cut(name, to: 0)
                    let latest = try await checkedRecords(in: damaged.path)
                    let hasCopy = try await listed(damaged.path).contains("1 gone")
                    #expect(latest == (flags.isEmpty && !hasCopy ? 5 : 2), "\(flags) \(limit)")
                    guard hasCopy else { continue }
                    #expect(try await checkedRecords(in: damaged.path, "--kept", "1") == 4)
                }
                if files.history.count(where: { !$0.hasPrefix("read") }) <= limit { break }
            }
            await source("backup \(path)")
        }
    }

    @Test("a backup says when a kept copy has lost a file")
    func missingFile() async throws {
        await source("backup \(path)")
        for name in try source.place.names(in: "backup/records") {
            try source.place.remove("backup/records/\(name)")
        }
        #expect(await source.run("backup \(path)").errors.contains("kept copy 1 is damaged"))
        #expect(try await checkedRecords(in: path) == 2)
    }

    @Test("ACLs are kept when a cluster has none left")
    func allACLsRemoved() async throws {
        await source("backup \(path)")
        let acls = await source("acl list")
        _ = try await source.withCluster { try await Admin($0).removeACLs(matching: [ACL()]) }
        #expect(await source.run("backup \(path)").errors.contains("no ACLs any more; kept copy 2"))
        let target = try Desk.forBackups()
        await target("restore \(path) --kept 2")
        #expect(await target("acl list") == acls)
    }
}
