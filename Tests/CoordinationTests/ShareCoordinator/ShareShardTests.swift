import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

private func range(
    _ offsets: ClosedRange<Int64>, _ state: DeliveryState = .acknowledged, count: Int16 = 1
) -> DeliveryRange {
    DeliveryRange(
        first: Offset(offsets.lowerBound), last: Offset(offsets.upperBound), state: state,
        deliveryCount: count)
}

private func write(
    _ ranges: [DeliveryRange] = [], start: Int64 = 0, complete: Int32 = 0, state: Int32 = 1,
    leader: Int32 = 0
) -> ShareStateOperation {
    .write(
        SharePartitionState(
            stateEpoch: state, leaderEpoch: LeaderEpoch(leader), startOffset: Offset(start),
            deliveryCompleteCount: complete, ranges: ranges))
}

@Suite("The share coordinator") struct ShareShardTests {
    private let initialize = ShareStateOperation.initialize(stateEpoch: 1, startOffset: .none)
    private let read = ShareStateOperation.read(.zero)

    @Test("a copy has the first ranges of a very large state, and none while memory is short")
    func copies() throws {
        let (source, target) = (try ShareShardScenario(), try ShareShardScenario())
        let ranges = (0..<13_000).map { range(2 * Int64($0) + 1...2 * Int64($0) + 1) }
        try source.run(initialize)
        try source.run(write(ranges))
        let copy = ShareStateOperation.initialize(
            stateEpoch: 2, startOffset: .zero, progress: try source.run(.copy).progress)
        try target.run(copy)
        try target.reload()
        #expect(try target.run(read).ranges == Array(ranges.prefix(12_000)))

        let short = try ShareShardScenario(memory: 1)
        try short.run(initialize)
        try short.run(copy)
        let state = try short.run(read)
        #expect(state.startOffset == .zero && state.ranges.isEmpty)
    }

    @Test(
        "random writes give what a table of offsets gives, through snapshots, pruning and reloads")
    func model() throws {
        var seed: UInt64 = 1
        func below(_ bound: Int64) -> Int64 {
            seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int64(seed >> 33) % bound
        }
        let world = try ShareShardScenario { $0.updatesPerSnapshot = 7 }
        let groups = ["a", "b", "idle"]
        for group in groups { try world.run(initialize, group: group) }
        try world.run(write([range(3...4)]), group: "idle")
        var starts = [Int64](repeating: 0, count: 2)
        var tables = [[Int64: (Int16, Int8)]](repeating: [:], count: 2)
        for _ in 0..<600 {
            let which = Int(below(2))
            let start = max(starts[which] + below(9) - 4, 0)
            let ranges = (0..<below(6)).map { _ in
                let first = max(start + below(40) - 5, 0)
                return range(
                    first...first + below(12),
                    DeliveryState(rawValue: Int8(below(5))) ?? .available,
                    count: Int16(below(3)))
            }
            try world.run(write(ranges, start: start), group: groups[which])
            starts[which] = max(starts[which], start)
            for one in ranges {
                for offset in one.first.rawValue...one.last.rawValue {
                    let new = (one.deliveryCount, one.state.rawValue)
                    if tables[which][offset].map({ $0 < new }) ?? true {
                        tables[which][offset] = new
                    }
                }
            }
            tables[which] = tables[which].filter { $0.key >= starts[which] }
            if below(10) == 0 { world.pass(minutes: below(8)) }
            if below(30) == 0 { try world.reload() }

            var expected: [DeliveryRange] = []
            for (offset, (count, number)) in tables[which].sorted(by: { $0.key < $1.key }) {
                let state = try #require(DeliveryState(rawValue: number))
                if let last = expected.last, last.last.rawValue == offset - 1, last.state == state,
                    last.deliveryCount == count
                {
                    expected[expected.count - 1].last = Offset(offset)
                } else {
                    expected.append(range(offset...offset, state, count: count))
                }
            }
            let stored = try world.run(read, group: groups[which])
            try #require(stored.ranges == expected && stored.startOffset == Offset(starts[which]))
        }
        #expect(world.logStart > 400)
        try world.reload()
        #expect(try world.run(read, group: "idle").ranges == [range(3...4)])
    }

    @Test("a read fences earlier leaders, also after a reload and a new initialization")
    func leaderEpochs() throws {
        let world = try ShareShardScenario()
        try world.run(initialize)
        try world.run(.read(LeaderEpoch(4)))
        try world.run(.read(LeaderEpoch(4)))
        #expect(world.log.count == 2)
        try world.run(.initialize(stateEpoch: 2, startOffset: Offset(9)))
        try world.reload()
        #expect(try world.code(of: .read(LeaderEpoch(3))) == .fencedLeaderEpoch)
        #expect(try world.code(of: write(state: 2, leader: 3)) == .fencedLeaderEpoch)
        #expect(try world.code(of: write(state: 2, leader: 4)) == .noError)
    }

    @Test("a new state epoch discards the ranges, may lower the start, and fences other epochs")
    func stateEpochs() throws {
        let world = try ShareShardScenario()
        try world.run(initialize)
        try world.run(write([range(12...13)], start: 10))
        try world.run(.initialize(stateEpoch: 3, startOffset: Offset(2)))
        #expect(try world.code(of: initialize) == .fencedStateEpoch)
        #expect(try world.code(of: write(state: 1)) == .fencedStateEpoch)
        #expect(try world.code(of: write(state: 4)) == .fencedStateEpoch)
        let state = try world.run(read)
        #expect(state.stateEpoch == 3 && state.startOffset == Offset(2) && state.ranges.isEmpty)
    }

    @Test("an initialization that is repeated late discards nothing", arguments: [Int64(-1), 0])
    func repeated(start: Int64) throws {
        let world = try ShareShardScenario()
        let first = ShareStateOperation.initialize(stateEpoch: 1, startOffset: Offset(start))
        try world.run(first)
        try world.run(write(start: 10))
        try world.run(first)
        try world.reload()
        try world.run(first)
        #expect(try world.run(read).startOffset == Offset(10))
        // As Kafka 4.3 resets a group's offsets.
        try world.run(.initialize(stateEpoch: 1, startOffset: Offset(5)))
        #expect(try world.run(read).startOffset == Offset(5))
    }

    @Test("the count of finished records goes with the highest start offset")
    func completeCount() throws {
        let world = try ShareShardScenario()
        #expect(try world.run(.summary) == .absent)
        try world.run(initialize)
        for (start, complete, expected): (Int64, Int32, Int32) in [
            (5, 3, 3), (5, 2, 3), (4, 9, 3), (6, 1, 1),
        ] {
            try world.run(write(start: start, complete: complete))
            #expect(try world.run(.summary).deliveryCompleteCount == expected)
        }
    }

    @Test("invalid requests are refused, and write nothing")
    func invalid() throws {
        let world = try ShareShardScenario()
        #expect(try world.code(of: read) == .invalidRequest)
        #expect(try world.code(of: write()) == .invalidRequest)
        #expect(try world.code(of: initialize, partition: 2) == .unknownTopicOrPartition)
        #expect(try world.code(of: initialize, partition: -1) == .invalidRequest)
        #expect(try world.code(of: initialize, group: "") == .invalidRequest)
        #expect(try world.code(of: .delete(stateEpoch: nil)) == .noError)
        #expect(world.log.isEmpty && world.timers.isEmpty)
        try world.run(initialize)
        var backwards = range(1...2)
        backwards.first = Offset(3)
        for operation in [
            .initialize(stateEpoch: -1, startOffset: .none), .read(.none), write(state: -1),
            .initialize(stateEpoch: 2, startOffset: Offset(-2)), write(leader: -1),
            write(start: -2), write([backwards]), write([range(0...Int64.max)]),
            write([range(-1...1)]), write([range(0...1, count: -1)]),
        ] {
            #expect(try world.code(of: operation) == .invalidRequest, "\(operation)")
        }
        #expect(world.log.count == 1)
        try world.run(write([range(0...Int64.max - 1)]))
        #expect(try world.run(read).deliveryCompleteCount == .max)
    }

    @Test("ranges and memory are bounded, and a full coordinator still lets groups advance")
    func bounds() throws {
        func scattered(_ count: Int, from first: Int64 = 0) -> [DeliveryRange] {
            (0..<Int64(count)).map { range(first + 2 * $0...first + 2 * $0) }
        }
        let roomy = try ShareShardScenario()
        try roomy.run(initialize)
        try roomy.run(write(scattered(ShareShard.rangeLimit)))
        #expect(try roomy.code(of: write(scattered(1, from: 1 << 30))) == .invalidRequest)

        let world = try ShareShardScenario(memory: 2000)
        try world.run(initialize)
        try world.run(write(scattered(100)))
        #expect(try world.code(of: initialize, group: "new") == .coordinatorNotAvailable)
        #expect(try world.code(of: write(scattered(101))) == .coordinatorNotAvailable)
        try world.run(write(start: 1000))
        #expect(try world.code(of: initialize, group: "new") == .noError)
    }

    @Test("an idle log shrinks to one snapshot for each share partition, and then stays as it is")
    func idle() throws {
        let world = try ShareShardScenario()
        for number in 0..<250 {
            try world.run(initialize, group: "g\(number)")
            try world.run(write(start: 7), group: "g\(number)")
        }
        world.pass(minutes: 6)
        #expect(world.logStart == 500 && world.log.count == 750)
        world.pass(minutes: 60)
        #expect(world.logStart == 500 && world.log.count == 750)
        try world.reload()
        #expect(world.shard.overview.partitions == 250)
        #expect(try world.run(.summary, group: "g249").startOffset == Offset(7))
    }

    @Test("while snapshots are refused, writes go on and nothing is pruned")
    func refusedSnapshots() throws {
        let world = try ShareShardScenario { $0.updatesPerSnapshot = 2 }
        try world.run(initialize)
        world.refuses = { if case .shareSnapshot = $0 { true } else { false } }
        for start: Int64 in 1...5 { try world.run(write(start: start)) }
        world.pass(minutes: 20)
        #expect(world.logStart == 0)
        world.refuses = { _ in true }
        #expect(try world.code(of: write(start: 6)) == .coordinatorNotAvailable)
        #expect(try world.run(.summary).startOffset == Offset(5))
    }

    @Test("deleted share partitions, and those of a deleted topic, leave no record and no timer")
    func deletion() throws {
        let world = try ShareShardScenario()
        try world.run(initialize)
        try world.run(initialize, partition: 1)
        try world.run(.delete(stateEpoch: nil))
        try world.reload()
        #expect(try world.code(of: read) == .invalidRequest)
        world.deleteTopic()
        world.pass(minutes: 6)
        #expect(world.shard.overview.partitions == 0)
        #expect(world.logStart == world.log.count && world.timers.isEmpty)
    }

    @Test("a coordinator key is split from the right")
    func coordinatorKey() {
        let key = SharePartitionKey(
            group: "a:b:".exact, topic: UUID128(high: 1, low: 2), partition: PartitionIndex(3))
        #expect(SharePartitionKey(coordinatorKey: key.coordinatorKey) == key)
        for text in ["", "g", "g:x:1", ":\(key.topic):1", "g:\(key.topic):", "\(key.topic):1"] {
            #expect(SharePartitionKey(coordinatorKey: text) == nil, "\(text)")
        }
    }

    @Test("the log that Kafka 4.3 wrote loads, and its records encode to the same bytes")
    func kafkasLog() throws {
        let records = try KafkaDirectories.batches(
            of: "../kafka-4.3/data/__share_group_state-0/00000000000000000000.log"
        ).flatMap(\.records).map { (key: try #require($0.key), value: $0.value) }
        for (key, value) in records {
            let record = try #require(try ShareRecord(key: key, value: value))
            #expect(record.encodedKey() == key && record.encodedValue(version: 0) == value)
        }
        let world = try ShareShardScenario(topic: #require(UUID128("Z3UpvwUPTKWpoSzNEabfNQ")))
        try world.reload(adding: records)
        let state = try world.run(read, group: "workers")
        #expect(state.stateEpoch == 2 && state.deliveryCompleteCount == 16)
        #expect(
            state.ranges.filter { $0.state == .available }.map(\.first.rawValue) == [3, 8, 13, 18])
        #expect(state.ranges.contains(range(6...6, .archived)))
    }
}
