import ApusClient
import ApusLogEngine
import ApusLogShapes
import ApusPrimitives
import ApusServer
import LogCore
import Testing

@Suite("A node serves every shape of log as a plain model has it", .timeLimit(.minutes(5)))
struct NodeShapeTests {
    /// A partition with more offsets is read from the edges of its batches.
    private static let offsetLimit = 100

    /// Runs `check` on each partition, before and after a restart.
    private func eachPartition(
        of seed: UInt64, _ check: (Node, PartitionModel) async throws -> Void
    ) async throws {
        let (shape, directory) = (try LogShape(seed: seed), NodeDirectory())
        defer { withExtendedLifetime(directory) {} }
        var settings = directory.settings
        settings["log.cleaner.enable"] = "false"
        try shape.write(to: try #require(settings["log.dirs"]), world: .posix(log: CollectedLog()))
        for _ in 0..<2 {
            let node = try await Node.start(settings, options: .patient())
            for partition in shape.partitions { try await check(node, partition.model) }
            await node.stop()
        }
    }

    @Test("following a partition, from every offset", arguments: 1...8 as ClosedRange<UInt64>)
    func following(seed: UInt64) async throws {
        try await eachPartition(of: seed) { node, model in
            let partition = try await node.partition(model.index, of: LogShape.topic)
            for offset in model.offsets(limit: Self.offsetLimit) {
                // The stream has no end, so it is asked only for records that must come.
                let expected = Array(model.records(from: offset).prefix(20))
                var found: [LogRecord] = []
                for try await record in partition.follow(from: .offset(offset))
                    .prefix(expected.count)
                {
                    found.append(record)
                }
                #expect(found == expected, "partition \(model.index), from \(offset)")
            }
        }
    }

    @Test("fetching committed records, from every offset", arguments: 1...8 as ClosedRange<UInt64>)
    func fetching(seed: UInt64) async throws {
        var settings = ConsumerSettings()
        (settings.readsCommitted, settings.fetchMaxWait) = (true, .milliseconds(1))
        try await eachPartition(of: seed) { node, model in
            try await withKafka(KafkaSettings(node.bootstrapServers)) { kafka in
                for offset in model.offsets(limit: Self.offsetLimit) {
                    let found = try await kafka.read(
                        KafkaTopic(LogShape.topic), partitions: [Int32(model.index)],
                        from: .offset(offset), until: .end, settings: settings
                    ) { try await $0.reduce(into: [Int64]()) { $0.append($1.offset) } }
                    #expect(
                        found == model.records(from: offset).map(\.offset),
                        "partition \(model.index), from \(offset)")
                }
            }
        }
    }
}
