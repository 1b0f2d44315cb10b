internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A process that writes transactions, one after another: records of its own over several partitions, or a
/// result for each record of a partition that it works off, together with how far it has got.
///
/// States: *without a producer id*, also after each error; *reading* what it works off; *writing*;
/// *ending* a transaction; *resting*. Another process may take over (`isReplaced`). This one goes on then,
/// and gets to feel it: it is over with the first error.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class TransactionWorker: @unchecked Sendable {
    struct Role: Sendable {
        let transactionalID: String
        /// The brokers add partitions to its transactions, and each has an epoch of its own (KIP-890).
        let isSecondGeneration: Bool
        /// The partition that it works off. It alone does.
        let source: Int?
        /// Where it writes.
        let targets: Range<Int>
        let timeout: Int32
    }

    /// A transaction that is under way.
    struct Plan: Sendable {
        let name: TransactionMark.Name
        /// What goes to which partition, in this order.
        var batches: [(partition: Int, marks: [TransactionMark])] = []
        /// How far the source is worked off with it.
        var position: Int64?
    }

    let role: Role
    private let number: Int32
    let topic: SimulatedTopic
    let ledger: TransactionLedger
    let scene: (judge: Judge, clock: any Clock)
    let trace: (any LogSink)?
    let link: TransactionLink
    var random: SeededRandom

    private(set) var producer = RecordBatchBuilder.Producer.none
    var sequences: [Int: Int32] = [:]
    private var lastTransaction: Int32 = 0
    /// Of the source, as it was committed last; nil where that is not known.
    private var position: Int64?
    private var isFinishing = false

    var isReplaced = false
    private(set) var committedCount = 0
    /// It has ended, and left no transaction open. How far the source is worked off, unless it has none.
    private(set) var end: (position: Int64?, isReached: Bool) = (nil, false)

    private static let pace: ClosedRange<Int64> = 0...200

    /// - Parameter number: no other process has it.
    init(
        _ role: Role, number: Int32, of topic: SimulatedTopic, _ ledger: TransactionLedger,
        in scene: ClusterScene, seed: UInt64
    ) {
        (self.role, self.number, self.topic, self.ledger) = (role, number, topic, ledger)
        self.scene = (scene.judge, scene.agenda.clock)
        trace = scene.trace
        random = SeededRandom(seed: seed)
        link = TransactionLink(
            "\(role.transactionalID)-\(number)", of: topic, in: scene, seed: random.next())
    }

    func start() {
        link.start()
        begin()
    }

    /// Begins no more transactions.
    func finish() { isFinishing = true }
    func stop() { link.stop() }

    var name: String { "\(role.transactionalID), process \(number)" }

    // MARK: The producer id

    /// Ends whatever transaction the id has open.
    func begin() {
        var request = InitProducerIdRequest()
        request.transactionalId = role.transactionalID
        request.transactionTimeoutMs = role.timeout
        link.ask(.transactions(role.transactionalID), request, version: 4) {
            $0.errorCode
        } done: {
            [weak self] answer in
            guard let self, proceeds(answer.errorCode, "InitProducerId") else { return }
            identify(answer.producerId, answer.producerEpoch)
            position = nil
            rest()
        }
    }

    func identify(_ id: Int64, _ epoch: Int16) {
        let next = RecordBatchBuilder.Producer(
            id: ProducerID(id), epoch: ProducerEpoch(epoch), baseSequence: 0)
        if (next.id, next.epoch) == (producer.id, producer.epoch) { return }
        (producer, sequences) = (next, [:])
    }

    /// Whether the answer is good. If not, the worker starts over, or is over.
    func proceeds(_ code: Int16?, _ what: String) -> Bool {
        if code == 0 { return true }
        trace?(.debug, "\(name): \(what) ends with error \(code ?? -1)")
        switch code.flatMap({ ErrorCode(rawValue: $0) }) {
        case .outOfOrderSequenceNumber where ledger.mayHaveLost,
            .unknownProducerId where ledger.mayHaveLost:
            scene.judge.excuse(.forgottenProducer)
            fallthrough
        case .producerFenced, .invalidProducerEpoch, .invalidTxnState, .transactionAbortable,
            .invalidProducerIdMapping:
            // Somebody else has the id now, or the transaction took too long.
            if !isReplaced { link.later(Self.pace) { [weak self] in self?.begin() } }
        case let error:
            scene.judge.accuse(
                "\(name): \(what) ends with "
                    + (error.map { "\($0)" } ?? "error \(code ?? -1)"))
        }
        return false
    }

    // MARK: Transactions

    private func rest() {
        link.later(Self.pace) { [weak self] in self?.work() }
    }

    private func work() {
        guard let source = role.source else {
            if isFinishing {
                end = (nil, true)
                return
            }
            return write(randomPlan())
        }
        if let position, !isFinishing { return read(source, from: position) }
        fetchPosition(of: source) { [weak self] position in
            guard let self else { return }
            if isFinishing {
                end = (position, true)
                return
            }
            self.position = position
            read(source, from: position)
        }
    }

    private func read(_ source: Int, from position: Int64) {
        let request = CommittedRecords.request(topic.name, source, from: position)
        link.ask(.leader(source), request, version: 11) {
            $0.partition?.errorCode
        } done: {
            [weak self] answer in
            guard let self else { return }
            if answer.isOutOfRange, ledger.excuses(outOfRange: position, in: source) {
                // It goes back over offsets that are used again, and waits for a gap to cover the others.
                self.position = min(position, Int64(ledger.losses[source].firstUsedAgain))
                return rest()
            }
            guard let data = answer.partition, proceeds(data.errorCode, "Fetch"),
                let found = try? CommittedRecords(data, from: position)
            else { return }
            if found.records.isEmpty {
                self.position = found.next
                return rest()
            }
            write(plan(for: found.records.prefix(1 + random.below(5)), of: source))
        }
    }

    private func newPlan() -> Plan {
        lastTransaction += 1
        return Plan(name: .init(client: number, number: lastTransaction))
    }

    private func randomPlan() -> Plan {
        var plan = newPlan()
        var index = 0
        for partition in role.targets where plan.batches.isEmpty || random.chance(2) {
            let count = 1 + random.below(3)
            let marks = (index..<index + count).map { TransactionMark(plan.name, index: $0) }
            plan.batches.append((partition, marks))
            index += count
        }
        return plan
    }

    private func plan(
        for records: ArraySlice<TransactionLedger.Found>, of source: Int
    ) -> Plan {
        var plan = newPlan()
        var batches: [Int: [TransactionMark]] = [:]
        for (index, record) in records.enumerated() {
            let place = TransactionMark.Source(partition: Int32(source), offset: record.offset)
            let target = role.targets.lowerBound + random.below(role.targets.count)
            batches[target, default: []].append(
                TransactionMark(plan.name, index: index, source: place))
            plan.position = record.offset + 1
        }
        plan.batches = batches.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        return plan
    }
}

// MARK: The end of a transaction

extension TransactionWorker {
    /// It has its end, and the worker begins the next one, unless it is to end.
    func ended(_ plan: Plan, isCommitted: Bool) {
        if isCommitted {
            committedCount += 1
            position = plan.position
        }
        rest()
    }
}
