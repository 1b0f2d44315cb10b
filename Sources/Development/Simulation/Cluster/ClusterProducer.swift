internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A producer of one partition that follows its leader.
///
/// With acks=all it is idempotent, has one batch under way, and sends it until it is acknowledged: each
/// record is there once, in order. No answer says so while fewer replicas are in sync than have to
/// be. With acks=1 it sends each batch once, and expects nothing: what a deposed leader has of these is what others
/// have to cut off. Only beside a planned change of leader does it expect every acknowledged record to stay. There it may
/// also use acks=all without idempotence, and repeat a batch that a former leader has refused.
///
/// States: *without an id*; *idle*; *sending* a batch; *resting* after an error.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClusterProducer: @unchecked Sendable {
    private typealias Response = ProduceResponse.PartitionProduceResponse

    let number: Int32
    private let partition: Int
    private let isIdempotent: Bool
    /// It writes without a pause, and nothing of that may be lost or stored twice.
    private let checksHandover: Bool
    private let acks: Int16
    private let link: ClusterLink
    private let scene: (judge: Judge, clock: any Clock, trace: (any LogSink)?)
    private let nodes: [SimulatedNode]
    private var random: SeededRandom
    private var identity: RecordBatchBuilder.Producer?
    /// The era in which the identity was got.
    private var identityEra = 0
    private var nextSequence: Int32 = 0
    private var nextNumber: Int32 = 0
    private var batch: ProducerBatch?
    private var isProducing = true
    private(set) var settledCount = 0
    private let pace: ClosedRange<Int64>

    private static let pause: ClosedRange<Int64> = 10...150
    /// Milliseconds within which metadata is known everywhere where all is well.
    private static let settling: Int64 = 1000

    init(
        _ number: Int32, of topic: ReplicatedTopic, partition: Int, isIdempotent: Bool,
        handoverAcks: Int16? = nil, in scene: ClusterScene, seed: UInt64
    ) {
        self.number = number
        self.partition = partition
        self.isIdempotent = isIdempotent
        checksHandover = handoverAcks != nil
        acks = handoverAcks ?? (isIdempotent ? -1 : 1)
        self.scene = (scene.judge, scene.agenda.clock, scene.trace)
        nodes = scene.nodes
        random = SeededRandom(seed: seed)
        pace = checksHandover ? 0...0 : [5...50, 20...300, 100...1000][random.below(3)]
        link = ClusterLink("producer-\(number)", of: topic, in: scene, seed: random.next())
        history.expect(isIdempotent ? .exactlyOnce : .atMostOnce, of: number)
    }

    private var history: PartitionHistory { link.topic.histories[partition] }

    func start() {
        link.start()
        tryAgain()
    }

    /// Makes no more batches.
    func finish() { isProducing = false }
    var isSettled: Bool { batch == nil && !isProducing }
    func stop() { link.stop() }

    private func tryAgain() {
        link.refresh(after: Self.pause) { [weak self] in self?.goOn() }
    }

    private func goOn() {
        if isIdempotent, identity == nil { return askForIdentity() }
        if batch == nil {
            if !isProducing { return }
            makeBatch()
        }
        send()
    }

    private func makeBatch() {
        let count = 1 + random.below(5)
        let mark = RecordMark(producer: number, number: nextNumber)
        var new = ProducerBatch(first: mark, count: count, padding: random.below(200))
        nextNumber += Int32(count)
        if isIdempotent {
            new.baseSequence = nextSequence
            nextSequence += Int32(count)
        }
        batch = new
    }

    private func send() {
        guard let batch else { return }
        var producer = identity ?? .none
        producer.baseSequence = batch.baseSequence ?? -1
        let records: Bytes
        do throws(CompressionError) {
            records = try batch.encoded(as: producer, at: scene.clock.wall())
        } catch {
            preconditionFailure("an uncompressed batch cannot be built: \(error)")
        }
        let index = Int32(partition)
        var request = ProduceRequest(records, to: link.topic.name, partitions: index..<index + 1)
        request.acks = acks
        request.timeoutMs = [300, 2000, 10_000][random.below(3)]
        let (era, standing) = (history.era, standing)
        let leader = link.known[partition]?.leader ?? -1
        let holders = BatchHolders(among: nodes, leader: leader)
        link.askLeader(of: partition, request, version: 12) { [weak self] result in
            let response = try? result.get().responses.first?.partitionResponses.first
            self?.trace(batch, sentTo: leader, response)
            self?.answered(batch, response, era, standing, holders)
        }
    }

    private func trace(_ sent: ProducerBatch, sentTo leader: Int32, _ response: Response?) {
        guard let trace = scene.trace, let identity else { return }
        let result = response.map {
            $0.errorCode == 0 ? "offset \($0.baseOffset)" : "error \($0.errorCode)"
        }
        trace(
            .debug,
            "\(sent.first) to \(history.name) at node \(leader), with producer id \(identity.id) and "
                + "sequence \(sent.baseSequence ?? -1): \(result ?? "no response")")
    }

    /// What the newest metadata says of the partition.
    private var standing: PartitionImage? {
        nodes.image?.partition(
            TopicPartition(topic: link.topic.name, partition: PartitionIndex(Int32(partition))))
    }

    /// A batch was acknowledged that was sent when the partition stood so.
    ///
    /// The leader may not have heard yet that others have left the in-sync set. Then it acknowledges what all of them
    /// have. Whatever has changed since, there must be enough copies.
    func requireMinimum(_ before: PartitionImage?, at offset: Int64, _ found: BatchHolders) {
        guard let before, before.isr.count < link.topic.minimumInSync else { return }
        let able = before.isr + before.eligibleLeaderReplicas
        let holders = found.find(at: offset, of: history.name)
        let confirmed = holders.union(found.findIncludingFormer(at: offset, of: history.name))
        guard confirmed.count >= link.topic.minimumInSync else {
            return scene.judge.accuse(
                "producer \(number): \(history.name) acknowledges for all while in sync are only "
                    + "\(before.isr), and only \(confirmed.sorted()) have offset \(offset)")
        }
        if holders.isSuperset(of: able) {
            let areEnough = holders.count >= link.topic.minimumInSync
            scene.judge.excuse(areEnough ? .belowMinimumWithCopies : .belowMinimumWithFormerCopies)
            return
        }
        // Should others have taken the place of one that lacks it, the metadata says so soon. A node that knows it now may have stopped by then.
        let wasOutdated = isOutdated(before)
        link.later(Self.settling...Self.settling) { [weak self] in
            guard let self else { return }
            let hasChanged =
                wasOutdated || isOutdated(before)
                || standing?.partitionEpoch != before.partitionEpoch
            if scene.judge.excuse(.belowMinimumWhileChanging, if: hasChanged) { return }
            scene.judge.accuse(
                "producer \(number): \(history.name) acknowledges for all while in sync are only "
                    + "\(before.isr)")
        }
    }

    private func isOutdated(_ state: PartitionImage) -> Bool {
        let id = TopicPartition(topic: link.topic.name, partition: state.index)
        return nodes.contains {
            $0.servedImage?.partition(id).map { $0.partitionEpoch > state.partitionEpoch } == true
        }
    }

    private func answered(
        _ sent: ProducerBatch, _ answer: Response?, _ era: Int,
        _ standing: PartitionImage?, _ holders: BatchHolders
    ) {
        guard isIdempotent else {
            if checksHandover, answer?.errorCode == ErrorCode.notLeaderOrFollower.rawValue {
                return repeatLater()
            }
            // It is not sent twice.
            batch = nil
            guard let answer, answer.errorCode == 0 else { return tryAgain() }
            if checksHandover {
                history.acknowledge(
                    sent.first, count: sent.count, at: answer.baseOffset, era: era,
                    now: link.loop.now)
            }
            return settle()
        }
        guard let answer else { return repeatLater() }
        switch ErrorCode(rawValue: answer.errorCode) {
        case .noError:
            requireMinimum(standing, at: answer.baseOffset, holders)
            history.acknowledge(
                sent.first, count: sent.count, at: answer.baseOffset, era: era, now: link.loop.now)
            settle()
        case let code? where code.mayHaveMoved: repeatLater()
        // The leader's clock says another time.
        case .invalidTimestamp: repeatLater()
        // A loss of power took what the log had of it, and so this batch, too.
        case .outOfOrderSequenceNumber where mayBeForgotten,
            .unknownProducerId where mayBeForgotten:
            scene.judge.excuse(.forgottenProducer)
            identity = nil
            nextSequence = Int32(sent.count)
            batch?.baseSequence = 0
            repeatLater()
        case let code:
            scene.judge.accuse(
                "producer \(number): \(code.map { "\($0)" } ?? "\(answer.errorCode)") for sequence "
                    + "\(sent.baseSequence ?? -1) of \(history.name), "
                    + (sent.isRepeated ? "sent again" : "sent once"))
        }
    }

    private var mayBeForgotten: Bool { history.mayHaveLost && identityEra < history.era }

    private func repeatLater() {
        batch?.isRepeated = true
        tryAgain()
    }

    private func settle() {
        batch = nil
        settledCount += 1
        if isProducing { link.later(pace) { [weak self] in self?.goOn() } }
    }

    private func askForIdentity() {
        var request = InitProducerIdRequest()
        request.transactionalId = nil
        request.transactionTimeoutMs = 60_000
        let era = history.era
        link.askAnyone(request, version: 4) { [weak self] result in
            if case .success(let response) = result, response.errorCode == 0 {
                self?.identityEra = era
                self?.identity = RecordBatchBuilder.Producer(
                    id: ProducerID(response.producerId),
                    epoch: ProducerEpoch(response.producerEpoch), baseSequence: -1)
            }
            self?.tryAgain()
        }
    }
}
