import ApusBrokerHarness
import ApusPrimitives
import ApusTestSupport
import Foundation
import Testing

@testable import apus

@Suite("The size of a tiered topic")
struct TopicSizeTests {
    @discardableResult
    private func run(_ line: String, input: String = "", at broker: TestBroker) async -> String {
        let shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([Bytes(input)])),
            output: Output(.memory), errors: Output(.memory), workingDirectory: "/")
        let words = "\(line) -b \(broker.address) --timeout 10m".split(separator: " ")
        #expect(await Apus.run(words.map(String.init), shell) == .success, "\(line)")
        return shell.output.contents.text ?? ""
    }

    /// Repeats the command until its output has the text.
    private func wait(for line: String, toSay text: String, at broker: TestBroker) async throws {
        var output = ""
        try await eventually(output) {
            output = await run(line, at: broker)
            return output.contains(text)
        }
    }

    @Test("topic list counts each record once, whether it is in the bucket, on the disk or in both")
    func list() async throws {
        let bucket = "/tmp/apus-bucket-\(UUID128.random(PosixRandom()))"
        try PosixFileSystem().createDirectory(bucket)
        defer { PosixFileSystem().removeTree(bucket) }
        let broker = try TestBroker([
            "remote.storage.url=file://\(bucket)", "remote.storage.interval.ms=20",
            "internal.remote.storage.append.interval.ms=20", "log.retention.check.interval.ms=50",
        ])
        defer { broker.stop() }
        func expect(_ bytes: Int, local: Int) async throws {
            let text = #""bytes":\#(bytes),"localBytes":\#(local),"#
            try await wait(for: "topic list --json", toSay: text, at: broker)
        }
        // A batch's header, and a record with one byte.
        let batch = 61 + 8
        await run("topic create t --partitions 1", at: broker)
        await run("produce t", input: "a\n", at: broker)
        try await wait(for: "archive status --json", toSay: #""offsets":1"#, at: broker)
        try await expect(batch, local: batch)
        await run("config set --topic t local.retention.bytes=0", at: broker)
        try await expect(batch, local: 0)
        await run("config set --topic t remote.log.copy.disable=true", at: broker)
        await run("produce t", input: "b\n", at: broker)
        try await expect(2 * batch, local: batch)
    }
}
