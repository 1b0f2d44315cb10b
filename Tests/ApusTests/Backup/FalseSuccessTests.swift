internal import ApusArguments
internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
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

    @Test("records that retention would delete are pointed out, and can be kept")
    func expiredRecords() async throws {
        let old = #"{"value":"old","timestamp":1000}"# + "\n"
        await source("topic create a --config retention.ms=86400000")
        await source("topic create fresh --config retention.ms=86400000")
        await source("topic create forever")
        await source("produce a --from-json", input: old + old + #"{"value":"new"}"#)
        await source("produce fresh", input: "new\n")
        await source("produce forever --from-json", input: old)
        await source("backup \(path)")
        let check = await source.run("restore \(path) --check --json")
        #expect(try check.objects().first?["expiredRecords"] as? Int == 2)
        for (flags, retention) in [("", "86400000"), ("--keep-expired", "-1")] {
            let target = try Desk()
            let outcome = await target.run("restore \(path) \(flags)")
            #expect(
                outcome.code == .success && outcome.errors.contains("topic \"a\" has 2 records"))
            #expect(outcome.errors.contains("--keep-expired") == flags.isEmpty)
            #expect(outcome.output.contains("2 records past retention") == flags.isEmpty)
            for (name, expected) in [("a", retention), ("fresh", "86400000")] {
                let settings = try await target.withCluster {
                    try await Admin($0).settings(of: .topic(name))
                }
                #expect(settings.values { $0.source == .own }["retention.ms"] == expected)
            }
        }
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
