internal import ApusPrimitives

/// A producer whose waits are judged.
protocol WatchedProducer: AnyObject {
    var timings: ClientTimings { get }
    /// When it got the oldest record that is not acknowledged yet; nil if there is none.
    var waitingSince: MonotonicTime? { get }
    /// Its longest wait for one record in milliseconds, including the current wait.
    var longestWait: Int64 { get }
}

/// The clients of a trial: three producers, perhaps a bulk producer, and a consumer that reads the history again and
/// again.
///
/// They go on by themselves, so whoever drives the trial may wait for a node meanwhile.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class BreakageClients: @unchecked Sendable {
    /// Milliseconds that a producer may take for a record; nil for any time.
    var limit: (ClientTimings) -> Int64? = { _ in nil }
    /// The limit counts from this time at the earliest.
    var limitStart = MonotonicTime(nanoseconds: 0)
    let bulk: BulkProducer?
    private let scene: ClusterScene
    private let producers: [DefaultClient]
    private let consumer: DefaultClient
    private var isWriting = false

    /// Milliseconds between two records of a producer, and between two readings.
    private static let (writeInterval, readInterval): (Int64, Int64) = (500, 2000)
    /// Milliseconds between two records of the bulk producer.
    private static let loadInterval: Int64 = 100

    init(of topic: WatchedTopic, in cluster: WatchedCluster, bulk: BulkProducer? = nil) {
        self.bulk = bulk
        scene = cluster.scene
        producers = [.impatient, .librdkafka, .java].map {
            DefaultClient($0, of: topic, in: cluster)
        }
        consumer = DefaultClient(.impatient, of: topic, in: cluster)
        tick()
    }

    private var allProducers: [any WatchedProducer] { producers + (bulk.map { [$0] } ?? []) }

    /// No record waits for its acknowledgement.
    var isIdle: Bool { allProducers.allSatisfy { $0.waitingSince == nil } }

    /// When the client that has waited longest began to wait.
    var waitingSince: MonotonicTime? {
        (allProducers.map(\.waitingSince) + [consumer.waitingSince]).compactMap { $0 }.min()
    }

    /// In milliseconds, by producer.
    var longestWaits: [String: Int64] {
        Dictionary(uniqueKeysWithValues: allProducers.map { ($0.timings.name, $0.longestWait) })
    }

    /// Has each producer write one record after another.
    func startWriting() {
        isWriting = true
        for producer in producers { producer.write() }
    }

    func stopWriting() { isWriting = false }

    /// Stops writing, and waits for the records that are under way.
    func drain() throws(Violation) {
        stopWriting()
        try scene.within(4 * WatchedCluster.patience, "the producers finish") { isIdle }
    }

    func writeOnce() throws(Violation) {
        startWriting()
        try drain()
    }

    /// For each producer, the node's event loop that serves it.
    func loops(on node: SimulatedNode) -> [Int?] { producers.map { $0.loop(on: node) } }

    /// Has each producer connect again until the given loop of the leader serves it.
    func move(to loops: [Int?], on leader: SimulatedNode) throws(Violation) {
        for (producer, loop) in zip(producers, loops) {
            for _ in 0..<4 * leader.loopCount where producer.loop(on: leader) != loop {
                producer.disconnect(from: leader)
                producer.write()
                try drain()
            }
        }
        try require(self.loops(on: leader) == loops, "the producers do not reach their loops")
    }

    /// Has the consumer read the committed records below `end`, each time from the start.
    func keepReading(to end: Int64) {
        consumer.read(to: end)
        scene.agenda.after(milliseconds: Self.readInterval) { [weak self] in
            self?.keepReading(to: end)
        }
    }

    /// Has the bulk producer write at this rate whenever the other producers write.
    func keepLoading(bytesPerSecond: Int) {
        if isWriting { bulk?.write(byteCount: bytesPerSecond * Int(Self.loadInterval) / 1000) }
        scene.agenda.after(milliseconds: Self.loadInterval) { [weak self] in
            self?.keepLoading(bytesPerSecond: bytesPerSecond)
        }
    }

    private func tick() {
        for producer in allProducers {
            if let since = producer.waitingSince, let limit = limit(producer.timings) {
                let wait = scene.agenda.now.milliseconds(since: max(since, limitStart))
                scene.judge.require(
                    wait <= limit, "\(producer.timings.name) has waited \(wait) ms for a write")
            }
        }
        for producer in producers where isWriting { producer.write() }
        scene.agenda.after(milliseconds: Self.writeInterval) { [weak self] in self?.tick() }
    }
}
