internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Checks how long partitions go without acknowledging a write: those of a topic, and those of `__consumer_offsets`.
///
/// Ten times a second it writes a record with acks=all to each partition of the topic, and commits an offset to each
/// group coordinator. It asks the leader that the newest metadata names. It never waits for one node before it asks
/// another, so a pause is the cluster's and not a client's. No record is sent twice.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class AvailabilityCheck: @unchecked Sendable {
    private enum Write {
        case record(PartitionHistory)
        case offset(group: String)
    }

    private struct Probe {
        let partition: TopicPartition
        let write: Write
        let link: ClusterLink
        var nextNumber: Int32 = 0
        /// Nodes that have not responded yet.
        var busy: Set<Int32> = []
        var lastAcknowledgement = MonotonicTime(nanoseconds: 0)
    }

    private let scene: ClusterScene
    private let topic: SimulatedTopic
    private let producer: Int32
    private var probes: [Probe] = []

    private static let interval: Int64 = 100

    /// Coordinators are checked only if their topic exists by now.
    ///
    /// - Parameter producer: no other producer of the run may have this number.
    init(_ topic: SimulatedTopic, in scene: ClusterScene, producer: Int32 = 1000) {
        (self.scene, self.topic, self.producer) = (scene, topic, producer)
        for (index, history) in zip(Int32(0)..., topic.histories) {
            history.expect(.atMostOnce, of: producer)
            let partition = TopicPartition(topic: topic.name, partition: PartitionIndex(index))
            add(.record(history), to: partition)
        }
        guard let image = scene.nodes.image, let offsets = image.topic(named: "__consumer_offsets")
        else { return }
        var number = 0
        while probes.count < topic.histories.count + offsets.partitions.count {
            number += 1
            let group = "probe-\(number)"
            guard let partition = image.partition(coordinating: group, in: offsets.name),
                !partitions.contains(partition)
            else { continue }
            add(.offset(group: group), to: partition)
        }
    }

    private func add(_ write: Write, to partition: TopicPartition) {
        let link = ClusterLink("probe-\(partition)", of: topic, in: scene, seed: 1)
        probes.append(Probe(partition: partition, write: write, link: link))
    }

    /// Those that are checked.
    var partitions: [TopicPartition] { probes.map(\.partition) }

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
                "\(probes[oldest].partition) acknowledges nothing for \(limit) ms \(circumstance)")
            meanwhile()
            try scene.drive(
                until: min(deadline, scene.agenda.now.adding(milliseconds: Self.interval)))
        }
    }

    private func last(_ index: Int) -> MonotonicTime { probes[index].lastAcknowledgement }

    private func write(to index: Int) {
        let probe = probes[index]
        probe.link.later(Self.interval...Self.interval) { [weak self] in self?.write(to: index) }
        guard let leader = scene.nodes.image?.partition(probe.partition)?.leader.rawValue,
            probes[index].busy.insert(leader).inserted
        else { return }
        probes[index].nextNumber += 1
        let done = { [weak self] (isAcknowledged: Bool) in
            self?.probes[index].busy.remove(leader)
            if isAcknowledged { self?.probes[index].lastAcknowledgement = probe.link.loop.now }
        }
        switch probe.write {
        case .record(let history): produce(probe, history, at: leader, done)
        case .offset(let group): commit(probe, group, at: leader, done)
        }
    }

    private func produce(
        _ probe: Probe, _ history: PartitionHistory, at leader: Int32,
        _ done: @escaping (_ isAcknowledged: Bool) -> Void
    ) {
        let mark = RecordMark(producer: producer, number: probe.nextNumber)
        let records = RecordBatchBuilder.batch(
            [(nil, mark.encoded(padding: 20))], at: scene.agenda.clock.wall())
        let index = probe.partition.partition.rawValue
        var request = ProduceRequest(records, to: topic.name, partitions: index..<index + 1)
        (request.acks, request.timeoutMs) = (-1, 1000)
        let (era, loop) = (history.era, probe.link.loop)
        probe.link.ask(leader, request, version: 12) { result in
            guard let response = try? result.get().responses.first?.partitionResponses.first,
                response.errorCode == 0
            else { return done(false) }
            history.acknowledge(mark, count: 1, at: response.baseOffset, era: era, now: loop.now)
            done(true)
        }
    }

    private func commit(
        _ probe: Probe, _ group: String, at leader: Int32,
        _ done: @escaping (_ isAcknowledged: Bool) -> Void
    ) {
        let request = OffsetCommitRequest(Int64(probe.nextNumber), of: topic.name, for: group)
        probe.link.ask(leader, request, version: 8) { result in
            done((try? result.get().topics.first?.partitions.first?.errorCode) == 0)
        }
    }
}
