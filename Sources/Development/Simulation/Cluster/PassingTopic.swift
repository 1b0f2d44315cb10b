internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Makes a topic, writes to it, reads it and deletes it, over and over, under one name. What it writes is there
/// until then, and nothing of an earlier topic is.
///
/// States: *making* the topic; *looking* for its leader; *writing*; *reading* all of it; *deleting* it. An
/// error leads back to looking, or is tried again. Partitions are named by their topic's id, so that no
/// node takes one topic for another.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class PassingTopic: @unchecked Sendable {
    static let name = "passing"

    private let scene: ClusterScene
    private var random: SeededRandom
    private var link: ClusterLink
    /// Counts the topics.
    private(set) var number: Int32 = 0
    private var lastMark: Int32 = -1
    private var acknowledged: Set<RecordMark> = []
    /// After the last of these.
    private var acknowledgedEnd: Int64 = 0
    /// Those that were acknowledged before a power cut, on brokers that opt out of syncs.
    private var exposed: Set<RecordMark> = []
    /// Ids of topics that are gone.
    private var deleted: Set<UUID128> = []
    /// Counts the losses of power.
    private var era = 0
    private var isStopped = false
    /// Looks that found no leader, since the topic was last asked for.
    private var vainLooks = 0
    /// A controller has said that it made the topic.
    private var wasMade = false

    private static let pause: ClosedRange<Int64> = 20...300

    init(in scene: ClusterScene, seed: UInt64) {
        self.scene = scene
        random = SeededRandom(seed: seed)
        link = Self.makeLink(in: scene, seed: random.next())
    }

    private static func makeLink(in scene: ClusterScene, seed: UInt64) -> ClusterLink {
        ClusterLink(
            name, of: SimulatedTopic(name, partitions: 1, judge: scene.judge), in: scene,
            seed: seed)
    }

    func start() {
        link.start()
        later { $0.make() }
    }

    func stop() {
        isStopped = true
        link.stop()
    }

    /// What it has written may be gone.
    func powerLost() {
        era += 1
        exposed.formUnion(acknowledged)
        scene.judge.note(.exposedRecord, times: acknowledged.count)
        (acknowledged, acknowledgedEnd) = ([], 0)
    }

    private func later(_ body: @escaping @Sendable (PassingTopic) -> Void) {
        link.later(Self.pause) { [weak self] in
            if let self { body(self) }
        }
    }

    private func accuse(_ code: Int16?, _ what: String) {
        guard let code else { return }
        let error = ErrorCode(rawValue: code)
        scene.judge.require(
            error?.mayHaveMoved ?? false,
            "\(Self.name) number \(number): \(what) ends with \(error.map { "\($0)" } ?? "\(code)")"
        )
    }

    // MARK: Making and deleting

    private func make() {
        vainLooks = 0
        let request = CreateTopicsRequest(
            Self.name, partitions: 1, replicas: 3, configuration: [("min.insync.replicas", "2")])
        link.askAnyone(request, version: 7) { [weak self] result in
            guard let self else { return }
            let code = try? result.get().topics.first?.errorCode
            switch code.flatMap({ ErrorCode(rawValue: $0) }) {
            // It was made by a request whose answer was lost.
            case .noError, .topicAlreadyExists:
                wasMade = code == 0
                later { $0.look() }
            // Too few nodes are up.
            case .invalidReplicationFactor: later { $0.make() }
            default:
                accuse(code, "making it")
                later { $0.make() }
            }
        }
    }

    /// By id: a request by name that a broker forwards a second time deletes the next topic, as in Kafka.
    private func delete(_ id: UUID128) {
        var topic = DeleteTopicsRequest.DeleteTopicState()
        (topic.name, topic.topicId) = (nil, id)
        var request = DeleteTopicsRequest()
        (request.topics, request.timeoutMs) = ([topic], 10_000)
        link.askAnyone(request, version: 6) { [weak self] result in
            guard let self else { return }
            let code = try? result.get().responses.first?.errorCode
            switch code.flatMap({ ErrorCode(rawValue: $0) }) {
            case .noError, .unknownTopicId: begin()
            default:
                accuse(code, "deleting it")
                later { $0.delete(id) }
            }
        }
    }

    /// Begins with the next topic.
    private func begin() {
        if let id = link.known[0]?.topicID { deleted.insert(id) }
        number += 1
        (lastMark, acknowledged, acknowledgedEnd, exposed) = (-1, [], 0, [])
        // What was known of the last one does not count.
        link.stop()
        link = Self.makeLink(in: scene, seed: random.next())
        if !isStopped { start() }
    }

    // MARK: Writing and reading

    private func look() {
        link.refresh { [weak self] in
            guard let self else { return }
            guard let known = link.known[0], !deleted.contains(known.topicID), known.leader >= 0
            else { return later { $0.lookAgain() } }
            if random.chance(4), lastMark > 0 { read(known.topicID) } else { write(known.topicID) }
        }
    }

    /// A node that has not heard of the last deletion yet may have told of an earlier topic.
    private func lookAgain() {
        if let known = link.known[0], deleted.contains(known.topicID) {
            link.stop()
            link = Self.makeLink(in: scene, seed: random.next())
            link.start()
        }
        // A controller that is deposed, and does not know it yet, may have said that the topic exists.
        vainLooks += 1
        later { $0.vainLooks > 30 && $0.lastMark < 0 && !$0.wasMade ? $0.make() : $0.look() }
    }

    private func write(_ id: UUID128) {
        lastMark += 1
        let mark = RecordMark(producer: number, number: lastMark)
        let records = RecordBatchBuilder.batch(
            [(nil, mark.encoded(padding: 20))], at: scene.agenda.clock.wall())
        var request = ProduceRequest(records, to: "")
        request.topicData[0].topicId = id
        let era = era
        link.askLeader(of: 0, request, version: 13) { [weak self] result in
            guard let self else { return }
            let answer = try? result.get().responses.first?.partitionResponses.first
            if let answer, answer.errorCode == 0 {
                if era != self.era { return later { $0.look() } }
                acknowledged.insert(mark)
                acknowledgedEnd = max(acknowledgedEnd, answer.baseOffset + 1)
            } else if answer?.errorCode != ErrorCode.invalidTimestamp.rawValue {
                // The leader's clock may say another time.
                accuse(answer?.errorCode, "writing")
            }
            later { $0.look() }
        }
    }

    /// - Parameter earlier: what the fetches before this one have brought.
    private func read(_ id: UUID128, after earlier: PartitionHistory.Log = .init()) {
        var part = FetchRequest.FetchPartition()
        part.fetchOffset = Int64(earlier.end)
        part.partitionMaxBytes = 1 << 20
        var topic = FetchRequest.FetchTopic()
        (topic.topicId, topic.partitions) = (id, [part])
        var request = FetchRequest()
        (request.maxBytes, request.sessionEpoch, request.topics) = (1 << 20, -1, [topic])
        let expected = acknowledged
        link.askLeader(of: 0, request, version: 13) { [weak self] result in
            guard let self else { return }
            guard let data = try? result.get().responses.first?.partitions.first,
                data.errorCode == 0
            else {
                accuse(try? result.get().responses.first?.partitions.first?.errorCode, "reading")
                return later { $0.look() }
            }
            // A new leader does not know yet what the last one committed.
            if data.highWatermark < acknowledgedEnd { return later { $0.look() } }
            var log = earlier
            log.append(records(in: data, from: earlier.end))
            // A response ends with a segment, and may end earlier while the broker verifies what it read from disk.
            if log.end < acknowledgedEnd {
                return log.end > earlier.end ? read(id, after: log) : later { $0.look() }
            }
            check(Set(log.records), expected)
            later { $0.delete(id) }
        }
    }

    private var label: String { "\(Self.name) number \(number)" }

    private func records(in data: FetchResponse.PartitionData, from position: Int)
        -> PartitionHistory.Log
    {
        let history = PartitionHistory(label, survivesPowerLoss: false, judge: scene.judge)
        let reading = RecordReading(
            name: Self.name, history: history, judge: scene.judge,
            highWatermark: data.highWatermark)
        return reading.read(data.records, from: Int64(position))
    }

    private func check(_ found: Set<RecordMark>, _ expected: Set<RecordMark>) {
        if let foreign = found.first(where: { $0.producer != number }) {
            scene.judge.accuse("\(label) has \(foreign) of an earlier topic")
        }
        for _ in exposed.subtracting(found) { scene.judge.excuse(.lostRecord) }
        // Meanwhile a loss of power may have taken some.
        if let lost = expected.intersection(acknowledged).subtracting(found).first {
            scene.judge.accuse("\(label) lost \(lost)")
        }
    }
}
