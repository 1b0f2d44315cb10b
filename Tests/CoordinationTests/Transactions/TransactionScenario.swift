import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

/// A shard of transactions with a log, a clock and timers of its own, driven as the server drives
/// it. Its markers wait until the test has them written.
final class TransactionScenario {
    private(set) var shard: TransactionShard
    private let settings: TransactionSettings
    /// Milliseconds since the start.
    private(set) var time: Int64 = 0
    private(set) var log: [EncodedRecord] = []
    /// Those whose partitions have no markers yet.
    private(set) var orders: [MarkerOrder] = []
    private(set) var notes: [String] = []
    private var timers: [TransactionTimer: MonotonicTime] = [:]
    private var answers: [ShardTicket: TransactionAnswer] = [:]
    /// What the log says to an append, if it takes none.
    var refusal: ErrorCode?
    /// How many appends it still takes before it refuses.
    var refusesAfter = 0
    private var lastTicket: UInt64 = 0
    private var lastProducer: Int64 = 1_000
    /// What the coordinator is told, given the true time of day.
    var clusterTime: (Timestamp) -> ClusterTime = { ClusterTime(soleClock: $0) }

    /// - Parameter memory: bytes for the ids, until the first restart.
    init(memory: Int = .max, _ change: (inout TransactionSettings) -> Void = { _ in }) {
        var settings = TransactionSettings()
        change(&settings)
        self.settings = settings
        shard = TransactionShard(
            settings: settings, memory: MemoryAllowance(limit: memory),
            cluster: MetadataImage(clusterID: ""))
        carryOut(shard.activate(at: now))
    }

    private var now: ShardTime {
        ShardTime(
            monotonic: MonotonicTime(nanoseconds: time * 1_000_000),
            cluster: clusterTime(Timestamp(1_700_000_000_000 + time)))
    }

    /// From now on the log says which clients have KIP-890.
    func raiseTransactionVersion() throws {
        var feature = FeatureLevelRecord()
        (feature.name, feature.featureLevel) = ("transaction.version", 2)
        shard.cluster = try shard.cluster.applying(
            [.featureLevel(feature)], at: .zero, epoch: .zero)
    }

    private func carryOut(_ effects: [TransactionEffect]) {
        for effect in effects {
            switch effect {
            case .append(let append):
                if refusal != nil, refusesAfter > 0 {
                    refusesAfter -= 1
                } else if let refusal {
                    carryOut(shard.refused(append, with: refusal, now: now))
                    continue
                }
                let base = Offset(Int64(log.count))
                log += append.encodedRecords
                carryOut(shard.appended(append, at: base, now: now))
            case .answer(let ticket, let answer):
                #expect(answers[ticket] == nil, "a request was answered twice")
                answers[ticket] = answer
            case .order(let order): orders.append(order)
            case .setTimer(let timer, let time): timers[timer] = time
            case .cancelTimer(let timer): timers[timer] = nil
            case .note(_, let line): notes.append(line)
            }
        }
    }

    /// Lets time pass, and timers fire in their order.
    func pass(milliseconds: Int64) {
        let end = time + milliseconds
        while true {
            let due = timers.filter { $0.value.nanoseconds <= end * 1_000_000 }
            let next = due.min { ($0.value, "\($0.key)") < ($1.value, "\($1.key)") }
            guard let next else { break }
            timers[next.key] = nil
            time = max(time, (next.value.nanoseconds + 999_999) / 1_000_000)
            carryOut(shard.fired(next.key, at: now))
        }
        time = end
    }

    /// The coordinator dies, and another one takes over from its log.
    func restart() throws {
        try load(log)
    }

    /// - Parameter endsWithGap: records may have been lost after these.
    func load(_ records: [EncodedRecord], endsWithGap: Bool = false) throws {
        log = records
        (orders, timers) = ([], [:])
        shard = TransactionShard(settings: settings, cluster: MetadataImage(clusterID: ""))
        for (index, entry) in log.enumerated() {
            let record = try #require(try TransactionRecord(key: entry.key, value: entry.value))
            shard.replay(record, at: Offset(Int64(index)), producer: nil)
        }
        if endsWithGap { shard.replayLoss() }
        carryOut(shard.activate(at: now))
    }

    private func call(version: Int16) -> ShardCall {
        lastTicket += 1
        return ShardCall(
            ticket: ShardTicket(lastTicket), version: version,
            client: ShardClient(id: "client", host: "/127.0.0.1"), now: now)
    }

    /// The answer to a request. It comes at once: nothing here waits for a commit.
    private func ask(
        version: Int16, _ step: (inout TransactionShard, ShardCall) -> [TransactionEffect]
    ) throws -> TransactionAnswer {
        let call = call(version: version)
        carryOut(shard.perform { step(&$0, call) })
        return try #require(answers[call.ticket], "the request is not answered")
    }

    /// As `ask`; where the step needs a producer id, it is taken once more with a new one.
    private func result(
        version: Int16,
        _ step: (inout TransactionShard, ProducerID?, ShardCall) -> [TransactionEffect]
    ) throws -> TransactionResult {
        var spare: ProducerID?
        while true {
            let answer = try ask(version: version) { step(&$0, spare, $1) }
            let result = try #require(answer.content as? TransactionResult)
            guard result.needsProducerID else { return result }
            #expect(spare == nil, "a second id is asked for")
            lastProducer += 1
            spare = ProducerID(lastProducer)
        }
    }
}

// MARK: Requests

extension TransactionScenario {
    func begin(
        _ id: String = "t", timeout: Int32 = 60_000, as producer: TransactionalWriter? = nil
    ) throws -> TransactionResult {
        var request = InitProducerIdRequest()
        request.transactionalId = id
        request.transactionTimeoutMs = timeout
        request.producerId = producer?.id.rawValue ?? -1
        request.producerEpoch = producer?.epoch.rawValue ?? -1
        let asked = request
        return try result(version: 4) { $0.initProducer(asked, spare: $1, $2) }
    }

    /// The second step of a request that has waited for a producer id.
    func begin(afterWaitingFor spare: ProducerID) throws -> ErrorCode? {
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = ("t", 60_000)
        let answer = try ask(version: 4) { $0.initProducer(request, spare: spare, $1) }
        return (answer.content as? TransactionResult)?.code
    }

    /// The producer that a client gets without trouble.
    func producer(_ id: String = "t", timeout: Int32 = 60_000) throws -> TransactionalWriter {
        let result = try begin(id, timeout: timeout)
        #expect(result.code == .noError)
        return try #require(result.producer)
    }

    func producerInLastEpoch() throws -> TransactionalWriter {
        var producer = try producer()
        while producer.epoch.rawValue < .max - 1 {
            producer = try #require(try begin(as: producer).producer)
        }
        return producer
    }

    func add(
        _ partitions: [Int32], by producer: TransactionalWriter, to id: String = "t",
        clientVersion: Int16 = 0
    ) throws -> ErrorCode {
        let added = partitions.map(Self.partition)
        let answer = try ask(version: 3) {
            $0.addPartitions(added, to: id, by: producer, clientVersion: clientVersion, $1)
        }
        return try #require(answer.content as? TransactionResult).code
    }

    /// Adds partitions where the answer may wait for the end of the last transaction. Returns the answer,
    /// once there is one.
    func addPatiently(
        _ partitions: [Int32], by producer: TransactionalWriter
    ) -> () -> ErrorCode? {
        let call = call(version: 3)
        let added = partitions.map(Self.partition)
        carryOut(
            shard.perform {
                $0.addPartitions(added, to: "t", by: producer, mayWait: true, call)
            })
        return { (self.answers[call.ticket]?.content as? TransactionResult)?.code }
    }

    func verify(
        _ partitions: [Int32], by producer: TransactionalWriter
    ) throws -> [ErrorCode] {
        let asked = partitions.map(Self.partition)
        let answer = try ask(version: 4) {
            $0.verifyPartitions(asked, of: "t", by: producer, $1)
        }
        return try #require(answer.content as? [ErrorCode])
    }

    /// Whether a marker is going to end the producer's open transaction in the partition.
    func confirms(_ producer: TransactionalWriter, in partition: Int32) throws -> Bool {
        let answer = try ask(version: 0) { $0.confirm([(producer, Self.partition(partition))], $1) }
        return answer.content as? [ErrorCode] == [.noError]
    }

    func end(
        _ outcome: TransactionalProducer.Outcome, by producer: TransactionalWriter,
        version: Int16 = 4
    ) throws -> TransactionResult {
        var request = EndTxnRequest()
        request.transactionalId = "t"
        request.producerId = producer.id.rawValue
        request.producerEpoch = producer.epoch.rawValue
        request.committed = outcome == .commit
        let asked = request
        return try result(version: version) { $0.endTransaction(asked, spare: $1, $2) }
    }

    func describe(
        _ id: String = "t"
    ) throws -> DescribeTransactionsResponse.TransactionState {
        let answer = try ask(version: 0) { $0.describe(id, $1) }
        return try #require(answer.content as? DescribeTransactionsResponse.TransactionState)
    }

    var state: String { get throws { try describe().transactionState } }

    func list(
        _ change: (inout ListTransactionsRequest) -> Void = { _ in }
    ) throws -> [String] {
        var request = ListTransactionsRequest()
        change(&request)
        let filter = TransactionFilter(request)
        let answer = try ask(version: 2) { $0.list(filter, $1) }
        let listed = try #require(answer.content as? [ListTransactionsResponse.TransactionState])
        return listed.map(\.transactionalId)
    }

    static func partition(_ index: Int32) -> TopicPartition {
        TopicPartition(topic: "data", partition: PartitionIndex(index))
    }

    /// The oldest order's partitions have their markers; all orders' where none is named.
    func writeMarkers(of order: MarkerOrder? = nil, in partitions: [Int32]? = nil) {
        let written = order.map { [$0] } ?? orders
        if order == nil { orders = [] }
        for order in written {
            let done = partitions.map { $0.map(Self.partition) } ?? order.partitions
            carryOut(
                shard.markersWritten(
                    done, by: order.number, of: order.transactionalID, at: now))
        }
    }

    /// A transaction over partitions 0 and 1, in Kafka's state of that name.
    func bring(to state: String, by producer: TransactionalWriter) throws {
        if state == "Empty" { return }
        #expect(try add([0, 1], by: producer) == .noError)
        if state == "Ongoing" { return }
        #expect(
            try end(state.hasSuffix("Commit") ? .commit : .abort, by: producer).code == .noError)
        if state.hasPrefix("Complete") { writeMarkers() }
    }
}
