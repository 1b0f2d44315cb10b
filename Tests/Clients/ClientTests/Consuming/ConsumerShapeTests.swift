import ApusBrokerHarness
import ApusLogShapes
import ApusPrimitives
import ApusTestSupport
import LogCore
import Testing

@testable import ApusClient

@Suite("Every way to consume finds in every shape of log what a plain model has")
struct ConsumerShapeTests {
    private typealias Record = ConsumerRecord<KafkaBytes?, KafkaBytes?>
    private static let topic = KafkaTopic(LogShape.topic)

    private enum Way: CaseIterable {
        case read, automatic, classic, marked, manual, process, transform, work
    }

    /// What one way has delivered, by partition.
    private struct Found: Sendable {
        let lines = Shared<[Int: [String]]>([:])
        let total = Shared(0)

        func add(_ record: Record) {
            let line = "\(record.offset) \(record.timestamp) \(record.rawValue?.count ?? -1)"
            lines.change { $0[Int(record.partition), default: []].append(line) }
            total.change { $0 += 1 }
        }
    }

    @Test("from the start, and from the middle", arguments: shapeSeeds(5))
    func consuming(seed: UInt64) async throws {
        let (shape, world) = (try LogShape(seed: seed), World.posix(log: Mute()))
        let directory = "/tmp/apus-shape-\(UUID128.random(world.random))"
        defer { PosixFileSystem().removeTree(directory) }
        try shape.write(to: directory, world: world)
        let models = shape.partitions.map(\.model)
        let broker = try TestBroker.brisk(["log.dirs=\(directory)", "log.cleaner.enable=false"])
        try await broker.withClient { kafka in
            try await check(Way.allCases.filter { $0 != .transform }, models, kafka)
            try await check([.transform], try await startCoordinator(models, kafka), kafka)
        }
    }

    /// A transform needs the transaction coordinator. Once that runs, the broker aborts the open
    /// transactions, which it does not know. Returns the models as they are after that.
    private func startCoordinator(_ models: [PartitionModel], _ kafka: Kafka) async throws
        -> [PartitionModel]
    {
        try await kafka.admin.createTopic("other")
        try await kafka.transaction(id: "starter") {
            _ = try await $0.send(ProducerRecord(topic: "other", value: KafkaBytes("x".utf8)))
        }
        var settled = models
        for (place, model) in models.enumerated() where model.openTransaction != nil {
            let partition = KafkaPartition(LogShape.topic, Int32(model.index))
            try await eventually {
                let stable = try await kafka.ends(of: [partition], isStable: true)
                settled[place].end = stable[partition] ?? 0
                return try await kafka.ends(of: [partition], isStable: false) == stable
            }
            settled[place].openTransaction = nil
        }
        return settled
    }

    private func check(_ ways: [Way], _ models: [PartitionModel], _ kafka: Kafka) async throws {
        try await withThrowingDiscardingTaskGroup { tasks in
            for way in ways {
                tasks.addTask { try await check(way, models, isResumed: false, kafka) }
                tasks.addTask { try await check(way, models, isResumed: true, kafka) }
            }
        }
    }

    /// - Parameter isResumed: begins at offsets that may lie inside a batch or a gap.
    private func check(_ way: Way, _ models: [PartitionModel], isResumed: Bool, _ kafka: Kafka)
        async throws
    {
        let (group, found) = ("\(way)-\(isResumed)", Found())
        let partitions = models.map { KafkaPartition(LogShape.topic, Int32($0.index)) }
        let offsets = models.map { isResumed ? ($0.start + $0.stableEnd) / 2 : $0.start }
        let starts = Dictionary(uniqueKeysWithValues: zip(partitions, offsets))
        let expected = zip(models, offsets).map { $0.records(from: $1) }
        let (total, ends) = (expected.joined().count, models.map(\.stableEnd))
        if isResumed, way != .work { try await kafka.admin.setOffsets(of: group, to: starts) }
        switch way {
        case .read:
            try await kafka.read(
                starts.mapValues { .offset($0) }, key: Self.topic.key, value: Self.topic.value,
                until: .end
            ) { for try await record in $0 { found.add(record) } }
        case .automatic, .classic, .marked, .manual: try await consume(way, group, found, kafka)
        case .process:
            let isCommitted = { await kafka.committed(by: group) == ends }
            try await serve(until: isCommitted) {
                try await kafka.process(
                    Self.topic, group: group, concurrency: 4, order: .byPartition
                ) {
                    found.add($0)
                }
            }
        case .transform:
            try await kafka.transform(Self.topic, group: group, transactionalID: group, until: .end)
            {
                batch, _ in batch.forEach(found.add)
            }
        case .work: try await work(group, from: starts, total, found, kafka)
        }
        for (model, records) in zip(models, expected) {
            let lines = records.map { "\($0.offset) \($0.timestamp) \($0.value?.count ?? -1)" }
            let seen = found.lines.now[model.index] ?? []
            #expect(way == .work ? seen.sorted() == lines.sorted() : seen == lines, "\(group)")
        }
        if way == .read || way == .work { return }
        // A transaction's offsets count once its markers are written.
        if way == .transform { try await eventually { await kafka.committed(by: group) == ends } }
        #expect(await kafka.committed(by: group) == ends, "\(group)")
    }

    private func consume(_ way: Way, _ group: String, _ found: Found, _ kafka: Kafka) async throws {
        var settings = kafka.settings.consumer
        settings.commitMode = way == .marked ? .marked : way == .manual ? .manual : .automatic
        if way == .classic { settings.groupProtocol = .classic }
        try await kafka.consume(Self.topic, group: group, until: .end, settings: settings) {
            records in
            for try await batch in records.batches {
                batch.forEach(found.add)
                if way == .marked { records.consumer.markDone(batch.nextOffsets) }
            }
            if way == .manual { try await records.commit() }
        }
    }

    private func work(
        _ group: String, from starts: [KafkaPartition: Int64], _ total: Int, _ found: Found,
        _ kafka: Kafka
    ) async throws {
        try await kafka.admin.alterSettings(
            ofGroup: group, ["share.isolation.level": "read_committed"])
        try await eventually {
            let settings = try? await Admin(kafka.cluster).settings(of: .group(group))
            return settings?.contains { $0.value == "read_committed" } == true
        }
        try await kafka.admin.setStartOffsets(ofShareGroup: group, to: starts)
        let isComplete = { found.total.now >= total }
        try await serve(until: isComplete) {
            try await kafka.work(on: Self.topic, shareGroup: group, concurrency: 64) {
                found.add($0)
            }
        }
    }
}
