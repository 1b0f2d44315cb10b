import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusServer

@Suite("The bucket may lose objects") struct LostObjectTests {
    @Test("a read of a lost piece is reported, and goes on once the piece is skipped")
    func lostPiece() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.archive(0..<20)
            try await cluster.evict("t")
            try cluster.removeObjects(cluster.objects(".piece"))
            try await cluster.restart()
            try await cluster.retry(until: "the loss is named") {
                _ = try await cluster.fetch([("t", 0, 0)], wait: 20)
                return try cluster.archives().troubles.contains {
                    $0.kind == .archiveLoss && $0.name.contains("t-0")
                        && $0.name.contains(".piece for offsets 0 to")
                }
            }
            #expect(try cluster.archives().areReadsFailing)
            // The last piece is among the lost ones.
            try await cluster.archive(20..<30)
            try await cluster.evict("t")
            #expect(try await cluster.verify(.skipLost).losses.allSatisfy(\.isRepaired))
            #expect(try cluster.archives().losses.isEmpty)
            #expect(try await cluster.readEventually() == Array(20..<30))
        }
    }

    @Test("a read has a lost manifest rebuilt from the pieces")
    func lostManifest() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.archive(0..<30)
            try await cluster.evict("t")
            try cluster.removeObjects(cluster.objects(".manifest"))
            try await cluster.restart()
            #expect(try await cluster.readEventually() == Array(0..<30))
        }
    }

    @Test("a follower repairs what its leader no longer has")
    func follower() async throws {
        try await TieredCluster.run(nodes: 2) { cluster in
            try await cluster.create("t", ["local.retention.bytes": "-1"], on: [1, 2])
            try await cluster.archive(0..<20)
            let (log, head) = (try cluster.log(of: "t"), try #require(try cluster.head(of: "t")))
            try log.evict(
                under: head, keepingBytes: 0, milliseconds: -1,
                now: ClusterTime(soleClock: Timestamp(0)))
            try cluster.removeObjects(cluster.objects(".piece"))
            #expect(try await cluster.verify(on: 1).losses.contains { !$0.isRepaired })
            try await cluster.retry(until: "the follower has repaired it") {
                try await cluster.verify(on: 2).losses.allSatisfy(\.isRepaired)
            }
            #expect(try await cluster.readEventually() == Array(0..<20))
        }
    }

    @Test("a replica that comes back uploads its last copy before it installs the archive")
    func returningReplica() async throws {
        try await TieredCluster.run(nodes: 2) { cluster in
            try await cluster.create("t", ["local.retention.bytes": "-1"], on: [1, 2])
            try await cluster.archive(0..<20)
            let (early, end) = (cluster.objects(".piece"), Offset(20))
            await cluster.stop(2)
            // No piece that is evicted is replaced by a longer one.
            try await cluster.set(["local.retention.bytes": "0"], of: "t")
            try await cluster.evict("t")
            try await cluster.archive(20..<30)
            try await cluster.evict("t")
            try cluster.removeObjects(early)
            try await cluster.start(2)
            try await cluster.retry(until: "it has installed") {
                try cluster.log(of: "t", on: 2).logEndOffset > end
            }
            #expect(try await cluster.readEventually() == Array(0..<30))
        }
    }

    @Test("an emptied directory is filled again when the operator says so")
    func recreated() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t", ["local.retention.bytes": "-1"])
            try await cluster.archive(0..<20)
            try PosixFileSystem().rename(cluster.bucket, to: cluster.bucket + ".old")
            try await cluster.write(20..<30, to: "t")
            try await cluster.retry(until: "the advice is given") {
                try cluster.archives().troubles.contains { $0.name.contains("archive recreate") }
            }
            #expect(try await cluster.verify(.recreate).isRecreated)
            #expect(try await !cluster.verify(.recreate).isRecreated)
            try await cluster.set(["local.retention.bytes": "0"], of: "t")
            try await cluster.evict("t")
            #expect(try await cluster.read("t") == Array(0..<30))
        }
    }

    @Test("a lost identity is written again beside the cluster's newest catalog")
    func lostIdentity() async throws {
        let settings = ["internal.remote.storage.catalog.interval.ms": "20"]
        try await TieredCluster.run(settings) { cluster in
            try await cluster.create("t")
            try await cluster.archive(0..<3)
            try await cluster.retry(until: "there is a catalog") {
                cluster.objects("").contains { $0.contains("/catalogs/") }
            }
            try cluster.removeObjects(cluster.objects("/identity"))
            try await cluster.archive(3..<6)
            #expect(cluster.objects("/identity").count == 1)
        }
    }
}

extension TieredCluster {
    fileprivate func archives() throws -> ArchiveService {
        try #require(node().calls.broker.archives)
    }

    /// For all offsets of topic "t".
    fileprivate func verify(_ action: VerifyAction = .verify, on id: Int = 1) async throws
        -> VerifyArchiveResponse
    {
        var request = VerifyArchiveRequest()
        (request.action, request.topic, request.endOffset) = (action.rawValue, "t", .max)
        (request.run, request.timeoutMs) = (.random(PosixRandom()), 1000)
        while true {
            let response = try await send(request, 0, to: id)
            if response.errorCode == 0 { return response }
            guard response.errorCode == ErrorCode.requestTimedOut.rawValue else {
                throw Failure(text: response.errorMessage ?? "\(response.errorCode)")
            }
        }
    }
}
