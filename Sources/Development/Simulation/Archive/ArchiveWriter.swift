internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// An idempotent or transactional producer of one partition, whose timestamps are out of order.
///
/// A transaction may stay open long enough for its records to be archived and evicted. An idempotent writer
/// sometimes rests as long, and then repeats its last batch. After any error it starts over as a new producer.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ArchiveWriter: @unchecked Sendable {
    private let name: String
    private let partition: Int
    private let isTransactional: Bool
    private let ledger: ArchiveLedger
    private let link: TransactionLink
    private let clock: any Clock
    private var random: SeededRandom
    private var producer = RecordBatchBuilder.Producer.none
    private var lives = 0
    /// Of this producer's last acknowledged batch.
    private var lastOffset: Int64?
    private var isFinishing = false
    private(set) var isFinished = false
    private(set) var acknowledgedCount = 0
    /// It takes no long rests.
    var isSteady = false

    private static let (pace, longRest): (ClosedRange<Int64>, ClosedRange<Int64>) = (
        20...250, 1500...3500
    )

    init(
        _ name: String, of topic: SimulatedTopic, partition: Int, isTransactional: Bool,
        _ ledger: ArchiveLedger, in scene: ClusterScene, seed: UInt64
    ) {
        (self.name, self.partition, self.isTransactional) = (name, partition, isTransactional)
        (self.ledger, clock) = (ledger, scene.agenda.clock)
        random = SeededRandom(seed: seed)
        link = TransactionLink(name, of: topic, in: scene, seed: random.next())
    }

    private var transactionalID: String? { isTransactional ? "\(name)-\(lives)" : nil }

    func start() {
        link.start()
        identify()
    }

    func finish() { isFinishing = true }
    func stop() { link.stop() }

    private func identify() {
        (lives, lastOffset) = (lives + 1, nil)
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (transactionalID, 5000)
        link.ask(
            transactionalID.map { .transactions($0) } ?? .leader(partition), request, version: 4
        ) {
            $0.errorCode
        } done: { [weak self] response in
            self?.goOn(as: response.producerId, response.producerEpoch, if: response.errorCode)
        }
    }

    private func goOn(as id: Int64, _ epoch: Int16, if code: Int16) {
        producer = .init(id: ProducerID(id), epoch: ProducerEpoch(epoch), baseSequence: 0)
        link.later(Self.pace) { [weak self] in
            code == 0 ? self?.writeUnlessFinishing() : self?.identify()
        }
    }

    private func writeUnlessFinishing() {
        if isFinishing { isFinished = true } else { write() }
    }

    private func write() {
        var builder = RecordBatchBuilder(producer: producer, isTransactional: isTransactional)
        let count = 1 + random.below(4)
        for _ in 0..<count {
            let value = Bytes(
                [UInt8](repeating: UInt8(random.below(256)), count: random.below(120)))
            let time = Timestamp(clock.wall().rawValue - Int64(random.below(1500)))
            builder.append(timestamp: time, key: nil, value: value)
        }
        guard let batch = try? builder.build() else { return }
        send(batch) { [weak self] in self?.written(batch, count: count) }
    }

    private func written(_ batch: Bytes, count: Int) {
        let next: @Sendable () -> Void = { [weak self] in
            guard let self else { return }
            producer.baseSequence += Int32(count)
            guard isTransactional else { return writeUnlessFinishing() }
            if isFinishing || random.chance(2) { endTransaction() } else { write() }
        }
        guard !isSteady, random.chance(12) else { return link.later(Self.pace, next) }
        link.later(Self.longRest) { [weak self] in
            if self?.isTransactional == true { next() } else { self?.send(batch, then: next) }
        }
    }

    private func send(_ batch: Bytes, then next: @escaping @Sendable () -> Void) {
        let index = Int32(partition)
        var request = ProduceRequest(batch, to: ledger.name, partitions: index..<index + 1)
        (request.transactionalId, request.timeoutMs) = (transactionalID, 2000)
        link.ask(.leader(partition), request, version: 12) {
            $0.responses.first?.partitionResponses.first?.errorCode
        } done: { [weak self] response in
            guard let self, let result = response.responses.first?.partitionResponses.first else {
                return
            }
            guard result.errorCode == 0 else {
                return refused(ErrorCode(rawValue: result.errorCode))
            }
            acknowledged(at: result.baseOffset)
            next()
        }
    }

    private func acknowledged(at offset: Int64) {
        (acknowledgedCount, lastOffset) = (acknowledgedCount + 1, offset)
        ledger.partitions[partition].deferred.append { [producer, partition, unowned ledger] log in
            guard let found = log.batch(at: offset) else {
                return offset < ledger.partitions[partition].start
                    ? nil : "acknowledged offset \(offset) is lost"
            }
            let isOwn =
                found.producer.id == producer.id
                && found.producer.baseSequence == producer.baseSequence
            return isOwn ? nil : "acknowledged offset \(offset) has another batch"
        }
    }

    private func refused(_ code: ErrorCode?) {
        if code == .outOfOrderSequenceNumber || code == .unknownProducerId, !isTransactional,
            let lastOffset, lastOffset >= ledger.partitions[partition].start,
            !ledger.excuses(.forgottenProducer)
        {
            ledger.accuse(
                partition, "the leader has forgotten the producer of offset \(lastOffset)")
        }
        link.later(Self.pace) { [weak self] in self?.identify() }
    }

    private func endTransaction() {
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (transactionalID ?? "", random.chance(2))
        (request.producerId, request.producerEpoch) = (
            producer.id.rawValue, producer.epoch.rawValue
        )
        link.ask(.transactions(request.transactionalId), request, version: 5) {
            $0.errorCode
        } done: { [weak self] response in
            self?.goOn(as: response.producerId, response.producerEpoch, if: response.errorCode)
        }
    }
}
