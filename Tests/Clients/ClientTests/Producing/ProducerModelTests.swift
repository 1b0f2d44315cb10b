import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

/// A partition's log with Kafka's rules for idempotent producers.
private struct ModelLog {
    private(set) var values: [String] = []
    private var producers: [Int64: (epoch: Int16, recent: [(range: Range<Int32>, offset: Int)])] =
        [:]

    mutating func append(_ batch: ProducerRig.Batch) -> (code: ErrorCode, offset: Int64) {
        if batch.values.count > 4 { return (.messageTooLarge, -1) }
        if batch.values.contains(where: { $0.hasSuffix("!") }) { return (.invalidRecord, -1) }
        let range = batch.sequence..<batch.sequence + Int32(batch.values.count)
        // A producer that is not known may start at any sequence.
        var state = producers[batch.id] ?? (batch.epoch, [])
        if batch.epoch < state.epoch { return (.invalidProducerEpoch, -1) }
        if batch.epoch > state.epoch {
            if batch.sequence != 0 { return (.outOfOrderSequenceNumber, -1) }
            state = (batch.epoch, [])
        }
        if let known = state.recent.first(where: { $0.range == range }) {
            return (.noError, Int64(known.offset))
        }
        if let last = state.recent.last, last.range.upperBound != batch.sequence {
            return (.outOfOrderSequenceNumber, -1)
        }
        state.recent = state.recent.suffix(4) + [(range, values.count)]
        producers[batch.id] = state
        values += batch.values
        return (.noError, Int64(values.count - batch.values.count))
    }
}

/// Two brokers and a network that lose, delay and refuse what a producer sends.
private final class ModelCluster {
    let rig: ProducerRig
    var logs = [ModelLog](repeating: ModelLog(), count: 3)
    var dice: Dice
    /// Requests whose connection was lost, and that may still arrive.
    var late: [(broker: BrokerID, batches: [ProducerRig.Batch])] = []

    init(seed: Int) {
        dice = Dice(seed: seed)
        rig = ProducerRig(leaders: [1, 2, 1]) {
            ($0.batchSize, $0.bufferMemory) = (seed % 2 == 0 ? 170 : 120, 3000)
            ($0.linger, $0.deliveryTimeout) = (.milliseconds(seed % 3 * 5), .seconds(3))
            $0.compression = seed % 5 == 0 ? .lz4 : .none
        }
    }

    /// Replies to the oldest request to one of the brokers.
    func serve(isFaulty: Bool) throws {
        guard !rig.calls.isEmpty else { return }
        let broker = rig.calls[dice.below(rig.calls.count)].broker
        if isFaulty, dice.chance(12) { return try disconnect(broker) }
        let call = rig.calls.remove(at: try #require(rig.calls.firstIndex { $0.broker == broker }))
        let batches = try ProducerRig.batches(of: call)
        let response = ProducerRig.response(to: call) { index in
            if isFaulty, dice.chance(20) { return (.notEnoughReplicas, -1) }
            let result = append(batches[index], at: broker)
            guard isFaulty, result.code == .noError, dice.chance(15) else { return result }
            let codes: [ErrorCode] = [
                .requestTimedOut, .notEnoughReplicasAfterAppend, .notLeaderOrFollower,
                .unknownServerError,
            ]
            return (codes[dice.below(4)], -1)
        }
        rig.step(.produced(call: call.id, .response(response)))
    }

    private func disconnect(_ broker: BrokerID) throws {
        let lost = rig.calls.filter { $0.broker == broker }
        rig.calls.removeAll { $0.broker == broker }
        for call in lost {
            let batches = try ProducerRig.batches(of: call)
            switch dice.below(3) {
            case 0: for batch in batches { _ = append(batch, at: broker) }
            case 1: late.append((broker, batches))
            default: break
            }
            rig.step(.produced(call: call.id, .unanswered(ProducerRig.lost)))
        }
    }

    func deliverLateRequest() {
        guard !late.isEmpty else { return }
        let (broker, batches) = late.remove(at: dice.below(late.count))
        for batch in batches { _ = append(batch, at: broker) }
    }

    func moveLeader() {
        let index = dice.below(3)
        rig.leaders[index] = (Int32(1 + dice.below(2)), rig.leaders[index].epoch + 1)
    }

    private func append(_ batch: ProducerRig.Batch, at broker: BrokerID)
        -> (code: ErrorCode, offset: Int64)
    {
        let index = Int(batch.partition)
        guard rig.leaders[index].broker == broker.rawValue else {
            return (.notLeaderOrFollower, -1)
        }
        return logs[index].append(batch)
    }
}

@Suite("The producer against a model of a faulty cluster")
struct ProducerModelTests {
    @Test("no record is lost, repeated or reordered, and every result is true")
    func histories() throws {
        var kinds: [String: Int] = [:]
        for seed in 1...60 {
            for outcome in try run(seed: seed) {
                kinds[String(outcome.split(separator: " ")[1]), default: 0] += 1
            }
        }
        #expect(["at", "definite", "unknown"].allSatisfy { kinds[$0] ?? 0 > 100 }, "\(kinds)")
        #expect(kinds["at"] ?? 0 > kinds.values.reduce(0, +) / 2, "\(kinds)")
    }

    private func run(seed: Int) throws -> [String] {
        let cluster = ModelCluster(seed: seed)
        let rig = cluster.rig
        var appended: [String] = []
        for _ in 0..<400 {
            switch cluster.dice.below(100) {
            case ..<40 where rig.machine.waiters.isEmpty:
                appended.append("\(appended.count)" + (cluster.dice.chance(50) ? "!" : ""))
                try rig.append(appended[appended.count - 1], partition: cluster.dice.below(3))
            case ..<75: try cluster.serve(isFaulty: true)
            case ..<78: cluster.deliverLateRequest()
            case ..<80: cluster.moveLeader()
            default: rig.pass(cluster.dice.chance(60) ? 2900 : Int64(cluster.dice.below(60)))
            }
            for index in 0..<3 {
                let parts = rig.calls.flatMap(\.parts).map { Int($0.partition.partition.rawValue) }
                try #require(parts.count { $0 == index } <= 5, "seed \(seed)")
            }
            try #require(rig.machine.bufferedBytes < 4000, "seed \(seed)")
        }
        for _ in 0..<1000 where rig.machine.bufferedRecords > 0 {
            if rig.calls.isEmpty { rig.pass(50) }
            try cluster.serve(isFaulty: false)
        }
        while !cluster.late.isEmpty { cluster.deliverLateRequest() }
        check(rig.results.now, of: appended, in: cluster.logs.map(\.values), seed: seed)
        #expect(rig.machine.bufferedBytes == 0, "seed \(seed)")
        return rig.outcomes
    }

    private func check(
        _ results: [(value: String, result: Result<RecordReceipt, KafkaError>)],
        of appended: [String], in logs: [[String]], seed: Int
    ) {
        #expect(results.map(\.value).sorted() == appended.sorted(), "seed \(seed)")
        for log in logs {
            let numbers = log.compactMap { Int($0) }
            #expect(zip(numbers, numbers.dropFirst()).allSatisfy { $0 < $1 }, "seed \(seed)")
        }
        let written = Set(logs.joined())
        var lastOffsets = [-1, -1, -1]
        for (value, result) in results {
            switch result {
            case .success(let receipt):
                let offset = logs[Int(receipt.partition)].firstIndex(of: value) ?? -2
                #expect(Int64(offset) == receipt.offset, "seed \(seed): \(value)")
                #expect(offset > lastOffsets[Int(receipt.partition)], "seed \(seed): \(value)")
                lastOffsets[Int(receipt.partition)] = offset
            case .failure(let error):
                #expect(!error.isDefinite || !written.contains(value), "seed \(seed): \(value)")
            }
        }
    }
}
