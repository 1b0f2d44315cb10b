import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Records of a share partition wait, or are kept") struct ShareWaitTests {
    private typealias Fixture = SharePartitionFixture

    private func due(_ times: [Int64: Int64]) -> [DueRecord] {
        times.sorted { $0.key < $1.key }.map { DueRecord(offset: $0, time: Timestamp($1)) }
    }

    /// Returns how many records it has changed.
    private func order(_ share: Fixture, discards: Bool) -> Int64 {
        let count = Guarded<Int64>(-1)
        let order = SharePartition.KeptOrder(offsets: 0 ... .max, discards: discards) { done, _ in
            count.withLock { $0 = done }
        }
        share.step { try? $0.submit(order, at: share.now) }
        share.finishWrites()
        return count.withLock { $0 }
    }

    // MARK: Backoff

    @Test("each release waits longer, also under a new leader", arguments: [false, true])
    func backoff(changesLeader: Bool) {
        let share = Fixture([0...0]) { $0.longestBackoff = 10_000 }
        for (count, wait) in zip(1..., [500, 1500, 4500, 10_000] as [Int64]) {
            #expect(share.fetch() == ["0-0×\(count)"])
            share.acknowledge(0...0, .release)
            share.finishWrites()
            #expect(share.held?.waitingCount == 1 && share.lag == 1)
            share.wait(wait - 1)
            if changesLeader { share.changeLeader() }
            #expect(share.fetch() == [])
            let before = share.wakeCount
            share.wait(changesLeader ? 3 : 1)
            #expect(share.wakeCount == before + 1)
        }
    }

    @Test("a member that closes or loses the partition causes no wait, and an expired lock does")
    func whoWaits() {
        let share = Fixture([0...0, 1...1, 2...2])
        for member in ["closes", "moves", "hangs"] { share.fetch(by: member, 1) }
        share.step { $0.release("closes") }
        #expect(share.fetch() == ["0-0×2"])
        share.acknowledge(0...0, .accept)
        share.step { $0.memberLeft("moves") }
        share.wait(30_000)
        #expect(share.fetch() == ["1-1×2"])
        share.step { $0.settings.firstBackoff = 0 }
        #expect(share.fetch() == ["2-2×2"])
    }

    // MARK: Kept records

    private func exhaust(_ share: Fixture, _ offset: Int64) {
        for count in 1...2 {
            #expect(share.fetch(1, isExact: true) == ["\(offset)-\(offset)×\(count)"])
            share.acknowledge(offset...offset, .release)
            share.wait(500)
        }
        share.finishWrites()
    }

    @Test("a kept record holds up no other, survives, and can be sent again or discarded")
    func kept() {
        let share = Fixture(stride(from: Int64(0), to: 5000, by: 10).map { $0...$0 + 9 }) {
            ($0.deliveryLimit, $0.maximumLocks) = (2, 100)
        }
        exhaust(share, 0)
        for first in stride(from: Int64(1), to: 4991, by: 10) {
            #expect(share.fetch(10, isExact: true) == ["\(first)-\(first + 9)×1"])
            share.acknowledge(first...first + 9, first % 20 == 1 ? .accept : .reject)
            share.finishWrites()
        }
        #expect(share.stored.ranges.count < 40 && share.machine.window.runs.count < 40)
        #expect(share.held?.keptOffsets == [0, 0] && share.lag == 9)
        share.changeLeader()
        #expect(order(share, discards: false) == 1)
        share.changeLeader()
        exhaust(share, 0)
        #expect(order(share, discards: true) == 1 && share.stored.startOffset == Offset(4991))
    }

    @Test("a kept record gets a letter once there is a topic, and is kept if that goes away")
    func keptAndLetters() {
        let share = Fixture([0...0]) { $0.deliveryLimit = 2 }
        exhaust(share, 0)
        share.step { $0.settings.deadLetterTopic = "dlq.t" }
        share.finishWrites()
        #expect(share.letters?.map(\.failure) == [.deliveryLimit] && share.held == nil)
        share.finishLetters(failed: true)
        share.step { $0.settings.deadLetterTopic = nil }
        share.finishWrites()
        #expect(share.held?.keptCount == 1)
    }

    @Test("a group may choose to drop what has failed")
    func drops() {
        let share = Fixture([0...0]) { ($0.deliveryLimit, $0.keepsFailedRecords) = (2, false) }
        exhaust(share, 0)
        #expect(share.stored.startOffset == Offset(1) && share.machine.tally.dropped.exhausted == 1)
    }

    @Test("at the limit of kept ranges nothing is lent, until some are discarded")
    func tooMany() {
        let end = 2 * Int64(ShareWindow.keptRunLimit)
        let share = Fixture([0...end])
        share.stored.ranges = (0..<end).map {
            DeliveryRange(
                first: Offset($0), last: Offset($0), state: $0 % 2 == 0 ? .available : .archived,
                deliveryCount: 5, notBefore: $0 % 2 == 0 ? DeliveryRange.never : .none)
        }
        #expect(share.fetch() == [] && share.machine.keepsTooMany)
        #expect(order(share, discards: true) == end / 2)
        #expect(share.fetch() == ["\(end)-\(end)×1"])
    }

    // MARK: Due times

    @Test("a record is lent at its due time, and its neighbours at once", arguments: [false, true])
    func dueTimes(changesLeader: Bool) {
        let share = Fixture([0...5])
        share.due = due([0: 9000, 2: 0, 3: 5000]) + [DueRecord(offset: 5, time: nil)]
        #expect(share.fetch() == ["1-2×1", "4-4×1"])
        share.acknowledge(1...1, .accept)
        share.acknowledge(4...4, .accept)
        share.finishWrites()
        #expect(share.held?.waitingCount == 2 && share.held?.nextTime == Timestamp(5000))
        #expect(share.stored.startOffset == .zero && share.lag == 1)
        if changesLeader {
            share.changeLeader()
            #expect(share.fetch() == ["2-2×1"])
        }
        share.acknowledge(2...2, .accept)
        for (wait, offset) in [(5000, 3), (4000, 0)] as [(Int64, Int64)] {
            share.wait(wait - 1)
            share.settle()
            #expect(share.fetch() == [])
            share.wait(1)
            share.settle()
            #expect(share.fetch() == ["\(offset)-\(offset)×1"])
            share.acknowledge(offset...offset, .accept)
        }
        share.settle()
        #expect(share.stored.startOffset == Offset(6) && share.stored.dueSpans == [])
    }

    @Test("the spans of records that lie far apart have a bound, and hold up nobody")
    func bounded() {
        let share = Fixture([]) { $0.maximumLocks = 10_000 }
        for first in stride(from: Int64(0), to: 530 * 2000, by: 2000) {
            share.log = [BatchExtent(first: Offset(first), last: Offset(first + 1999))]
            share.due = due([first: 432_000_000])
            #expect(share.fetch() == ["\(first + 1)-\(first + 1999)×1"])
            share.acknowledge(first + 1...first + 1999, .accept)
            share.finishWrites()
        }
        #expect(share.stored.dueSpans.count == ShareWindow.spanLimit)
        #expect(share.stored.ranges.count <= ShareWindow.spanLimit)
        #expect(share.held?.waitingCount == 530 && share.lag == 0)
    }

    @Test("waiting and kept records that retention passes count as dropped")
    func retention() {
        let share = Fixture([0...3]) { $0.deliveryLimit = 2 }
        share.due = due([1: 9000, 2: 9000, 3: 9000])
        exhaust(share, 0)
        #expect(share.fetch() == [])
        share.step { $0.logStarts(at: Offset(3)) }
        share.settle()
        #expect(share.stored.startOffset == Offset(3) && share.held?.waitingCount == 1)
        #expect(share.machine.tally.dropped.deleted == 3)
    }

    @Test(
        "a coordinator that forgets the spans repeats records, but loses none and sends none early")
    func forgottenSpans() {
        let share = Fixture([0...2])
        share.due = due([0: 1000, 2: 1000])
        share.fetch()
        share.acknowledge(1...1, .accept)
        share.settle()
        share.stored.dueSpans = []
        share.changeLeader()
        #expect(share.fetch() == ["1-1×1"])
        share.wait(1000)
        share.settle()
        #expect(share.fetch() == ["0-0×1", "2-2×1"])
    }

    @Test(
        "under random failures every record is lent, none early, and none after its acceptance",
        arguments: 0..<20)
    func random(seed: Int) throws {
        var run = WaitingRun(seed: UInt64(seed))
        for _ in 0..<500 { try run.step() }
        try run.drain()
    }
}

/// A log that grows, with gaps wide enough for several spans.
private struct WaitingRun {
    private var seed: UInt64
    private let share = SharePartitionFixture([]) {
        ($0.maximumLocks, $0.lockDuration, $0.firstBackoff, $0.deliveryLimit) = (30, 1000, 100, 3)
    }
    private var offsets: [Int64] = []
    private var held: [Int64] = []
    private var accepted: [Int64: [SharePartitionFixture.Outcome]] = [:]

    init(seed: UInt64) { self.seed = seed }

    private var time: Int64 { share.now.nanoseconds / 1_000_000 }

    private mutating func random(_ bound: Int) -> Int64 {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int64(Int(seed >> 33) % bound)
    }

    mutating func step() throws {
        switch random(40) {
        case 0..<4: append()
        case 4..<12: try fetch()
        case 12..<22: acknowledge(random(3) == 0 ? .release : .accept)
        case 22..<28: share.finishWrite()
        case 28: share.finishWrite(.requestTimedOut, isCommitted: random(2) == 0)
        case 29..<33: share.finishScan(reading: 1 + random(random(2) == 0 ? 10 : 5000))
        case 33..<38: share.wait(random(300))
        case 38: resendKept()
        default: share.changeLeader()
        }
    }

    mutating func drain() throws {
        let end = offsets.last.map { $0 + 1 } ?? 0
        for _ in 0..<2000 where share.stored.startOffset.rawValue < end {
            try fetch()
            while !held.isEmpty { acknowledge(.accept) }
            resendKept()
            share.settle()
            share.wait(200)
        }
        #expect(share.stored.startOffset.rawValue == end && share.stored.dueSpans == [])
        #expect(offsets.filter { accepted[$0] == nil } == [])
        #expect(share.machine.tally.dropped == DroppedRecords())
    }

    private mutating func append() {
        let first = (offsets.last ?? -1) + 1 + (random(6) == 0 ? 700 : 0)
        let last = first + random(8)
        share.log.append(BatchExtent(first: Offset(first), last: Offset(last)))
        offsets += first...last
        for offset in first...last where random(2) == 0 {
            share.due.append(DueRecord(offset: offset, time: Timestamp(time + random(6000))))
        }
    }

    private mutating func fetch() throws {
        for range in share.loan(1 + Int(random(12)), isExact: random(2) == 0).ranges {
            for offset in range.first.rawValue...range.last.rawValue {
                let due = share.due.first { $0.offset == offset }?.time?.rawValue ?? 0
                try #require(due <= time)
                try #require(accepted[offset]?.contains { $0.code == .noError } != true)
                held.append(offset)
            }
        }
    }

    private mutating func acknowledge(_ kind: Acknowledgements.Kind) {
        if held.isEmpty { return }
        let offset = held.remove(at: Int(random(held.count)))
        let wasInWindow = offset >= share.machine.window.start
        let outcome = share.acknowledge(offset...offset, kind)
        // A refusal comes at once.
        if kind == .accept, wasInWindow, outcome.code == nil {
            accepted[offset, default: []].append(outcome)
        }
    }

    private func resendKept() {
        let order = SharePartition.KeptOrder(offsets: 0 ... .max, discards: false) { _, _ in }
        share.step { try? $0.submit(order, at: share.now) }
    }
}
