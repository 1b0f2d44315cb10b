internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import Testing

@testable internal import ApusClusterBackup

/// Producers, coordinators and logs that take one small step at a time while they are sampled.
private struct Model {
    struct Entry {
        let producer: Int
        let epoch: Int16
        let transaction: Int
        var isMarker = false
        var commit: (partition: Int, offset: Int)?
    }

    struct Producer {
        let bumpsEpoch: Bool
        var epoch: Int16 = 0
        var phase = LogSamples.Phase.ended
        var transaction = 0
        var unmarked: [Int] = []
    }

    static let offsets = 3
    static let partitions = (0...offsets).map {
        TopicPartition(
            topic: $0 == offsets ? ClusterBackup.offsetsTopic : "t",
            partition: PartitionIndex(Int32($0)))
    }

    var logs = [[Entry]](repeating: [], count: partitions.count)
    var producers: [Producer]
    var decided: Set<Int> = []
    private var transactions = 0
    private var state: UInt64

    init(seed: UInt64, bumpsEpoch: [Bool]) {
        state = seed
        producers = bumpsEpoch.map { Producer(bumpsEpoch: $0) }
    }

    mutating func random(_ bound: Int) -> Int {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(state >> 33) % bound
    }

    mutating func run(upTo steps: Int) {
        for _ in 0..<random(steps + 1) { step(random(producers.count)) }
    }

    private mutating func step(_ number: Int) {
        var producer = producers[number]
        var entry = Entry(
            producer: number, epoch: producer.epoch, transaction: producer.transaction)
        switch producer.phase {
        case .ended:
            transactions += 1
            (producer.phase, producer.transaction) = (.open, transactions)
        case .open where random(4) == 0:
            producer.phase = .ending
            if producer.bumpsEpoch { producer.epoch += 1 }
            decided.insert(producer.transaction)
        case .open:
            let (partition, source) = (random(logs.count), random(Self.offsets))
            if partition == Self.offsets { entry.commit = (source, stableEnd(of: source)) }
            logs[partition].append(entry)
            if !producer.unmarked.contains(partition) { producer.unmarked.append(partition) }
        case .ending where producer.unmarked.isEmpty: producer.phase = .ended
        case .ending:
            entry.isMarker = true
            logs[producer.unmarked.remove(at: random(producer.unmarked.count))].append(entry)
        }
        producers[number] = producer
    }

    func stableEnd(of partition: Int) -> Int {
        let marked = Set(logs[partition].filter(\.isMarker).map(\.transaction))
        return logs[partition].firstIndex { !marked.contains($0.transaction) }
            ?? logs[partition].count
    }

    /// Also returns the transactions that were decided when the first sample was complete.
    mutating func sample(_ count: Int) -> (samples: LogSamples, required: Set<Int>) {
        var (samples, required) = (LogSamples(), Set<Int>())
        for number in 0..<count {
            for (index, partition) in Self.partitions.enumerated() {
                run(upTo: 3)
                samples.ends[partition, default: []].append(Offset(Int64(logs[index].count)))
            }
            if number == 0 { required = decided }
            if number == count - 1 { break }
            var phases: [ProducerID: LogSamples.Phase] = [:]
            for index in producers.indices {
                run(upTo: 2)
                if random(10) > 0 { phases[ProducerID(Int64(index))] = producers[index].phase }
            }
            samples.phases.append(phases)
        }
        // The records that follow show which transactions the samples have only a part of.
        for _ in 0..<10 { run(upTo: 20) }
        return (samples, required)
    }

    func batch(at offset: Int, of partition: Int) throws -> RecordBatch {
        let entry = logs[partition][offset]
        var builder = RecordBatchBuilder(
            baseOffset: Offset(Int64(offset)),
            producer: .init(
                id: ProducerID(Int64(entry.producer)), epoch: ProducerEpoch(entry.epoch),
                baseSequence: 0), isTransactional: true, isControl: entry.isMarker)
        let record = entry.commit.map { commit in
            var (key, value) = (OffsetCommitKey(), OffsetCommitValue())
            (key.topic, key.partition) = ("t", Int32(commit.partition))
            value.offset = Int64(commit.offset)
            return GroupRecord.offsetCommit(key, value)
        }
        builder.append(
            timestamp: .none, key: record?.encodedKey(), value: record?.encodedValue(version: 3))
        return try RecordBatch(atFrontOf: builder.build())
    }
}

@Suite("The cut of a cluster's backup") struct TransactionCutTests {
    @Test(
        "has whole transactions, all that were decided, and the records that their offsets pass",
        arguments: [[true, true, true], [false, false, false], [true, false, true, false]])
    func interleavings(bumpsEpoch: [Bool]) throws {
        var (resolved, trimmed) = (0, 0)
        for seed in 1...UInt64(150) {
            var model = Model(seed: seed, bumpsEpoch: bumpsEpoch)
            for _ in 0..<4 { model.run(upTo: 20) }
            let starts = model.logs.indices.map(model.stableEnd(of:))
            let (samples, required) = model.sample(2 + Int(seed % 15))
            let ends = Model.partitions.map { Int(samples.ends[$0]?.last?.rawValue ?? 0) }
            var cut = TransactionCut(samples)
            for (index, partition) in Model.partitions.enumerated() {
                for offset in starts[index]..<ends[index] {
                    try cut.add(model.batch(at: offset, of: index), of: partition)
                }
            }
            guard let excluded = try? cut.excluded() else { continue }
            resolved += 1
            if !excluded.isEmpty { trimmed += 1 }

            var (inside, outside) = (Set<Int>(), Set<Int>())
            var firstMissing = model.logs.map(\.count)
            for (index, log) in model.logs.enumerated() {
                for (offset, entry) in log.enumerated() where !entry.isMarker {
                    let limit = excluded[Model.partitions[index]]?[
                        ProducerID(Int64(entry.producer))]
                    if offset < limit.map({ Int($0.rawValue) }) ?? ends[index] {
                        inside.insert(entry.transaction)
                    } else {
                        outside.insert(entry.transaction)
                        firstMissing[index] = min(firstMissing[index], offset)
                    }
                }
            }
            #expect(inside.isDisjoint(with: outside), "seed \(seed)")
            #expect(required.isDisjoint(with: outside), "seed \(seed)")
            let commits = model.logs[Model.offsets].filter { inside.contains($0.transaction) }
            #expect(
                commits.compactMap(\.commit).allSatisfy { $0.offset <= firstMissing[$0.partition] },
                "seed \(seed)")
        }
        #expect(resolved > 50 && trimmed > 25, "\(resolved) cuts, \(trimmed) with exclusions")
    }

    @Test(
        "is refused if an open transaction may have a marker in a partition that was sampled later")
    func unknownProducer() throws {
        var model = Model(seed: 1, bumpsEpoch: [false])
        model.logs[0] = [Model.Entry(producer: 0, epoch: 0, transaction: 1)]
        let partition = Model.partitions[0]
        func cut(_ phase: LogSamples.Phase?) throws -> [TopicPartition: [ProducerID: Offset]] {
            var cut = TransactionCut(
                LogSamples(
                    ends: [partition: [Offset(1), Offset(1)]],
                    phases: [phase.map { [ProducerID(0): $0] } ?? [:]]))
            try cut.add(model.batch(at: 0, of: 0), of: partition)
            return try cut.excluded()
        }
        #expect(throws: TransactionCut.Unresolved.self) { try cut(nil) }
        #expect(try cut(.open) == [partition: [ProducerID(0): .zero]])
        #expect(try cut(.ending).isEmpty)
    }
}
