internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A consumer without a group, from offset 0 on: of one partition whose leader it follows, or of all that a single
/// broker has of a topic.
///
/// It has one request under way. It knows no leader epoch of its position, so it cannot notice that records were lost.
/// If it is out of range, it asks a single broker where the log begins and goes on there. In a cluster it mostly waits
/// for the log to reach its position.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class SimulatedConsumer: @unchecked Sendable {
    struct Settings: Sendable {
        /// nil for all.
        var partition: Int?
        var version: Int16 = 12
        var usesSession = true
        var maxWaitMilliseconds: Int32 = 500
        var minBytes: Int32 = 1
        /// Each request has one of these.
        var partitionMaxBytes: [Int32] = [100_000]
        /// Milliseconds between an answer and the next fetch.
        var thinkTime: ClosedRange<Int64> = 0...50
        /// What it reads must be on the leader's disk.
        var checksDisks = false
    }

    /// A partition as it is read.
    struct Reading {
        /// What it has read since it last started over.
        var log = PartitionHistory.Log()
        /// The last one in which its position was in range.
        var era = 0
        /// As the last answer gave it; -1 before the first.
        var highWatermark: Int64 = -1
        /// What the session knows the position to be; nil when it knows nothing.
        var told: Int64?
        /// Set while it does not know where to go on.
        var astray: Astray?

        var position: Int64 { Int64(log.end) }
    }

    let name: String
    let settings: Settings
    let link: ClusterLink
    var random: SeededRandom
    /// By partition.
    private(set) var readings: [Reading]
    private var session: (id: Int32, epoch: Int32) = (0, -1)
    /// The link's count of connections when the session began.
    private var sessionConnection = 0
    /// Where it goes on with its next request.
    private var target: Int?
    /// The highest high watermark that a leader told which knew its epoch to be this or an earlier one.
    private var committed: (epoch: Int32, end: Int64, era: Int) = (-1, 0, 0)
    /// Every record that it has ever read.
    private(set) var delivered: Set<RecordMark> = []
    /// Of the leader's answers. In a cluster, an error may come from another node.
    private(set) var answerCount = 0
    /// How often it has asked where to go on, as its position was out of range.
    private(set) var resetCount = 0
    private var isHurried = false

    init(_ name: String, on link: ClusterLink, settings: Settings, random: SeededRandom) {
        self.name = name
        self.link = link
        self.settings = settings
        self.random = random
        readings = link.topic.histories.map { _ in Reading() }
    }

    /// For a single broker.
    convenience init(
        _ name: String, of topic: SimulatedTopic, settings: Settings, network: SimulatedNetwork,
        judge: Judge, seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        let link = ClusterLink(name, of: topic, network: network, judge: judge, seed: random.next())
        self.init(name, on: link, settings: settings, random: random)
    }

    var judge: Judge { link.judge }
    var histories: [PartitionHistory] { link.topic.histories }
    var partitions: Range<Int> { settings.partition.map { $0..<$0 + 1 } ?? 0..<link.topic.count }
    /// The first of its partitions, which `history`, `log` and `seek` are about.
    var partition: Int { partitions.lowerBound }
    var history: PartitionHistory { histories[partition] }
    var log: PartitionHistory.Log { readings[partition].log }

    func start() {
        link.start()
        tryAgain()
    }

    func stop() { link.stop() }

    /// It has an end to reach: goes on at once while there are records.
    func hurry() { isHurried = true }

    /// Starts over at an offset, as the next member of a group does.
    func seek(to offset: Int64) { target = Int(offset) }

    /// Where it stands, for whoever wonders why it does not get on.
    var standing: String {
        partitions.map {
            "\(name) is at \(readings[$0].position) of \(readings[$0].highWatermark) in "
                + "\(histories[$0].name), \(histories[$0].requiredEnd) are acknowledged"
        }.joined(separator: "; ")
    }

    /// It has read all that is known to be there. Only a single broker's high watermark is never late.
    var isAtEnd: Bool {
        partitions.allSatisfy { index in
            let (reading, history) = (readings[index], histories[index])
            return reading.astray == nil && reading.position == reading.highWatermark
                && (link.isSingle
                    ? reading.era == history.era : reading.position >= history.requiredEnd)
        }
    }

    // MARK: Fetching

    private func tryAgain() { link.tryAgain { [weak self] in self?.goOn() } }

    private func goOn(after pause: ClosedRange<Int64>) {
        link.later(pause) { [weak self] in self?.goOn() }
    }

    private func goOn() {
        committed.end = min(committed.end, Int64(history.losses.keptEnd(since: committed.era)))
        committed.era = history.era
        if let start = target.take() {
            // A group's offset may be from any era.
            readings[partition].era = 0
            readings[partition].log = .init(start: start)
        }
        if readings.contains(where: { $0.astray != nil }) { return askForStarts() }
        if random.chance(4), let epoch = link.known[partition]?.epoch { return askForEnd(epoch) }
        fetch()
    }

    private func beginSession() {
        (session, sessionConnection) = ((0, 0), link.connectionCount)
        for index in readings.indices { readings[index].told = nil }
    }

    private func fetch() {
        if settings.usesSession, sessionConnection != link.connectionCount { beginSession() }
        let limit = settings.partitionMaxBytes[random.below(settings.partitionMaxBytes.count)]
        let epoch = random.chance(2) ? -1 : link.known[partition]?.epoch ?? -1
        let (asked, moments, sent) = (partitions, histories.map(\.moment), link.loop.now)
        let leader = link.nodes.first { Int32($0.id) == link.leader(of: partition) }
        link.askLeader(
            of: partition, request(limit: limit, epoch: epoch), version: settings.version,
            wait: Int64(settings.maxWaitMilliseconds)
        ) { [weak self, run = leader?.runs] result in
            guard let self else { return }
            guard case .success(let response) = result else { return tryAgain() }
            if link.isSingle { checkWait(since: sent, asked, moments) }
            if let leader, leader.isUp, leader.runs == run { checkDisk(of: leader, response) }
            answered(response, asked, moments, epoch: epoch)
        }
    }

    private func request(limit: Int32, epoch: Int32) -> FetchRequest {
        var request = FetchRequest()
        (request.maxWaitMs, request.minBytes) = (settings.maxWaitMilliseconds, settings.minBytes)
        request.maxBytes = 1 << 20
        (request.sessionId, request.sessionEpoch) = session
        var entry = FetchRequest.FetchTopic()
        (entry.topic, entry.topicId) = (link.topic.name, link.topic.id)
        for index in partitions where readings[index].told != readings[index].position {
            var part = FetchRequest.FetchPartition()
            (part.partition, part.fetchOffset) = (Int32(index), readings[index].position)
            (part.partitionMaxBytes, part.currentLeaderEpoch) = (limit, epoch)
            entry.partitions.append(part)
            if settings.usesSession { readings[index].told = part.fetchOffset }
        }
        if !entry.partitions.isEmpty { request.topics = [entry] }
        return request
    }

    /// - Parameter epoch: the leader's; -1 where it was not asked for.
    private func answered(
        _ response: FetchResponse, _ asked: Range<Int>, _ moments: [PartitionHistory.Moment],
        epoch: Int32
    ) {
        let parts = response.responses.flatMap(\.partitions)
        switch (ErrorCode(rawValue: response.errorCode), settings.usesSession) {
        case (.noError, true):
            session = (response.sessionId, session.epoch + 1)
            if response.sessionId == 0 { beginSession() }
        case (.noError, false) where !parts.isEmpty: break
        case (.fetchSessionIdNotFound, true), (.invalidFetchSessionEpoch, true),
            (.fetchSessionTopicIdError, true):
            beginSession()
            return tryAgain()
        default:
            return judge.accuse("\(name): a fetch ends with error \(response.errorCode)")
        }
        var isWell = true
        for data in parts {
            let index = Int(data.partitionIndex)
            guard asked.contains(index) else {
                return judge.accuse("\(name): an answer for partition \(index)")
            }
            // What a broker sent before it lost its power says nothing about the one after.
            if link.isSingle, histories[index].era != moments[index].era { continue }
            if data.errorCode == 0 {
                take(data, into: index, at: moments[index], epoch: epoch)
            } else {
                refused(index, data.errorCode)
                isWell = false
            }
        }
        if isWell || link.isSingle { answerCount += 1 }
        guard isWell else { return tryAgain() }
        let hasRecords = parts.contains { ($0.records?.count ?? 0) > 0 }
        goOn(after: isHurried && hasRecords ? 0...0 : settings.thinkTime)
    }

    private func take(
        _ data: FetchResponse.PartitionData, into index: Int, at moment: PartitionHistory.Moment,
        epoch: Int32
    ) {
        let (history, mark) = (histories[index], data.highWatermark)
        checkBounds(data, of: index, at: moment)
        readings[index].highWatermark = mark
        if epoch >= 0 {
            committed.epoch = max(committed.epoch, epoch)
            committed.end = max(committed.end, mark)
        }
        let reading = RecordReading(
            name: name, history: history, judge: judge, highWatermark: mark, era: moment.era)
        let found = reading.read(data.records, from: readings[index].position)
        readings[index].log.append(found)
        if link.isSingle || readings[index].position <= mark { readings[index].era = moment.era }
        if link.isSingle { return }
        delivered.formUnion(found.records)
        if moment.era == history.era, case .bytes(let bytes)? = data.records {
            link.noteRead(StoredLog.Batch.all(in: bytes), of: index)
        }
    }

    private func refused(_ index: Int, _ code: Int16) {
        let (history, offset, era) = (
            histories[index], readings[index].position, readings[index].era
        )
        // The next answer has to tell again, whatever the session thinks it told.
        readings[index].told = nil
        if code != ErrorCode.offsetOutOfRange.rawValue {
            link.requireRetriable(code, of: index, "\(name): offset \(offset) of \(history.name)")
        } else if link.isSingle {
            readings[index].astray = history.strays(name, from: offset, reachedIn: era)
        } else if link.isDeposed(link.leader(of: index), asLeaderOf: index) {
            judge.excuse(.deposedLeaderOutOfRange)
        } else if !judge.excuse(
            .beyondEnd, if: history.losses.mayEnd(before: Int(offset), since: era))
        {
            judge.accuse("\(name): offsetOutOfRange at offset \(offset) of \(history.name)")
        } else if random.chance(8) {
            readings[index].log = .init(start: history.losses.keptEnd(since: era))
        }
    }

    // MARK: Offsets

    /// Calls `body` with each offset that is told in the era of the question, and goes on.
    private func ask(
        _ question: OffsetQuestion, of indexes: [Int], epoch: Int32 = -1,
        _ body: @escaping (SimulatedConsumer, Int, Int64, PartitionHistory.Moment) -> Void
    ) {
        let moments = histories.map(\.moment)
        let asked = indexes.map {
            TopicPartition(topic: link.topic.name, partition: PartitionIndex(Int32($0)))
        }
        link.askLeader(
            of: partition, question.request(asked, epoch: epoch), version: OffsetQuestion.version
        ) { [weak self] result in
            guard let self else { return }
            guard history.era == moments[partition].era, case .success(let response) = result,
                !response.answers.isEmpty
            else { return tryAgain() }
            for part in response.topics.flatMap(\.partitions) {
                let index = Int(part.partitionIndex)
                if part.errorCode == 0 {
                    body(self, index, part.offset, moments[index])
                } else {
                    link.requireRetriable(
                        part.errorCode, of: index,
                        "\(name): no \(question) of \(histories[index].name) is told")
                }
            }
            goOn(after: ClusterLink.pause)
        }
    }

    private func askForStarts() {
        ask(.start, of: partitions.filter { readings[$0].astray != nil }) {
            consumer, index, start, moment in
            guard let astray = consumer.readings[index].astray else { return }
            consumer.histories[index].returns(
                consumer.name, astray: astray, at: start, asked: moment)
            consumer.resetCount += 1
            consumer.readings[index] = Reading(log: .init(start: Int(start)), era: moment.era)
        }
    }

    /// No leader says that the partition ends before what was committed under it or an earlier one.
    private func askForEnd(_ epoch: Int32) {
        ask(.end, of: [partition], epoch: epoch) { [least = committed] consumer, _, end, _ in
            consumer.judge.require(
                epoch < least.epoch || end >= least.end,
                "\(consumer.name): \(consumer.history.name) ends at \(end) in leader epoch \(epoch), "
                    + "committed up to \(least.end) was epoch \(least.epoch)")
        }
    }
}
