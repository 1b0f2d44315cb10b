import ApusCatalogs
import ApusConnectData
import ApusConnectHarness
import ApusEvents
import ApusJSONText
import ApusPrimitives
import LogCore
import Testing

@testable import ApusConnectors

@Suite("The connectors of a catalog") struct ClusterTests {
    private let bench: ConnectBench
    private let cluster: ConnectCluster
    private let sink = ConnectSettings(lines: "connector.class=FileStreamSink\ntopics=t\nname=out")

    init() throws {
        bench = try ConnectBench()
        cluster = try ConnectCluster(bench.store.log, host: bench.host, limit: 4)
    }

    @Test("of those who create one name at the same time one wins, and only its secret stays")
    func race() async throws {
        let winners = await withTaskGroup(of: Int?.self) { tasks in
            for number in 0..<6 {
                tasks.addTask {
                    var settings = sink
                    settings["confluent.topic.password"] = "word-\(number)"
                    let result = try? await cluster.put("out") { old in
                        guard old == nil else { throw ConnectRefusal.taken(name: "out") }
                        return settings
                    }
                    return result == nil ? nil : number
                }
            }
            return await tasks.reduce(into: [Int]()) { if let number = $1 { $0.append(number) } }
        }
        let stored = try await cluster.secrets.settings(of: cluster.connector("out")).get()
        #expect(winners.map { "word-\($0)" } == [stored["confluent.topic.password"]])
        let records = try await bench.records(of: "_apus-connect-secrets")
        #expect(records.count { $0.value != nil } - records.count { $0.value == nil } == 1)
    }

    @Test("the settings that a connector has already restart nothing, and another secret does")
    func sameSettings() async throws {
        var settings = sink
        settings["confluent.topic.password"] = "word"
        let first = try await cluster.put("out") { _ in settings }.connector
        let reordered = ConnectSettings(settings.pairs.reversed().map { ($0, $1) })
        for same in [settings, reordered, first.settings] {
            #expect(try await cluster.put("out") { _ in same }.connector == first)
        }
        #expect(try await cluster.connector("out") == first)
        settings["confluent.topic.password"] = "other"
        let changed = try await cluster.put("out") { _ in settings }.connector
        #expect(changed.generation == first.generation + 1)
    }

    @Test("a stopped connector counts as running on an instance that has not reached its revision")
    func lateInstance() async throws {
        let first = try await cluster.put("out") { _ in sink }.connector
        let status = ConnectorStatus(name: "out", generation: first.generation, state: .running)
        let report = CatalogReport(
            instance: "a", revision: first.generation, isRunning: true, statuses: [status])
        let restarted = try await cluster.set("out", to: nil)
        let stopped = try await cluster.set("out", to: .stopped)
        #expect([first, restarted, stopped].map { $0.statuses(in: [report]).count } == [1, 0, 1])
    }

    @Test(
        "a wrong entry keeps all offsets of a sink as they are, and a reset moves them to the earliest"
    )
    func sinkOffsets() async throws {
        func entries(_ pairs: (Int, Int)...) -> [JSONValue] {
            pairs.map {
                [
                    "partition": ["kafka_topic": "t", "kafka_partition": .integer($0)],
                    "offset": ["kafka_offset": .integer($1)],
                ]
            }
        }
        try await bench.append([NewRecord(RecordBytes("a")), NewRecord(RecordBytes("b"))], to: "t")
        _ = try await cluster.put("out", target: .stopped) { _ in sink }
        try await cluster.changeOffsets(of: "out", to: entries((0, 1)))
        for wrong in [entries((0, 2), (1, 0)), entries((0, 3)), entries((0, -1)), [1]] {
            await #expect(throws: ConnectRefusal.self) {
                try await cluster.changeOffsets(of: "out", to: wrong)
            }
        }
        #expect(try await cluster.offsets(of: "out") == .array(entries((0, 1))))
        let log = bench.store.log
        try await resetOffsets(of: ConnectorPlan(sink, host: bench.host), on: log, host: bench.host)
        #expect(try await log.backend.positions(of: "connect-out", in: "t") == [0: 0])
    }
}
