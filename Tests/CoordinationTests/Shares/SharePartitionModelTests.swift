import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("A share partition agrees with a model that has one entry for each offset")
struct SharePartitionModelTests {
    @Test("under random fetches, acknowledgements, failures and elections", arguments: 0..<40)
    func agrees(seed: Int) throws {
        var run = ModelRun(seed: UInt64(seed))
        for _ in 0..<300 { try run.step() }
        try run.drain()
    }
}

private struct ModelRun {
    private struct Record {
        var state = DeliveryState.available
        var count: Int16 = 0
        var lock: (member: String, deadline: MonotonicTime)?
    }

    private static let size = 120
    private var seed: UInt64
    private let share = SharePartitionFixture([]) {
        ($0.maximumLocks, $0.deadLetterTopic, $0.lockDuration) = (30, "dlq.t", 1000)
    }
    private var records = [Record](repeating: Record(), count: size)
    /// Offsets for which the log has a record to deliver.
    private var deliverable: Set<Int> = []
    private var accepted: [(offsets: [Int], outcome: SharePartitionFixture.Outcome)] = []

    init(seed: UInt64) {
        self.seed = seed
        var first = 0
        while first < Self.size {
            let last = min(first + random(8), Self.size - 1)
            let content = [BatchExtent.Content.nothing, .aborted, .records][min(random(8), 2)]
            if random(8) > 0 || last == Self.size - 1 {
                share.log.append(
                    BatchExtent(
                        first: Offset(Int64(first)), last: Offset(Int64(last)), content: content))
                if content == .records { deliverable.formUnion(first...last) }
            }
            first = last + 1
        }
    }

    private mutating func random(_ bound: Int) -> Int {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(seed >> 33) % bound
    }

    mutating func step() throws {
        let member = ["a", "b", "c"][random(3)]
        switch random(40) {
        case 0..<10: try fetch(by: member)
        case 10..<22: try acknowledge(by: member)
        case 22..<30: share.finishWrite()
        case 30: share.finishWrite(.requestTimedOut, isCommitted: random(2) == 0)
        case 31..<34: finishLetters(failed: random(4) == 0)
        case 34..<38: wait(Int64(random(300)))
        case 38:
            share.step { $0.release(member.exact) }
            for offset in records.indices where records[offset].lock?.member == member {
                release(offset)
            }
        default: changeLeader()
        }
        try compare()
    }

    /// Without faults, every record is finished in the end.
    mutating func drain() throws {
        for _ in 0..<1000 where share.stored.startOffset.rawValue < Self.size {
            try fetch(by: "a")
            try acknowledge(by: "a")
            finishLetters(failed: false)
            share.finishWrites()
            wait(1000)
            try compare()
        }
        #expect(share.lag == 0 && share.machine.isIdle)
    }

    private mutating func fetch(by member: String) throws {
        let (limit, isExact) = (1 + random(12), random(2) == 0)
        let loan = share.loan(to: member, limit, isExact: isExact, batchSize: random(10))
        try #require(!isExact || loan.recordCount <= limit)
        let confirmed = Set(accepted.filter { $0.outcome.code == .noError }.flatMap(\.offsets))
        for range in loan.ranges {
            let pieces = loan.batches.map { share.log[$0] }
            try #require(pieces.joined().allSatisfy { $0.content != .aborted })
            try #require(
                pieces.contains {
                    $0.first?.first ?? Offset(.max) <= range.first
                        && $0.last?.last ?? .none >= range.last
                })
            for offset in Int(range.first.rawValue)...Int(range.last.rawValue) {
                try #require(deliverable.contains(offset) && !confirmed.contains(offset))
                try #require(records[offset].state == .available)
                try #require(records[offset].count + 1 == range.deliveryCount)
                try #require(range.deliveryCount < 5 || loan.recordCount == 1)
                records[offset] = Record(
                    state: .acquired, count: range.deliveryCount,
                    lock: (member, share.now.adding(milliseconds: 1000)))
            }
        }
    }

    private mutating func acknowledge(by member: String) throws {
        let held = records.indices.filter { records[$0].lock?.member == member }
        if held.isEmpty { return }
        let first = held[random(held.count)]
        let offsets = Array(first...min(first + random(4), Self.size - 1))
        let choices: [Acknowledgements.Kind] = [
            .accept, .accept, .release, .release, .reject, .renew, .gap,
        ]
        let kinds = offsets.map { _ in choices[random(choices.count)] }
        let outcome = share.acknowledge(
            Int64(first)...Int64(first + offsets.count - 1), kinds, by: member)
        let isRefused = outcome.code == .invalidRecordState || outcome.code == .invalidRequest
        try #require(isRefused == !offsets.allSatisfy(held.contains))
        if isRefused { return }
        accepted.append((zip(offsets, kinds).filter { $1 == .accept }.map(\.0), outcome))
        for (offset, kind) in zip(offsets, kinds) {
            switch kind {
            case .accept: settle(offset, .acknowledged)
            case .gap: settle(offset, .archived)
            case .reject: settle(offset, .archiving)
            case .release: release(offset)
            case .renew: records[offset].lock?.deadline = share.now.adding(milliseconds: 1000)
            }
        }
    }

    private mutating func settle(_ offset: Int, _ state: DeliveryState) {
        (records[offset].state, records[offset].lock) = (state, nil)
    }

    private mutating func release(_ offset: Int) {
        settle(offset, records[offset].count >= 5 ? .archiving : .available)
    }

    private mutating func wait(_ milliseconds: Int64) {
        share.wait(milliseconds)
        for offset in records.indices {
            if let lock = records[offset].lock, lock.deadline <= share.now { release(offset) }
        }
    }

    private mutating func finishLetters(failed: Bool) {
        for range in failed ? [] : share.letters ?? [] {
            for offset in range.first.rawValue...range.last.rawValue {
                settle(Int(offset), .archived)
            }
        }
        share.finishLetters(failed: failed)
    }

    private mutating func changeLeader() {
        share.changeLeader()
        let start = Int(share.stored.startOffset.rawValue)
        for offset in start..<Self.size { records[offset] = Record() }
        for range in share.stored.ranges {
            for offset in range.first.rawValue...range.last.rawValue {
                records[Int(offset)] = Record(state: range.state, count: range.deliveryCount)
            }
        }
    }

    /// Each record's state in the machine is the model's, and the stored state is never ahead of it.
    private func compare() throws {
        guard share.machine.phase == .active else { return }
        let window = share.machine.window
        var actual = (0..<Self.size).map {
            Record(state: $0 < window.start ? .archived : .available)
        }
        for run in window.runs {
            for offset in run.first...run.last {
                actual[Int(offset)] = Record(state: run.state, count: run.deliveryCount)
            }
        }
        let differing = deliverable.filter { offset in
            let (found, expected) = (actual[offset], records[offset])
            // Behind a record that waits, finished neighbours are joined, and forget their counts.
            let isJoined = found.state == .archived && found.count == .max
            return offset < window.start || isJoined
                ? !expected.state.isFinished
                : (found.state, found.count) != (expected.state, expected.count)
        }
        try #require(differing == [])
        try #require(share.stored.startOffset.rawValue <= window.start)
    }
}
