import ApusHealth
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusSimulation

@Suite("The health check tells the truth", .needsOptimiser)
struct HealthFieldTests {
    private let cluster: WatchedCluster

    init() throws { cluster = try WatchedCluster(.dedicated) }

    private func requireFinding(_ label: String, _ subject: String, _ text: String) throws {
        try cluster.until(within: 5000) { () throws(Violation) in
            let all = try cluster.findings()
            let isFound = all.contains {
                $0.label == label && $0.subject == subject && $0.sentence.contains(text)
            }
            return isFound ? nil : "the findings are \(all)"
        }
    }

    @Test("it names partitions that refuse acks=all")
    func belowMinimum() throws {
        _ = try WatchedTopic(in: cluster, on: cluster.brokers, minimumInSync: 3)
        try cluster.stop([cluster.brokers[2]])
        try requireFinding("under minimum", "", "watched-0")
    }

    @Test("it names a disk that refuses writes")
    func refusedWrites() throws {
        let node = cluster.brokers[0]
        let topic = try WatchedTopic(in: cluster, on: [node], minimumInSync: 1)
        try topic.write()
        node.trouble(spare: 0, slowSyncs: nil)
        let batch = RecordBatchBuilder.batch(
            [(nil, Bytes([UInt8](repeating: 7, count: 500)))], at: cluster.scene.agenda.clock.wall()
        )
        _ = try cluster.call(node, ProduceRequest(batch, to: WatchedTopic.name), version: 9)
        try requireFinding("refuses writes", "Broker 4", "/data")
        node.repair()
        try cluster.waitUntilHealthy()
    }

    @Test("it names a disk that fails reads")
    func failedReads() throws {
        let node = cluster.brokers[0]
        let topic = try WatchedTopic(in: cluster, on: [node], minimumInSync: 1)
        try topic.write(80)
        node.failReads(oneIn: 1)
        _ = try topic.fetch(from: 1, on: node)
        try requireFinding("fails reads", "Broker 4", "/data")
        node.repair()
        try cluster.scene.pass(milliseconds: 40_000)
        try cluster.waitUntilHealthy()
    }

    @Test("it warns of a log directory that was empty at the start, and the log gives safe advice")
    func unmounted() throws {
        let lines = Mutex<[String]>([])
        let cluster = try WatchedCluster(
            .dedicated, brokerSettings: ["log.dirs=/data,/more", "cordoned.log.dirs=/data"]
        ) { line in if line.contains("log.dirs") { lines.withLock { $0.append(line) } } }
        let topic = try WatchedTopic(in: cluster, on: cluster.brokers)
        try topic.write()
        for broker in cluster.brokers.reversed() { try cluster.stop([broker]) }
        let node = cluster.brokers[0]
        node.change { $0.remove("/more") }
        node.start()
        try cluster.scene.within(30_000, "it starts") { node.isUp }
        #expect(lines.withLock { $0.contains { $0.contains("watched-0") } })
        #expect(lines.withLock { !$0.contains { $0.contains("delete the topics") } })
        for broker in cluster.brokers { broker.start() }
        try cluster.waitUntilHealthy()
        #expect(try cluster.findings().map(\.label) == ["new directory"])
    }
}
