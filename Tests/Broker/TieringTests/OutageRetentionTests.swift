import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusServer

@Suite("A topic's own retention works while the bucket is away") struct OutageRetentionTests {
    private static let settings = ["log.retention.check.interval.ms": "50"]

    /// After the restart nothing of the archives is cached.
    private func beginOutage(_ cluster: TieredCluster) async throws {
        await cluster.stop(1)
        try cluster.breakBucket()
        try await cluster.start(1)
    }

    private func recentBatch() throws -> Bytes {
        var builder = RecordBatchBuilder()
        builder.append(timestamp: PosixClock().wall(), key: nil, value: nil)
        return try builder.build()
    }

    @Test("records expire by age, but not while an evicted one before them is young")
    func age() async throws {
        try await TieredCluster.run(Self.settings) { cluster in
            let topics = ["young", "old"]
            for topic in topics { try await cluster.create(topic) }
            try await cluster.produce(recentBatch(), to: "young")
            for topic in topics { try await cluster.write(0..<10, to: topic) }
            for topic in topics { try await cluster.evict(topic) }
            try await beginOutage(cluster)
            for topic in topics {
                try await cluster.write(10..<30, to: topic)
                try await cluster.set(["retention.ms": "3600000"], of: topic)
            }
            try await cluster.retry(until: "the disk is freed") {
                try cluster.log(of: "old").firstStoredOffset > Offset(20)
            }
            #expect(try await cluster.offset(at: -2, of: "young") == 0)
            #expect(try await cluster.read("young", from: 11) == Array(10..<30))
        }
    }

    @Test("records beyond retention.bytes go, and uploads go on afterwards")
    func size() async throws {
        try await TieredCluster.run(Self.settings) { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<10, to: "t")
            try await cluster.evict("t")
            try await beginOutage(cluster)
            try await cluster.write(10..<50, to: "t")
            try await cluster.set(["retention.bytes": "1000"], of: "t")
            try await cluster.retry(until: "the disk is freed") {
                try cluster.log(of: "t").sizeInBytes < 1500
            }
            #expect(try cluster.log(of: "t").sizeInBytes >= 1000)
            try await cluster.set(["retention.bytes": "-1"], of: "t")
            try cluster.mendBucket()
            try await cluster.evict("t")
            let start = try await cluster.offset(at: -2, of: "t")
            #expect(try await cluster.read("t", from: start) == Array(Int(start)..<50))
        }
    }

    @Test("a log that has all records expires the first ones before the whole archive has expired")
    func nothingEvicted() async throws {
        try await TieredCluster.run(Self.settings) { cluster in
            try await cluster.create("t", ["local.retention.bytes": "-2"])
            try await cluster.write(0..<20, to: "t")
            try await cluster.produce(recentBatch(), to: "t")
            try await cluster.retry(until: "all is archived") {
                try cluster.head(of: "t")?.end == Offset(21)
            }
            try await beginOutage(cluster)
            try await cluster.retry(until: "it leads") {
                try await cluster.offset(at: -2, of: "t") == 0
            }
            try await cluster.set(["retention.ms": "3600000"], of: "t")
            try await cluster.retry(until: "the disk is freed") {
                try cluster.log(of: "t").firstStoredOffset > Offset(10)
            }
            #expect((11...20).contains(try await cluster.offset(at: -2, of: "t")))
        }
    }
}
