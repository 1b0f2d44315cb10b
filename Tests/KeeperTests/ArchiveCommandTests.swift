import ApusBrokerHarness
import ApusPrimitives
import ApusTestSupport
import Foundation
import Testing

@testable import apus

@Suite("apus archive")
struct ArchiveCommandTests {
    /// A directory that serves as a bucket.
    private final class Bucket {
        let path = "/tmp/apus-bucket-\(UUID128.random(PosixRandom()))"

        init() throws { try PosixFileSystem().createDirectory(path) }
        deinit { PosixFileSystem().removeTree(path) }

        func broker() throws -> TestBroker {
            try TestBroker([
                "remote.storage.url=file://\(path)", "remote.storage.interval.ms=20",
                "internal.remote.storage.append.interval.ms=20",
                "internal.remote.storage.catalog.interval.ms=50",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:ANONYMOUS",
            ])
        }

        func holds(_ text: String) -> Bool {
            (FileManager.default.subpaths(atPath: path) ?? []).contains {
                FileManager.default.contents(atPath: "\(path)/\($0)")?.range(of: Data(text.utf8))
                    != nil
            }
        }
    }

    private struct Unexpected: Error { let text: String }

    /// Returns both streams, with single spaces between words.
    private func run(_ line: String, input: String = "", at broker: TestBroker) async -> (
        code: ExitCode, text: String
    ) {
        let shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([Bytes(input)])),
            output: Output(.memory),
            errors: Output(.memory), workingDirectory: "/")
        let words = "\(line) -b \(broker.address) --timeout 10m".split(separator: " ").map(
            String.init)
        let code = await Apus.run(words, shell)
        let text = (shell.output.contents.text ?? "") + (shell.errors.contents.text ?? "")
        return (code, text.split(separator: " ").joined(separator: " "))
    }

    private func expect(
        _ line: String, input: String = "", at broker: TestBroker, _ code: ExitCode = .success,
        says words: String...
    ) async throws {
        let outcome = await run(line, input: input, at: broker)
        guard outcome.code == code, words.allSatisfy({ outcome.text.contains($0) }) else {
            throw Unexpected(text: "\(line): \(outcome)")
        }
    }

    private func wait(for line: String, at broker: TestBroker, toSay words: String...) async throws
    {
        let deadline = Date(timeIntervalSinceNow: Double(HangDeadline.seconds))
        while true {
            let text = await run(line, at: broker).text
            if words.allSatisfy({ text.contains($0) }) { return }
            if Date() > deadline { throw Unexpected(text: "\(line): \(text)") }
        }
    }

    private func fill(_ broker: TestBroker) async throws {
        try await expect(
            "topic create orders --partitions 1 --config retention.ms=987654321", at: broker)
        try await expect(
            "topic create prices --partitions 1 --config cleanup.policy=compact", at: broker)
        try await expect("produce orders", input: "a\nb\nc\n", at: broker)
        try await expect("acl add --allow User:alice --producer --topic orders", at: broker)
        try await expect("quota set --user alice producer_byte_rate=4321", at: broker)
        try await expect("user set keyholder", input: "hush\n", at: broker)
        try await expect(
            "config set --all-brokers listener.name.x.ssl.key.password=swordfish", at: broker)
        try await wait(for: "archive status", at: broker, toSay: "active", "orders 1 3 ")
        try await expect(
            "group reset-offsets billing --topic orders --to-offset 2 --execute", at: broker)
    }

    @Test("a new cluster takes the folder over, which halts the old one until it is resumed")
    func takeover() async throws {
        let bucket = try Bucket()
        let (old, new) = (try bucket.broker(), try bucket.broker())
        try await expect("archive status", at: new, says: "is unused")
        try await expect(
            "archive restore", at: new, .failed, says: "has no catalog of another cluster")
        try await fill(old)
        try await wait(for: "archive restore", at: new, toSay: "groups 1", "orders 1 3 ")
        #expect(!bucket.holds("swordfish") && !bucket.holds("keyholder") && bucket.holds("billing"))
        try await expect("archive restore --execute", at: old, .failed, says: "has orders, prices")
        try await expect(
            "archive restore --folder ../x", at: new, .failed, says: "no catalog in folder")
        try await expect(
            "archive restore", at: new, says: "from a backup: prices", "apus user set: 1",
            "ssl.key.password",
            "nothing was changed")

        try await expect("archive restore --execute", at: new, says: "is restored")
        try await expect("archive restore --execute", at: new, says: "is already restored")
        try await expect("produce orders", input: "d\n", at: new)
        try await expect("consume orders --format %o:%s,", at: new, says: "0:a,1:b,2:c,3:d,")
        try await expect("group describe billing", at: new, says: "orders 0 2 4")
        try await expect("config get --topic orders", at: new, says: "987654321")
        try await expect("acl list", at: new, says: "User:alice")
        try await expect("quota list", at: new, says: "4321")
        try await expect("archive status --json", at: new, says: "\"state\":\"active\"")

        try await wait(for: "cluster", at: old, toSay: "the archive is halted")
        try await expect("archive status", at: old, .failed, says: "halted", "apus archive resume")
        try await expect("archive resume", at: new, says: "is not halted")
        new.stop()
        try await expect("archive resume", at: old, says: "has resumed")
        try await wait(for: "archive status", at: old, toSay: "active")
    }

    @Test("a broker without a bucket is named")
    func withoutBucket() async throws {
        let broker = try TestBroker()
        for command in ["status", "restore", "resume"] {
            try await expect("archive \(command)", at: broker, .failed, says: "remote.storage.url")
        }
    }
}
