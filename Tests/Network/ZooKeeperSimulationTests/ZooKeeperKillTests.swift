import ApusPrimitives
import ApusTestSupport
import Foundation
import Testing

@testable import ApusSimulation

/// A third of the cases run, unless `APUS_ZOOKEEPER_FAULTS=all`.
@Suite(
    "Three brokers that meet at ZooKeeper become one cluster, wherever that is interrupted",
    .needsOptimiser)
struct ZooKeeperKillTests {
    enum Fault: CaseIterable {
        case writerRestarts, writerLosesDisk, writerStaysAway
        case zooKeeperRestarts, zooKeeperLosesData, sessionsExpire
    }

    /// Three entries, the record, the entries again, three brokers and the controller.
    private static let writes = 11

    private static func sample<Case>(_ all: [Case]) -> [Case] {
        let isAll = ProcessInfo.processInfo.environment["APUS_ZOOKEEPER_FAULTS"] == "all"
        return stride(from: 0, to: all.count, by: isAll ? 1 : 3).map { all[$0] }
    }

    @Test("without a fault there are no other writes than those that are enumerated")
    func calm() throws {
        let field = try ZooKeeperField(of: 3)
        try field.formOneCluster()
        try field.scene.pass(milliseconds: 3000)
        #expect(field.zooKeeper.writeCount == Self.writes)
    }

    @Test(
        "after each write, whose response is lost",
        arguments: sample(Fault.allCases.flatMap { fault in (1...writes).map { (fault, $0) } }))
    func atWrite(fault: Fault, write: Int) throws {
        let field = try ZooKeeperField(of: 3, seed: UInt64(write))
        let zooKeeper = field.zooKeeper
        zooKeeper.lastAnsweredWrite = write
        for broker in field.brokers { broker.start() }
        try field.scene.within(30_000, "the write is made") { zooKeeper.unansweredHost != nil }
        let writer = try #require(field.brokers.first { $0.host == zooKeeper.unansweredHost })
        switch fault {
        case .writerRestarts: writer.kill()
        case .writerLosesDisk: field.wipe([writer])
        case .writerStaysAway:
            writer.kill()
            try field.start(field.brokers.filter { $0 !== writer })
        case .sessionsExpire: zooKeeper.expireSessions()
        case .zooKeeperRestarts, .zooKeeperLosesData:
            zooKeeper.kill()
            if fault == .zooKeeperLosesData { zooKeeper.wipe() }
            try field.scene.pass(milliseconds: 500)
            try zooKeeper.start()
        }
        try field.formOneCluster()
    }

    @Test(
        "ZooKeeper loses its data, and the first member notices only when its request times out",
        arguments: 1...6 as ClosedRange<UInt64>)
    func memberNoticesLate(seed: UInt64) throws {
        let field = try ZooKeeperField(of: 3, seed: seed)
        field.zooKeeper.lastAnsweredWrite = 5
        for broker in field.brokers { broker.start() }
        try field.scene.within(30_000, "a member writes") { field.zooKeeper.unansweredHost != nil }
        let record = try #require(field.zooKeeper["/kafka/cluster/id"])
        field.zooKeeper.wipe()
        #expect(record.contains(try field.formOneCluster()))
    }

    @Test(
        "a founder that is alone loses power at each change of its disk, and the others come before it is back",
        arguments: sample(Array(0..<24)))
    func whileFormatting(changes: Int) throws {
        let field = try ZooKeeperField(of: 3, seed: UInt64(changes))
        let founder = field.brokers[0]
        founder.start()
        try field.scene.within(30_000, "the record is written") { field.zooKeeper.writeCount == 2 }
        let record = try #require(field.zooKeeper["/kafka/cluster/id"])
        let limit = founder.content.changeCount + changes
        try field.scene.within(30_000, "the disk changes") { founder.content.changeCount >= limit }
        founder.losePower(changes.isMultiple(of: 2) ? .nothing : .everything)
        for broker in field.brokers.dropFirst() { broker.start() }
        try field.scene.pass(milliseconds: 2000)
        #expect(field.brokers.allSatisfy { !$0.isUp })
        #expect(record.contains(try field.formOneCluster()))
    }
}
