internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A producer of one partition, as client libraries have them.
///
/// States: *resting*, after a failure or while it asks for an id; *sending*: batches in order, each waiting or under
/// way. Inputs: its own pace, responses, the loss of the connection. After a failure it waits for all that is under
/// way, finds the leader, and sends again what is not settled, in order.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class SimulatedProducer: @unchecked Sendable {
    private typealias Response = ProduceResponse.PartitionProduceResponse

    enum Retries {
        case always
        /// Only a batch that a former leader has refused.
        case atNextLeader
        /// And it does not expect an acknowledged batch to stay.
        case never
    }

    struct Settings: Sendable {
        var acks: Int16 = -1
        var isIdempotent = false
        var retries = Retries.always
        /// Batches under way at once; one where order would suffer.
        var depth = 1
        /// It makes a batch only once the last one is settled. Otherwise batches queue up.
        var waitsForEach = false
        var version: Int16 = 9
        /// Milliseconds between batches.
        var pace: ClosedRange<Int64> = 20...400
        var recordsPerBatch = 1...6
        var padding = 0...200
        /// Each request has one of these, in milliseconds.
        var timeouts: [Int32] = [10_000]

        var promise: DeliveryPromise {
            if acks == 0 || retries != .always { return .atMostOnce }
            return isIdempotent ? .exactlyOnce : .atLeastOnce
        }
    }

    let number: Int32
    private let partition: Int
    private let settings: Settings
    private let link: ClusterLink
    private let clock: any Clock
    private let trace: (any LogSink)?
    private var random: SeededRandom

    private var identity: RecordBatchBuilder.Producer?
    /// The era in which the identity was got.
    private var identityEra = 0
    private var nextSequence: Int32 = 0
    private var nextNumber: Int32 = 0
    private var unsettled: [ProducerBatch] = []
    private var isResting = true
    private var isProducing = true
    private var isPausing = false
    private(set) var settledCount = 0

    private static let waitingLimit = 40

    init(
        _ number: Int32, on link: ClusterLink, partition: Int, settings: Settings,
        clock: any Clock, trace: (any LogSink)? = nil, random: SeededRandom
    ) {
        self.number = number
        self.link = link
        self.partition = partition
        self.settings = settings
        self.clock = clock
        self.trace = trace
        self.random = random
        history.expect(settings.promise, of: number)
    }

    /// For a single broker.
    convenience init(
        _ number: Int32, of topic: SimulatedTopic, partition: Int32, settings: Settings,
        network: SimulatedNetwork, judge: Judge, clock: any Clock, seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        let link = ClusterLink(
            "producer-\(number)", of: topic, network: network, judge: judge, seed: random.next())
        self.init(
            number, on: link, partition: Int(partition), settings: settings, clock: clock,
            random: random)
    }

    private var history: PartitionHistory { link.topic.histories[partition] }
    private var judge: Judge { link.judge }

    func start() {
        link.start()
        rest()
        if !settings.waitsForEach { produceLater() }
    }

    /// Makes no more batches; what there is goes on.
    func finish() { isProducing = false }

    /// Makes no batches until `goOn`.
    func pause() { isPausing = true }
    func goOn() { isPausing = false }

    /// It makes no batches, and all that it has made are settled.
    var isSettled: Bool { unsettled.isEmpty && (isPausing || !isProducing) }

    func stop() { link.stop() }

    // MARK: Producing

    private func produceLater() {
        guard isProducing else { return }
        link.later(settings.pace) { [weak self] in
            guard let self else { return }
            if settings.waitsForEach { return sendOn() }
            if unsettled.count < Self.waitingLimit { makeBatch() }
            sendOn()
            produceLater()
        }
    }

    private func makeBatch() {
        guard isProducing, !isPausing, partition < link.topic.count else { return }
        let (records, padding) = (settings.recordsPerBatch, settings.padding)
        let batch = ProducerBatch(
            first: RecordMark(producer: number, number: nextNumber),
            count: records.lowerBound + random.below(records.count),
            padding: padding.lowerBound + random.below(padding.count))
        unsettled.append(batch)
        nextNumber = batch.nextNumber
    }

    /// Sends nothing until all that is under way has ended, and another attempt may succeed.
    private func rest() {
        isResting = true
        if unsettled.contains(where: \.isUnderWay) { return }
        link.tryAgain { [weak self] in
            self?.isResting = false
            self?.sendOn()
        }
    }

    private func sendOn() {
        if isResting { return }
        if settings.isIdempotent, identity == nil { return askForIdentity() }
        if settings.waitsForEach, unsettled.isEmpty { makeBatch() }
        while !isResting,
            let index = unsettled.prefix(settings.depth).firstIndex(where: { !$0.isUnderWay })
        {
            if settings.acks != 0 {
                send(index)
            } else if link.tellLeader(of: partition, request(index), version: settings.version) {
                unsettled.remove(at: index)
                settledCount += 1
            } else {
                rest()
            }
        }
    }

    private func send(_ index: Int) {
        let request = request(index)
        unsettled[index].isUnderWay = true
        let (batch, era, leader) = (unsettled[index], history.era, link.leader(of: partition))
        let minimum = link.topic.partition(partition, in: link.nodes.image).map {
            MinimumCheck(
                link: link, before: $0, holders: BatchHolders(among: link.nodes, leader: leader))
        }
        link.askLeader(of: partition, request, version: settings.version) { [weak self] result in
            guard let self, let index = unsettled.firstIndex(where: { $0.first == batch.first })
            else { return }
            let response = try? result.get().responses.first?.partitionResponses.first
            note(batch, sentTo: leader, response)
            unsettled[index].isUnderWay = false
            if let response { return answered(index, response, era, minimum) }
            if case .success = result {
                judge.accuse("producer \(number): an answer without its partition")
            }
            fail(index, nil)
        }
    }

    /// Gives the batch its sequence and its time, unless it has them.
    private func request(_ index: Int) -> ProduceRequest {
        if settings.isIdempotent, unsettled[index].baseSequence == nil {
            unsettled[index].baseSequence = nextSequence
            nextSequence += Int32(unsettled[index].count)
        }
        // A batch that others may overtake keeps its time, so that it hears of a refusal even if a response is lost.
        let timestamp = unsettled[index].timestamp ?? clock.wall()
        if settings.depth > 1 { unsettled[index].timestamp = timestamp }
        var producer = identity ?? .none
        producer.baseSequence = unsettled[index].baseSequence ?? -1
        var request = ProduceRequest(
            unsettled[index].encoded(as: producer, at: timestamp), to: link.topic.name,
            partitions: Int32(partition)..<Int32(partition) + 1)
        request.topicData[0].topicId = link.topic.id
        request.acks = settings.acks
        request.timeoutMs = settings.timeouts[random.below(settings.timeouts.count)]
        return request
    }

    private func askForIdentity() {
        isResting = true
        var request = InitProducerIdRequest()
        request.transactionalId = nil
        request.transactionTimeoutMs = 60_000
        link.askAnyone(request, version: 4) { [weak self, era = history.era] result in
            guard let self else { return }
            if case .success(let response) = result, response.errorCode == 0 {
                identity = RecordBatchBuilder.Producer(
                    id: ProducerID(response.producerId),
                    epoch: ProducerEpoch(response.producerEpoch), baseSequence: -1)
                (identityEra, nextSequence) = (era, 0)
                for index in unsettled.indices { unsettled[index].baseSequence = nil }
            }
            rest()
        }
    }

    // MARK: Responses

    private func note(_ sent: ProducerBatch, sentTo leader: Int32, _ response: Response?) {
        guard let trace, let identity else { return }
        let result = response.map {
            $0.errorCode == 0 ? "offset \($0.baseOffset)" : "error \($0.errorCode)"
        }
        trace(
            .debug,
            "\(sent.first) to \(history.name) at node \(leader), with producer id \(identity.id) and "
                + "sequence \(sent.baseSequence ?? -1): \(result ?? "no response")")
    }

    private func answered(_ index: Int, _ response: Response, _ era: Int, _ minimum: MinimumCheck?)
    {
        let (batch, offset) = (unsettled[index], response.baseOffset)
        let code = ErrorCode(rawValue: response.errorCode)
        switch code {
        case .noError:
            judge.require(offset >= 0, "producer \(number): acknowledged without an offset")
            history.served()
            if settings.acks == -1 { minimum?.acknowledged(at: offset) }
            if settings.retries != .never {
                history.acknowledge(
                    batch.first, count: batch.count, at: offset, era: era, now: link.loop.now)
            }
            return settle(index)
        case .duplicateSequenceNumber:
            judge.require(
                batch.isRepeated && history.start.limit > 0,
                "\(describe(batch)) is taken for a repeat of a deleted batch")
            return settle(index)
        case .outOfOrderSequenceNumber where settings.isIdempotent,
            .unknownProducerId where settings.isIdempotent:
            // An earlier batch has failed. This one is judged when it is the first.
            if index > 0 || isResting { break }
            // A log that does not know the producer takes any sequence, so it may have taken the next batch.
            if batch.hasFailed, settings.depth > 1 {
                history.noteFailure(of: number, numbers: batch.first.number..<batch.nextNumber)
                return settle(index)
            }
            let mayBeForgotten = history.mayHaveLost && identityEra < history.era
            judge.require(
                judge.excuse(.forgottenProducer, if: mayBeForgotten),
                "\(describe(batch)): \(code ?? .noError), though nothing was lost")
            identity = nil
        case .invalidTimestamp:
            // The leader's clock says another time.
            (unsettled[index].timestamp, unsettled[index].hasFailed) = (nil, true)
        default:
            link.requireRetriable(
                response.errorCode, of: partition,
                "\(describe(batch)), \(response.errorMessage ?? "")")
        }
        fail(index, code)
    }

    private func describe(_ batch: ProducerBatch) -> String {
        "producer \(number): sequence \(batch.baseSequence ?? -1) of \(history.name), "
            + (batch.isRepeated ? "sent again" : "sent once")
    }

    private func settle(_ index: Int) {
        unsettled.remove(at: index)
        settledCount += 1
        if isResting { return rest() }
        if settings.waitsForEach { produceLater() } else { sendOn() }
    }

    /// - Parameter code: nil without a response.
    private func fail(_ index: Int, _ code: ErrorCode?) {
        unsettled[index].isRepeated = true
        let isRetried =
            settings.retries == .always
            || settings.retries == .atNextLeader && code == .notLeaderOrFollower
        if !isRetried { unsettled.remove(at: index) }
        rest()
    }
}
