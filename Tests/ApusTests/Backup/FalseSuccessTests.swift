internal import ApusArguments
internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusTestSupport
internal import Testing

@testable internal import ApusClusterBackup
@testable internal import apus

@Suite("Commands that must not report success and lose data") struct FalseSuccessTests {
    private let source: Desk
    private var path: String { source.place.path + "/backup" }

    init() throws { source = try Desk() }

    @Test("a URL is not taken for a directory")
    func url() throws {
        for path in ["gs://bucket", "https://host", "s3://key:secret@bucket/x", "file://"] {
            let options = try Options([path], known: [])
            #expect(throws: UsageError.self) { try BackupCommand(options) }
            #expect(throws: UsageError.self) { try RestoreCommand(options) }
        }
        for path in ["./s3://bucket", "/mnt/s3://bucket", "backup-12:30"] {
            let location = try BackupLocation(Options([path], known: []))
            #expect(location.path == path && !location.isBucket)
        }
    }

    @Test("a group that retention has overtaken is named, because its new offset hides that")
    func overtakenGroup() async throws {
        await source("topic create a")
        await source("produce a", input: "1\n2\n3\n")
        await source("group reset-offsets slow --topic a --to-earliest --execute")
        await source("group reset-offsets fast --topic a --to-offset 2 --execute")
        await source("topic delete-records a --before 2 --execute")
        await source("backup \(path)")
        let errors = await source.run("restore \(path) --check").errors
        #expect(errors.contains("deleted before group \"slow\"") && !errors.contains("\"fast\""))
    }

    @Test("a restore keeps the records that its topics' retention would delete")
    func expiredRecords() async throws {
        let old = #"{"value":"old","timestamp":1000}"# + "\n"
        await source("topic create a --config retention.ms=86400000")
        await source("topic create fresh --config retention.ms=86400000")
        await source("topic create forever")
        await source("produce a --from-json", input: old + old + #"{"value":"new"}"#)
        await source("topic create stale --config retention.ms=86400000")
        await source("produce stale --from-json", input: old)
        await source("produce fresh", input: "new\n")
        await source("produce forever --from-json", input: old)
        await source("backup \(path)")
        let check = await source.run("restore \(path) --check --json")
        #expect(try check.objects().first?["expiredRecords"] as? Int == 3)
        for (flags, retention) in [("", "86400000"), ("--keep-expired", "-1")] {
            let target = try Desk(["log.retention.check.interval.ms=10"])
            let outcome = await target.run("restore \(path) \(flags)")
            #expect(
                outcome.code == .success && outcome.errors.contains("topic \"a\" has 2 records"))
            #expect(outcome.errors.contains("counts from the restore") == flags.isEmpty)
            for (name, expected) in [("a", retention), ("fresh", "86400000")] {
                let settings = try await target.withCluster {
                    try await Admin($0).settings(of: .topic(name))
                }
                let own = settings.values { $0.source == .own }
                #expect(own["retention.ms"] == expected)
                #expect((own["retention.start.timestamp"] != nil) == (name == "a" && flags.isEmpty))
            }
            // Two rounds of retention pass.
            await target("topic create witness --config retention.ms=1")
            for _ in 0..<2 {
                await target("produce witness --from-json", input: old)
                try await eventually { await target.run("consume witness").output.isEmpty }
            }
            #expect(await target("consume stale") == ["old"])
        }
    }

    @Test("a cluster with an ACL or a quota that the backup lacks is refused before it changes")
    func surplusRights() async throws {
        let (original, standby) = (try Desk.forBackups(), try Desk.forBackups())
        await original("produce a", input: "1\n")
        await original("acl add --allow User:stayer --operation read --topic a")
        await original("quota set --user stayer producer_byte_rate=1000000")
        try await eventually { await original("quota list").count == 2 }
        await original("backup \(path)")
        for user in ["stayer", "leaver"] {
            await standby("acl add --allow User:\(user) --operation read --topic a")
            await standby("quota set --user \(user) producer_byte_rate=2000000")
        }
        try await eventually { await standby("quota list").count == 3 }

        let refused = await standby.run("restore \(path)")
        #expect(refused.code == .failed && !refused.errors.contains("stayer"))
        #expect(refused.errors.contains("ACL allow User:leaver from * to read literal topic a"))
        #expect(refused.errors.contains("quota producer_byte_rate of user leaver"))
        #expect(await standby("topic list --names").isEmpty)

        await standby("restore \(path) --topic *")
        await standby("acl remove --principal User:leaver --execute")
        await standby("quota unset --user leaver producer_byte_rate")
        await standby("topic delete a --execute")
        try await eventually { await standby("topic list --names").isEmpty }
        await standby("restore \(path)")
        for line in ["acl list", "quota list"] { #expect(await standby(line) == original(line)) }
    }

    @Test("a password that the backup lacks is refused if the backup's ACLs give its user rights")
    func surplusUsers() async throws {
        let (original, standby) = (try Desk.forBackups(), try Desk.forBackups())
        await original("produce a", input: "1\n")
        for user in ["stayer", "leaver"] {
            await original("acl add --allow User:\(user) --operation read --topic a")
        }
        await original("user set stayer", input: "hush\n")
        try await eventually { await original("user list").joined().contains("stayer") }
        await original("backup \(path)")
        for user in ["stayer", "leaver", "node"] {
            await standby("user set \(user)", input: "hush\n")
        }
        try await eventually { await standby("user list").joined().contains("node") }

        let refused = await standby.run("restore \(path)")
        #expect(refused.code == .failed)
        #expect(
            refused.errors.contains("1 right that the backup lacks: the password of user leaver;"))
        await standby("user delete leaver --execute")
        try await eventually { await !standby("user list").joined().contains("leaver") }
        let restored = await standby.run("restore \(path)")
        #expect(restored.code == .success && restored.errors.contains("can still log in: node\n"))
    }

    @Test("a record that the console's export marked as truncated is not produced")
    func truncatedRecord() async throws {
        let lines = [#"{"value":"whole","truncated":false}"#, #"{"value":"pa","truncated":true}"#]
        let outcome = await source.run(
            "produce a --from-json", input: lines.joined(separator: "\n"))
        #expect(outcome.code == .failed && outcome.errors.contains("line 2 is marked as truncated"))
        #expect(await source("consume a") == ["whole"])
    }
}
