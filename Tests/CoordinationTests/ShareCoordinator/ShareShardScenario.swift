import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

/// A share coordinator's shard with a log, a clock and timers of its own. The cluster has one topic.
final class ShareShardScenario {
    private(set) var shard: ShareShard
    private let settings: ShareCoordinatorSettings
    private let memory: MemoryAllowance
    private let topic: TopicID
    private var time: Int64 = 0
    /// With the pruned records, which are those before `logStart`.
    private(set) var log: [EncodedRecord] = []
    private(set) var logStart = 0
    private(set) var timers: [ShareShard.Timer: MonotonicTime] = [:]
    private var outcome: ShareStateOutcome?
    /// Which records the log refuses.
    var refuses: (ShareRecord) -> Bool = { _ in false }

    init(
        topic: TopicID = UUID128(high: 7, low: 7), memory: Int = .max,
        _ change: (inout ShareCoordinatorSettings) -> Void = { _ in }
    ) throws {
        var settings = ShareCoordinatorSettings()
        change(&settings)
        (self.settings, self.topic) = (settings, topic)
        self.memory = MemoryAllowance(limit: memory)
        shard = ShareShard(
            settings: settings, memory: self.memory, cluster: try Self.cluster(with: topic))
        carryOut(shard.activate(at: now))
    }

    private static func cluster(with topic: TopicID) throws -> MetadataImage {
        var records = [MetadataRecord.topic(.with { ($0.name, $0.topicId) = ("t", topic) })]
        records += (0..<2).map { index in
            .partition(.with { ($0.topicId, $0.partitionId) = (topic, index) })
        }
        var replay = MetadataReplay(from: MetadataImage(clusterID: ""))
        try replay.replay(records, at: .zero, epoch: .zero)
        return replay.published
    }

    private var now: ShardTime {
        ShardTime(
            monotonic: MonotonicTime(nanoseconds: time * 1_000_000),
            cluster: ClusterTime(soleClock: Timestamp(1_700_000_000_000 + time)))
    }

    private func carryOut(_ effects: [ShareShard.Effect]) {
        for effect in effects {
            switch effect {
            case .append(let append) where refuses(append.record):
                carryOut(shard.refused(append, with: .coordinatorNotAvailable, now: now))
            case .append(let append):
                log += append.encodedRecords
                carryOut(shard.appended(append, at: Offset(Int64(log.count - 1)), now: now))
            case .answer(_, let answer):
                #expect(outcome == nil, "a request was answered twice")
                outcome = answer.outcome
            case .order(let offset): logStart = max(logStart, Int(offset.rawValue))
            case .setTimer(let timer, let time): timers[timer] = time
            case .cancelTimer(let timer): timers[timer] = nil
            case .note: break
            }
        }
    }

    @discardableResult func run(
        _ operation: ShareStateOperation, group: String = "g", partition: Int32 = 0
    ) throws -> SharePartitionState {
        let key = SharePartitionKey(
            group: group.exact, topic: topic, partition: PartitionIndex(partition))
        let call = ShardCall(
            ticket: ShardTicket(1), version: 0, client: ShardClient(id: "", host: ""), now: now)
        carryOut(shard.handle(operation, on: key, call))
        let answer = outcome.take()
        return try #require(answer).get()
    }

    func code(
        of operation: ShareStateOperation, group: String = "g", partition: Int32 = 0
    ) throws -> ErrorCode {
        do {
            try run(operation, group: group, partition: partition)
            return .noError
        } catch let refusal as Refusal {
            return refusal.code
        }
    }

    func pass(minutes: Int64) {
        let end = time + minutes * 60_000
        while let (timer, due) = timers.min(by: { $0.value < $1.value }),
            due.nanoseconds <= end * 1_000_000
        {
            time = max(time, due.nanoseconds / 1_000_000)
            timers[timer] = nil
            carryOut(shard.fired(timer, at: now))
        }
        time = end
    }

    func deleteTopic() { shard.cluster = MetadataImage(clusterID: "") }

    /// Replaces the shard by one that has replayed what is left of the log, with `more` at its end.
    func reload(adding more: [(key: Bytes, value: Bytes?)] = []) throws {
        shard = ShareShard(settings: settings, memory: memory, cluster: shard.cluster)
        timers = [:]
        let records = log.map { ($0.key, $0.value) } + more
        for (offset, (key, value)) in records.enumerated().dropFirst(logStart) {
            let record = try #require(try ShareRecord(key: key, value: value))
            shard.replay(record, at: Offset(Int64(offset)), producer: nil)
        }
        carryOut(shard.activate(at: now))
    }
}
