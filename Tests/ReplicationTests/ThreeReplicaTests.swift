import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusReplication

@Suite("Three replicas without a server")
struct ThreeReplicaTests {
    @Test("an acknowledged record is on every replica")
    func acknowledged() throws {
        let cluster = try ReplicaCluster()
        #expect(try cluster[1].produce("a")() == .noError)
        for node in cluster.nodes { #expect(try node.values() == ["a"]) }
    }

    @Test("a deposed leader fails its waiting producer, and truncates the record")
    func deposed() throws {
        let cluster = try ReplicaCluster()
        #expect(try cluster[1].produce("a")() == .noError)
        for id in [2, 3] { try cluster[id].setFetching(false) }
        let unreplicated = try cluster[1].produce("lost")
        try cluster.elect(2)
        #expect(try unreplicated() == .notLeaderOrFollower)
        let next = try cluster[2].produce("b")
        try cluster[3].setFetching(true)
        #expect(try next() == .noError)
        for node in cluster.nodes { #expect(try node.values() == ["a", "b"]) }
    }

    @Test("replicas that have caught up join the in-sync set, and are waited for")
    func joining() throws {
        let cluster = try ReplicaCluster(inSync: [1])
        #expect(try cluster[1].produce("a")() == .noError)
        try eventually { cluster.inSync.sorted() == [1, 2, 3] }
        #expect(try cluster[1].produce("b")() == .noError)
        for node in cluster.nodes { #expect(try node.values() == ["a", "b"]) }
    }

    @Test("replication continues after a move to another log directory", arguments: [1, 2])
    func move(broker: Int) throws {
        let cluster = try ReplicaCluster()
        #expect(try cluster[1].produce("a")() == .noError)
        let (node, partition) = (cluster[broker], try cluster[broker].partition)
        let target = try #require(node.storage.directories.first { $0.log(partition.id) == nil })
        #expect(node.moves.begin(partition.id, to: target.path) == .noError)
        try eventually { partition.currentLog === target.log(partition.id) }
        #expect(try cluster[1].produce("b")() == .noError)
        for node in cluster.nodes { #expect(try node.values() == ["a", "b"]) }
    }

    @Test("a follower whose flush has failed repeats it before the record is acknowledged")
    func failedFlush() throws {
        let cluster = try ReplicaCluster(flushes: true)
        cluster[2].background.refuseNextSync()
        #expect(try cluster[1].produce("a")() == .noError)
        #expect(try cluster[2].partition.currentLog.recoveryPoint == Offset(1))
    }

    @Test(
        "a move leaves no transaction open whose marker was deleted before it was copied",
        arguments: [2, 3] as [Int64])
    func deletionDuringMove(start: Int64) throws {
        let cluster = try ReplicaCluster()
        let (partition, now) = (try cluster[1].partition, PosixClock().wall())
        let writer = TransactionalWriter(id: ProducerID(7), epoch: ProducerEpoch(0))
        var builder = RecordBatchBuilder(
            producer: .init(id: writer.id, epoch: writer.epoch, baseSequence: 0),
            isTransactional: true)
        builder.append(timestamp: now, key: nil, value: Bytes("a"))
        _ = try partition.append(try builder.build(), acks: 1, now: now)
        let hasMoved = try cluster[1].move {
            let marker = AppendedMarker(
                writer: writer, isCommit: true, raisesEpoch: false, coordinatorEpoch: 0)
            _ = try partition.append(try marker.batch(at: now), acks: 1, now: now)
            try #require(try cluster[1].produce("b")() == .noError)
            _ = try partition.deleteRecords(before: Offset(start))
        }
        #expect(hasMoved)
        #expect(try cluster[1].produce("c")() == .noError)
        #expect(try partition.currentLog.lastStableOffset == Offset(4))
    }

    @Test("a move starts again if a truncation leaves its copy ending inside a batch")
    func truncationDuringMove() throws {
        let cluster = try ReplicaCluster()
        let (partition, now) = (try cluster[1].partition, PosixClock().wall())
        for id in 1...3 { try cluster[id].setFetching(false) }
        _ = try cluster[1].produce("lost")
        try cluster.elect(2)
        var builder = RecordBatchBuilder()
        for value in ["a", "b"] { builder.append(timestamp: now, key: nil, value: Bytes(value)) }
        _ = try cluster[2].partition.append(try builder.build(), acks: 1, now: now)
        let hasMoved = try cluster[1].move {
            try cluster[1].setFetching(true)
            try eventually { try partition.currentLog.logEndOffset == Offset(2) }
        }
        #expect(hasMoved)
        #expect(try cluster[1].values() == ["a", "b"])
    }
}
