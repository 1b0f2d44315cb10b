import ApusPrimitives
import ApusWireProtocol
import LogCore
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
}
