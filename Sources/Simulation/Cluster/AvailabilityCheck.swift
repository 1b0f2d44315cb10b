internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Checks how long the partitions of a topic go without acknowledging a write with acks=all.
///
/// It writes a record to each partition ten times a second, at the leader that the newest metadata names. It never
/// waits for one node before it asks another, so a pause is the cluster's and not a client's. No record is sent twice.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class AvailabilityCheck: @unchecked Sendable {
    private struct Probe {
        let link: ClusterLink
        var nextNumber: Int32 = 0
        /// Nodes that have not responded yet.
        var busy: Set<Int32> = []
        var lastAcknowledgement = MonotonicTime(nanoseconds: 0)
    }

    private let scene: ClusterScene
    private let topic: ReplicatedTopic
    /// By partition.
    private var probes: [Probe]

    /// No other producer of a run has this number.
    private static let producer: Int32 = 1000
    private static let interval: Int64 = 100

    init(_ topic: ReplicatedTopic, in scene: ClusterScene) {
        (self.scene, self.topic) = (scene, topic)
        probes = topic.histories.map { history in
            history.expect(.atMostOnce, of: Self.producer)
            return Probe(link: ClusterLink("probe-\(history.name)", of: topic, in: scene, seed: 1))
        }
    }

    func start() {
        scene.onLoop { [weak self] in
            guard let self else { return }
            for index in probes.indices {
                probes[index].link.start()
                write(to: index)
            }
        }
    }

    func stop() { for probe in probes { probe.link.stop() } }

    /// Lets time pass until every partition has acknowledged a write after `duration`.
    ///
    /// - Parameters:
    ///   - limit: milliseconds that a partition may go without an acknowledgement, from now on.
    ///   - circumstance: ends the sentence that reports a longer pause.
    ///   - meanwhile: called ten times a second.
    func require(
        pausesBelow limit: Int64, for duration: Int64 = 0, _ circumstance: String,
        meanwhile: () -> Void = {}
    ) throws(Violation) {
        let start = scene.agenda.now
        let end = start.adding(milliseconds: duration)
        while let oldest = probes.indices.min(by: { last($0) < last($1) }), last(oldest) <= end {
            let deadline = max(last(oldest), start).adding(milliseconds: limit)
            scene.judge.require(
                scene.agenda.now < deadline,
                "\(topic.histories[oldest].name) acknowledges nothing for \(limit) ms \(circumstance)"
            )
            meanwhile()
            try scene.drive(
                until: min(deadline, scene.agenda.now.adding(milliseconds: Self.interval)))
        }
    }

    private func last(_ index: Int) -> MonotonicTime { probes[index].lastAcknowledgement }

    private func write(to index: Int) {
        let (link, history) = (probes[index].link, topic.histories[index])
        link.later(Self.interval...Self.interval) { [weak self] in self?.write(to: index) }
        let partition = TopicPartition(topic: topic.name, partition: PartitionIndex(Int32(index)))
        guard let leader = scene.nodes.image?.partition(partition)?.leader.rawValue,
            probes[index].busy.insert(leader).inserted
        else { return }
        let mark = RecordMark(producer: Self.producer, number: probes[index].nextNumber)
        probes[index].nextNumber += 1
        let records = RecordBatchBuilder.batch(
            [(nil, mark.encoded(padding: 20))], at: scene.agenda.clock.wall())
        var request = ProduceRequest(
            records, to: topic.name, partitions: Int32(index)..<Int32(index) + 1)
        (request.acks, request.timeoutMs) = (-1, 1000)
        let era = history.era
        link.ask(leader, request, version: 12) { [weak self] result in
            guard let self else { return }
            probes[index].busy.remove(leader)
            guard let response = try? result.get().responses.first?.partitionResponses.first,
                response.errorCode == 0
            else { return }
            history.acknowledge(
                mark, count: 1, at: response.baseOffset, era: era, now: link.loop.now)
            probes[index].lastAcknowledgement = link.loop.now
        }
    }
}
