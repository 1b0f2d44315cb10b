import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusReplication
@testable import ApusServer

@Suite("The last copy of a record is never evicted") struct LastCopyTests {
    @Test("what the bucket has lost is uploaded again first", arguments: [".piece", ".manifest"])
    func lostBeforeEviction(ending: String) async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t", ["local.retention.bytes": "-1"])
            try await cluster.archive(0..<20)
            try cluster.removeObjects(cluster.objects(ending))
            try await cluster.restart()
            try await cluster.set(["local.retention.bytes": "0"], of: "t")
            try await cluster.evict("t")
            try #require(!cluster.objects(ending).isEmpty)
            #expect(try await cluster.read("t") == Array(0..<20))
        }
    }

    @Test("a bucket that has gone since the last upload stops eviction")
    func goneBeforeEviction() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t", ["local.retention.bytes": "-1"])
            try await cluster.archive(0..<20)
            try cluster.breakBucket()
            try await cluster.set(["local.retention.bytes": "0"], of: "t")
            try await cluster.retry(until: "the broker has evicted, or has noticed") {
                try cluster.log(of: "t").logStartOffset > .zero || cluster.backlog().problem != nil
            }
            #expect(try cluster.log(of: "t").logStartOffset == .zero)
            try cluster.mendBucket()
            try await cluster.evict("t")
        }
    }
}
