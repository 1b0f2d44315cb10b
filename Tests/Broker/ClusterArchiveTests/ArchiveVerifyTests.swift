import ApusBrokerHarness
import ApusHealth
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Foundation
import Testing

@testable import apus

@Suite("apus archive verify")
struct ArchiveVerifyTests {
    @Test("names a damaged piece that no disk has, and its advice makes the cluster healthy again")
    func lostPiece() async throws {
        let directory = "/tmp/apus-bucket-\(UUID128.random(PosixRandom()))"
        let bucket = directory + "/bucket"
        defer { PosixFileSystem().removeTree(directory) }
        let broker = try TestBroker([
            "remote.storage.url=file://\(bucket)", "remote.storage.interval.ms=20",
            "internal.remote.storage.append.interval.ms=20", "log.local.retention.bytes=0",
            "internal.remote.storage.small.piece.bytes=2", "log.dirs=\(directory)/data",
        ])
        func run(_ line: String, input: String = "") async -> (code: ExitCode, text: String) {
            let shell = Shell(
                files: PosixFileSystem(), input: Input(.memory([Bytes(input)])),
                output: Output(.memory), errors: Output(.memory), workingDirectory: "/")
            let words = "\(line) -b \(broker.address) --timeout 10m".split(separator: " ")
            let code = await Apus.run(words.map(String.init), shell)
            return (code, (shell.output.contents.text ?? "") + (shell.errors.contents.text ?? ""))
        }
        _ = await run("topic create t --partitions 1")
        _ = await run("produce t", input: "a\n")
        let segment = "\(directory)/data/t-0/00000000000000000000.log"
        try await eventually("\(directory) is not evicted") {
            guard FileManager.default.fileExists(atPath: segment) else { return true }
            _ = await run("archive status")
            return false
        }
        #expect(
            await run("archive verify") == (
                .success, "partitions 1  objects 2  repaired 0  lost 0\n"
            ))

        let key = try #require(
            FileManager.default.subpaths(atPath: bucket)?.first { $0.hasSuffix(".piece") })
        try PosixFileSystem().open("\(bucket)/\(key)", .readWrite).write(Bytes("?"), at: 30)
        #expect(await run("archive verify --quick").code == .success)
        let verified = await run("archive verify")
        #expect(verified.code == .failed && verified.text.contains("t-0: lost: the object \(key)"))
        #expect(verified.text.contains("apus archive skip-lost --topic t"))
        for line in ["cluster", "archive status"] {
            let outcome = await run(line)
            #expect(outcome.code == .failed && outcome.text.contains(key), "\(outcome)")
        }
        #expect(await run("archive skip-lost --topic t").text.contains("nothing was changed"))
        #expect(await run("archive verify --json").text.contains("\"lost\":[{\"key\":\"\(key)\""))
        #expect(await run("archive skip-lost --topic t --execute").code == .success)
        #expect(await run("archive verify").code == .success)
        #expect(await run("cluster").code == .success)
    }

    @Test("a loss is one problem however many replicas know it, and failing reads become one")
    func findings() {
        var facts = ClusterFacts()
        let loss = BrokerTrouble(.archiveLoss, "t-0 lacks a piece")
        facts.troubles = [
            (BrokerID(1), [loss, BrokerTrouble(.archiveReadsFail, "cannot read", 2)]),
            (BrokerID(2), [loss, BrokerTrouble(.archiveReadsFail, "cannot read", 40)]),
        ]
        #expect(facts.findings.map(\.severity).filter { $0 == .problem }.count == 2)
        #expect(facts.findings.count == 3)
    }
}
