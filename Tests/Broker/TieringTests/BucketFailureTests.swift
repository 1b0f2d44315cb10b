import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusServer

@Suite("The bucket may fail") struct BucketFailureTests {
    @Test("writes, local reads and DeleteRecords go on, and nothing unarchived is evicted")
    func away() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<20, to: "t")
            try await cluster.evict("t")
            await cluster.stop(1)
            try cluster.breakBucket()
            try await cluster.start(1)
            try await cluster.write(20..<40, to: "t")
            try await cluster.retry(until: "the problem is logged") {
                cluster.log.contains { $0.contains("remote.storage.url") }
            }
            #expect(try await cluster.read("t", from: 20) == Array(20..<40))
            try await cluster.retry(until: "the read fails") {
                let code = try await cluster.fetch([("t", 0, 0)], wait: 20)[0].errorCode
                #expect(code == 0 || code == ErrorCode.kafkaStorageError.rawValue)
                return code != 0
            }
            // The error does not end the wait.
            let waited = try await ContinuousClock().measure {
                _ = try await cluster.fetch([("t", 0, 0)], wait: 200)
            }
            #expect(waited >= .milliseconds(190))
            try await cluster.deleteRecords(of: "t", before: 3)
            let outOfRange = ErrorCode.offsetOutOfRange.rawValue
            #expect(try await cluster.fetch([("t", 0, 2)])[0].errorCode == outOfRange)
            #expect(try cluster.log(of: "t").logStartOffset == Offset(20))
            try await cluster.retry(until: "the problem is known") {
                try cluster.backlog().problem != nil
            }
            try await cluster.retry(until: "the lag is known") {
                try cluster.backlog().partitions.first?.bytes ?? 0 >= 20 * 60
            }
            try cluster.mendBucket()
            try await cluster.evict("t")
            #expect(try await cluster.read("t", from: 3) == Array(3..<40))
            try await cluster.retry(until: "no lag") { try cluster.backlog().partitions.isEmpty }
        }
    }

    @Test("a directory that is unmounted while the broker runs gets no piece and no commit")
    func emptied() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<3, to: "t")
            try await cluster.evict("t")
            let folder = try #require(try cluster.view().image.archiveFolder).name
            let files = PosixFileSystem()
            try files.rename(cluster.bucket, to: cluster.bucket + ".old")
            try await cluster.write(3..<30, to: "t")
            try await cluster.retry(until: "the problem is known") {
                try cluster.backlog().problem?.contains("nothing is uploaded or evicted") == true
            }
            // Mounting it again would hide these before their commit.
            #expect(try files.attributes("\(cluster.bucket)/\(folder)/logs") == nil)
            #expect(try cluster.head(of: "t")?.end == Offset(3))
            #expect(try await cluster.read("t", from: 3) == Array(3..<30))
        }
    }

    @Test("a slow download holds up no local partition, and outlasts the fetches that wait for it")
    func slow() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.create("local", ["remote.storage.enable": "false"])
            try await cluster.write(0..<20, to: "t")
            try await cluster.write(0..<1, to: "local")
            try await cluster.evict("t")
            let rate = "remote.log.manager.fetch.max.bytes.per.second"
            try await cluster.set([rate: "1"], of: "", .broker)
            try await cluster.restart()
            let both = try await cluster.fetch([("t", 0, 0), ("local", 0, 0)])
            #expect(both.map(\.bytes.isEmpty) == [true, false])
            #expect(both.map(\.errorCode) == [0, 0])
            try await cluster.set([rate: "100000"], of: "", .broker)
            try await cluster.retry(until: "the records come") {
                try await !cluster.fetch([("t", 0, 0)], wait: 0)[0].bytes.isEmpty
            }
        }
    }

    @Test("a directory inside a log directory is refused, however it is spelled")
    func insideLogDirectory() async throws {
        try await TieredCluster.run { cluster in
            cluster.settings["remote.storage.url"] = "file://\(cluster.bucket)/.././1a/bucket"
            let error = await #expect(throws: (any Error).self) { try await cluster.restart() }
            #expect(error.map { "\($0)" }?.contains("is in the log directory") == true)
        }
    }

    @Test(
        "a wrong URL stops the start with one sentence, which has no secret",
        arguments: ["ftp://host/bucket", "https://key:hunter2@host/bucket", "s3://"])
    func wrongURL(url: String) async throws {
        let error = await #expect(throws: (any Error).self) {
            try await TieredCluster.run(["remote.storage.url": url]) { _ in }
        }
        let text = error.map { "\($0)" } ?? ""
        #expect(text.contains("remote.storage.url cannot be used") && !text.contains("hunter2"))
    }
}
