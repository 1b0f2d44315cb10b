import ApusCoordination
import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusServer

@Suite("Replicas continue the archive") struct TieredReplicaTests {
    @Test("a new replica copies only the tail, and leads with the archive's producers and epochs")
    func newReplica() async throws {
        try await TieredCluster.run(nodes: 2, ["log.local.retention.bytes": "-1"]) { cluster in
            try await cluster.create("t")
            try await cluster.produce(batch(0, producer: 5), to: "t")
            try await cluster.produce(batch(1, producer: 7, inTransaction: true), to: "t")
            try await cluster.write(2..<30, to: "t")
            try await cluster.retry(until: "archived") {
                try cluster.head(of: "t")?.end == Offset(30)
            }
            try await cluster.set(["remote.log.copy.disable": "true"], of: "t")
            try await cluster.write(30..<33, to: "t")
            try await cluster.assign([2])
            try await cluster.retry(until: "2 leads") {
                try cluster.view(2).partition("t", 0).isLeading
            }

            let log = try cluster.log(of: "t", on: 2)
            #expect(try log.logStartOffset == Offset(30))
            #expect(try log.leaderEpoch(of: .zero) == LeaderEpoch(0))
            #expect(
                try await cluster.produce(batch(0, producer: 5), to: "t", on: 2).baseOffset == 0)
            #expect(try await cluster.read("t", committed: true, on: 2) == [0])
            try await cluster.endTransaction(of: 7, in: "t", commits: false, on: 2)
            #expect(try await cluster.read("t", committed: true, on: 2) == [0] + Array(2..<33))
        }
    }

    @Test(
        "a replica that was away installs, as a follower and as the winner of an unclean election")
    func laggingReplica() async throws {
        try await TieredCluster.run(nodes: 3) { cluster in
            try await cluster.create("t", on: [2, 3])
            try await cluster.write(0..<2, to: "t", on: 2)
            try await cluster.set(["local.retention.bytes": "-1"], of: "t")
            try await cluster.write(2..<4, to: "t", on: 2)
            await cluster.stop(3)
            try await cluster.set(["local.retention.bytes": "0"], of: "t")
            try await cluster.write(4..<20, to: "t", on: 2)
            try await cluster.evict("t", on: 2)
            try await cluster.start(3)
            try await cluster.retry(until: "3 is in sync") {
                try cluster.view().image.topic(named: "t")?.partitions[0].isr.count == 2
            }
            #expect(try cluster.log(of: "t", on: 3).logStartOffset == Offset(20))

            await cluster.stop(3)
            try await cluster.write(20..<40, to: "t", on: 2)
            try await cluster.evict("t", on: 2)
            await cluster.stop(2)
            try cluster.breakBucket()
            try await cluster.start(3)
            var election = ElectLeadersRequest()
            (election.electionType, election.topicPartitions) = (1, nil)
            try await cluster.retry(until: "3 is elected") {
                _ = try await cluster.send(election, 2)
                return try cluster.view(3).partition("t", 0).isLeading
            }
            // It would use archived offsets again.
            let refused = try await cluster.produce(batch(40), to: "t", on: 3).errorCode
            #expect(refused == ErrorCode.notLeaderOrFollower.rawValue)
            try cluster.mendBucket()
            try await cluster.retry(until: "3 takes writes") {
                try await cluster.produce(batch(40), to: "t", on: 3).errorCode == 0
            }
            #expect(try await cluster.read("t", on: 3) == Array(0...40))
        }
    }

    @Test("a segment that is lost from the disk is read from the archive")
    func lostSegment() async throws {
        let settings = [
            "log.local.retention.bytes": "-1", "log.retention.check.interval.ms": "600000",
        ]
        try await TieredCluster.run(settings) { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<30, to: "t")
            try await cluster.retry(until: "archived") {
                try cluster.head(of: "t")?.end == Offset(30)
            }
            let log = try cluster.log(of: "t")
            let lost =
                log.directoryPath + "/" + LogFileName.name(try log.segments[1].baseOffset, .log)
            await cluster.stop(1)
            try PosixFileSystem().remove(lost)
            try await cluster.start(1)
            try await cluster.retry(until: "all is read") {
                try await cluster.read("t") == Array(0..<30)
            }
        }
    }

    @Test("only the leader changes a head, and only that of the topic's present archive")
    func heads() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<3, to: "t")
            try await cluster.evict("t")
            let old = try #require(try cluster.head(of: "t"))
            var deletion = DeleteTopicsRequest()
            (deletion.topicNames, deletion.timeoutMs) = (["t"], HangDeadline.requestMilliseconds)
            #expect(try await cluster.send(deletion, 5).responses[0].errorCode == 0)
            try await cluster.create("t")
            try await cluster.write(7..<9, to: "t")
            try await cluster.evict("t")
            #expect(try await cluster.read("t") == [7, 8])

            let (view, head) = (try cluster.view(), try #require(try cluster.head(of: "t")))
            var (next, skipping) = (head, head)
            (next.version, next.end) = (head.version + 1, Offset(5))
            (skipping.version, skipping.end) = (head.version + 2, Offset(5))
            let cases: [(ArchiveHead, epoch: Int32, ErrorCode)] = [
                (head, 0, .noError), (next, 1, .fencedLeaderEpoch),
                (skipping, 0, .invalidUpdateVersion), (old, 0, .invalidUpdateVersion),
            ]
            let partition = try view.partition("t", 0)
            var request = AlterArchivesRequest()
            request.brokerId = 1
            request.brokerEpoch = try #require(view.image.broker(BrokerID(1))).epoch.rawValue
            request.changes = cases.map {
                .init(.append, $0.0, of: partition, in: LeaderEpoch($0.1))
            }
            let controller = try cluster.node().calls.broker.controller
            let response = try await withCheckedThrowingContinuation { continuation in
                controller.ask(request) { continuation.resume(with: $0) }
            }
            #expect(response.errorCodes == cases.map(\.2.rawValue))
            #expect(try cluster.head(of: "t") == head)
        }
    }

    @Test("a leader adopts the uploads that its metadata has lost")
    func lostMetadata() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<10, to: "t")
            try await cluster.evict("t")
            await cluster.stop(1)
            let files = PosixFileSystem()
            let metadata = cluster.directory + "/1a/__cluster_metadata-0"
            let old = try files.list(metadata).map { name in
                (name, try files.readAll(metadata + "/" + name, limit: 1 << 24))
            }
            let points = cluster.directory + "/1a/recovery-point-offset-checkpoint"
            let oldPoints = try files.readAll(points, limit: 1 << 20)
            try await cluster.start(1)
            try await cluster.write(10..<30, to: "t")
            try await cluster.evict("t")
            await cluster.stop(1)
            for name in try files.list(metadata) { try files.remove(metadata + "/" + name) }
            for (name, bytes) in old { try files.replace(metadata + "/" + name, with: bytes) }
            try files.replace(points, with: oldPoints)
            try await cluster.start(1)
            try await cluster.retry(until: "adopted") {
                // A catalog from the lost time looks like another cluster's.
                if try cluster.view().image.archiveFolder?.state == .halted {
                    let resume = ManageArchiveRequest.with {
                        $0.command = ArchiveCommand.resume.rawValue
                    }
                    _ = try await cluster.send(resume, 0)
                }
                return try cluster.head(of: "t")?.end == Offset(30)
            }
            try await cluster.write(30..<32, to: "t")
            #expect(try await cluster.read("t") == Array(0..<32))
        }
    }
}
