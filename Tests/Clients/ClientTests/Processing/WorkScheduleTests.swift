import ApusPrimitives
import Testing

@testable import ApusClient

@Suite("A consumer service schedules its records")
struct WorkScheduleTests {
    private static let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))

    /// One partition whose records are their offsets.
    private struct Rig {
        var schedule: WorkSchedule<Int>
        var running: [Int: WorkSchedule<Int>.Ticket] = [:]
        var committed = 0
        var isPaused = false
        var now = Timestamp(0)
        var next = 0

        init(concurrency: Int, window: Int = 100, bytes: Int = 1000) {
            schedule = WorkSchedule(.init(concurrency: concurrency, window: window, bytes: bytes))
            schedule.assign([partition])
        }

        var runs: [Int] { running.keys.sorted() }

        mutating func add(_ lanes: String?..., size: Int = 1, due: Int64 = 0) {
            for lane in lanes {
                step { [next, now] in
                    $0.add(
                        next, to: partition, lane: lane.map(Bytes.init), size: size,
                        due: Timestamp(due), now: now, into: &$1)
                }
                next += 1
            }
        }

        mutating func end(_ offset: Int, isFinished: Bool = true) throws {
            let ticket = try #require(running[offset])
            running[offset] = nil
            step { [now] in $0.end(ticket, isFinished: isFinished, now: now, into: &$1) }
        }

        mutating func advance(to time: Int64) {
            now = Timestamp(time)
            step { $0.advance(to: Timestamp(time), into: &$1) }
        }

        mutating func step(
            _ input: (inout WorkSchedule<Int>, inout [WorkSchedule<Int>.Effect]) -> Void
        ) {
            var effects: [WorkSchedule<Int>.Effect] = []
            input(&schedule, &effects)
            for effect in effects {
                switch effect {
                case .start(let ticket, let offset): running[offset] = ticket
                case .commit(let offset): committed = offset + 1
                case .pause: isPaused = true
                case .resume: isPaused = false
                }
            }
        }
    }

    @Test("records of one key run in order, and the commit never passes an unfinished one")
    func byKey() throws {
        var rig = Rig(concurrency: 3)
        rig.add("a", "a", "b", nil, nil)
        #expect(rig.runs == [0, 2, 3])
        try rig.end(2)
        #expect(rig.runs == [0, 3, 4] && rig.committed == 0)
        try rig.end(0)
        #expect(rig.runs == [1, 3, 4] && rig.committed == 1)
        try rig.end(1)
        #expect(rig.committed == 3)
    }

    @Test("a slow record pauses its partition at the end of the window, or at the limit in bytes")
    func window() throws {
        var rig = Rig(concurrency: 9, window: 4)
        rig.add(nil, nil, nil, nil)
        for offset in 1...3 { try rig.end(offset) }
        #expect(rig.isPaused)
        try rig.end(0)
        #expect(!rig.isPaused && rig.committed == 4)
        rig.add(nil, size: 1000)
        #expect(rig.isPaused)
        try rig.end(4)
        #expect(!rig.isPaused)
    }

    @Test("a record that is not due pauses its partition, and holds back those after it")
    func due() {
        var rig = Rig(concurrency: 9)
        rig.add(nil, due: 50)
        rig.add(nil, due: 40)
        rig.advance(to: 49)
        #expect(rig.runs.isEmpty && rig.isPaused && rig.schedule.nextDue == Timestamp(50))
        rig.advance(to: 50)
        #expect(rig.runs == [0, 1] && !rig.isPaused && rig.schedule.nextDue == nil)
    }

    @Test("a stopping partition starts nothing, and commits what its running records finish")
    func stopping() throws {
        var rig = Rig(concurrency: 1)
        rig.add(nil, nil)
        rig.schedule.stop([Self.partition])
        try rig.end(0)
        #expect(rig.runs.isEmpty && rig.committed == 1)
    }

    @Test("an unfinished record is never committed, and blocks its key")
    func abandoned() throws {
        var rig = Rig(concurrency: 2)
        rig.add("a", "b", "a")
        try rig.end(0, isFinished: false)
        try rig.end(1)
        #expect(rig.runs.isEmpty && rig.committed == 0)
    }

    @Test("records of an earlier assignment neither start nor count in the next")
    func reassigned() throws {
        var rig = Rig(concurrency: 1)
        rig.add(nil, nil)
        rig.schedule.remove([Self.partition])
        rig.add(nil)
        rig.schedule.assign([Self.partition])
        rig.add(nil)
        try rig.end(0)
        #expect(rig.runs == [3] && rig.committed == 0)
    }

    @Test("the invariants hold in any order of events", arguments: 1...20 as ClosedRange<UInt64>)
    func anyOrder(seed: UInt64) throws {
        var state = seed
        func below(_ limit: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1
            return Int(state >> 33) % limit
        }
        var rig = Rig(concurrency: 4, window: 16)
        var (keys, finished): ([Int], Set<Int>) = ([], [])
        while rig.committed < 100 {
            if rig.next < 100, !rig.isPaused, rig.runs.isEmpty || below(3) > 0 {
                keys.append(below(6))
                rig.add("\(keys[rig.next])")
            } else {
                try #require(!rig.runs.isEmpty)
                let offset = rig.runs[below(rig.runs.count)]
                try rig.end(offset)
                try #require(finished.insert(offset).inserted)
            }
            let open = (0..<rig.next).filter { !finished.contains($0) }
            let heads = open.filter { offset in open.first { keys[$0] == keys[offset] } == offset }
            try #require(
                rig.runs.allSatisfy(heads.contains) && rig.runs.count == min(4, heads.count))
            try #require(rig.committed == open.first ?? rig.next && rig.next - rig.committed <= 16)
        }
    }
}
