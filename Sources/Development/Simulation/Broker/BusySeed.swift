internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A healthy broker with much to do, from one number: whoever wants little of it gets it soon.
///
/// Phases: all threads that clean logs are held up by their throttle; hundreds of groups commit
/// offsets, many at once; then all these offsets go at the same time, since they expire or their
/// topic is deleted. `Bystander`s want something all the while. The first of them that has to wait
/// too long ends the run. So does a turn of the loop that allocates much: mostly it copies a table.
package final class BusySeed {
    private let scene: BrokerScene
    private let caller: Caller
    private let bystanders: [Bystander]
    private var random: SeededRandom

    private enum Topic {
        static let compacted = "compacted"
        static let flushed = "flushed"
        static let read = "read"
    }
    /// Partitions of the topic that the groups read, and of the compacted one.
    private static let partitions = 10
    /// Commits under way at once.
    private static let burst = 40
    /// Bytes that one turn may ask for in large pieces.
    private static let allocationLimit: UInt64 = 2 << 20

    private static let overrides = [
        "log.cleaner.threads=2", "log.cleaner.io.max.bytes.per.second=2000",
        "log.cleaner.dedupe.buffer.size=2097152", "log.cleaner.backoff.ms=1000",
        "offsets.topic.num.partitions=1", "offsets.retention.minutes=1",
        "offsets.retention.check.interval.ms=5000", NodeSettings.syncing(false),
    ]

    /// - Parameter trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        var random = SeededRandom(seed: seed)
        var settings = SimulatedBroker.Settings()
        settings.sabotage = sabotage
        // Whoever keeps the loop busy keeps everyone waiting.
        settings.loops = 1
        settings.overrides = Self.overrides
        let scene = try BrokerScene(seed: random.next(), settings: settings, trace: trace)
        scene.fabric.weather = .calm
        self.scene = scene
        caller = Caller(scene)
        bystanders = Bystander.Wish.allCases.map { wish in
            Bystander(wish, flushed: Topic.flushed, in: scene, seed: random.next())
        }
        self.random = random
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        scene.broker.start()
        caller.start()
        defer { stopClients() }
        try makeTopics()
        try leaveOffsetsUnsynced()
        // The first commits are answered when the groups are loaded.
        try commitOffsets(ofGroups: 1)
        scene.onLoop { [bystanders] in for bystander in bystanders { bystander.start() } }
        try keepCleanersBusy()
        try commitOffsets(ofGroups: 600 + random.below(400))
        try loseOffsets()
        let answers = bystanders.map(\.answerCount)
        scene.judge.require(answers.allSatisfy { $0 > 0 }, "some bystander got nothing: \(answers)")
        let allocated = scene.agenda.largestAllocation
        scene.judge.require(
            allocated <= Self.allocationLimit,
            "one turn of the loop allocates more than \(Self.allocationLimit) bytes")
        stopClients()
        scene.broker.stop()
        try scene.pass(milliseconds: 1)
        return BrokerSeed.Outcome(
            of: scene, since: start, batches: answers.reduce(0, +))
    }

    private func stopClients() {
        for bystander in bystanders { bystander.stop() }
        caller.stop()
    }

    // MARK: Phases

    private func makeTopics() throws(Violation) {
        let topics = [
            (Topic.compacted, [("cleanup.policy", "compact"), ("internal.segment.bytes", "2000")]),
            (Topic.flushed, [("acknowledge.after.flush", "true")]),
            (Topic.read, []),
        ]
        for (name, configuration) in topics {
            let request = CreateTopicsRequest(
                name, partitions: Self.partitions, configuration: configuration)
            let code = try caller.call(request, version: 5)?.topics.first?.errorCode
            try expect(code, "making \(name)")
        }
        var request = FindCoordinatorRequest()
        request.key = "group"
        for _ in 0..<100 {
            if try caller.call(request, version: 3)?.errorCode == 0 { return }
            try scene.pass(milliseconds: 50)
        }
        throw Violation("no broker coordinates the groups")
    }

    /// Beside a synced topic a heartbeat would wait for the sync of the commits before it, which hides a busy loop.
    private func leaveOffsetsUnsynced() throws(Violation) {
        var request = IncrementalAlterConfigsRequest()
        request.resources = [
            .with { ($0.resourceType, $0.resourceName) = (2, "__consumer_offsets") }
        ]
        request.resources[0].configs = [
            .with { ($0.name, $0.value) = ("acknowledge.after.flush", "false") }
        ]
        try expect(
            caller.call(request, version: 1)?.responses.first?.errorCode, "changing a setting")
    }

    /// Writes more to the compacted topic than its cleaners may read in this run.
    private func keepCleanersBusy() throws(Violation) {
        let value = Bytes([UInt8](repeating: 1, count: 300))
        let records = (0..<5).map { key in (Optional(Bytes([UInt8(key)])), value) }
        let now = scene.agenda.clock.wall()
        let request = ProduceRequest(
            RecordBatchBuilder.batch(records, at: now), to: Topic.compacted,
            partitions: 0..<Int32(Self.partitions))
        for _ in 0..<6 {
            let answer = try caller.call(request, version: 9)?.responses.first
            try expect(answer?.partitionResponses.first?.errorCode, "writing to a compacted topic")
        }
    }

    private func commitOffsets(ofGroups count: Int) throws(Violation) {
        var request = OffsetCommitRequest()
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = Topic.read
        topic.partitions = (0..<Self.partitions).map { index in
            var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
            partition.partitionIndex = Int32(index)
            partition.committedOffset = 1
            return partition
        }
        request.topics = [topic]
        for start in stride(from: 0, to: count, by: Self.burst) {
            let requests = (start..<start + Self.burst).map { number in
                request.groupId = "group-\(number)"
                return request
            }
            for answer in try caller.call(requests, version: 8) {
                try expect(answer?.topics.first?.partitions.first?.errorCode, "a commit")
            }
        }
    }

    /// Lets all committed offsets go.
    private func loseOffsets() throws(Violation) {
        if random.chance(2) {
            let answer = try caller.call(DeleteTopicsRequest(Topic.read), version: 5)
            try expect(answer?.responses.first?.errorCode, "deleting a topic")
        } else {
            // The retention of offsets goes by the wall clock.
            scene.agenda.clock.jump(milliseconds: 61_000)
        }
        try scene.pass(milliseconds: 8000)
    }

    private func expect(_ code: Int16?, _ what: String) throws(Violation) {
        if code != 0 {
            throw Violation("\(what) ends with error \(code.map(String.init) ?? "none")")
        }
    }
}
