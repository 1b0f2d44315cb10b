import ApusPrimitives
import ApusReplication
import Testing

@Suite("The cluster's time")
struct ClockReadingsTests {
    private static let day: Int64 = 86_400_000

    /// A broker's readings. Clocks and results are given as milliseconds ahead of the true time.
    private struct Broker {
        var readings = ClockReadings()
        var own: Int64 = 0
        var elapsed: Int64 = 0

        init(own: Int64 = 0, others: [Int64]) {
            self.own = own
            meet(others.count)
            for (index, lead) in others.enumerated() { read(lead, from: index) }
        }

        var now: MonotonicTime { MonotonicTime(nanoseconds: elapsed * 1_000_000) }
        func wall(_ lead: Int64) -> Timestamp { Timestamp(1_700_000_000_000 + elapsed + lead) }

        mutating func meet(_ active: Int, isAlone: Bool? = nil) {
            _ = readings.brokersChanged(
                active: (0..<active).map { BrokerID(Int32($0)) }, isAlone: isAlone ?? (active == 0),
                at: now)
        }

        /// - Parameter lead: nil for a broker that does not tell its time.
        mutating func read(_ lead: Int64?, from index: Int, taking delay: Int64 = 0) {
            let (asked, theirs) = (now, lead.map(wall) ?? .none)
            elapsed += delay
            readings.received(
                theirs, from: BrokerID(Int32(index)), asked: asked, at: now)
        }

        /// Lets time pass, sets this broker's clock, and reads it.
        mutating func set(_ lead: Int64, after milliseconds: Int64 = 0) {
            elapsed += milliseconds
            own = lead
            readings.read(own: wall(lead), at: now)
        }

        /// `earliest` and `stamp`; nil while the time is unconfirmed.
        var time: [Int64]? {
            let time = readings.time(own: wall(own), at: now)
            return time.isConfirmed
                ? [time.earliest, time.stamp].map { $0.rawValue - wall(0).rawValue } : nil
        }
    }

    @Test(
        "of three or more clocks, a wrong one counts only on its own broker, on the safe side",
        arguments: [day, -day], 2...6)
    func outvoted(lead: Int64, others: Int) {
        let right = [Int64](repeating: 0, count: others)
        #expect(Broker(own: lead, others: right).time == [min(lead, 0), max(lead, 0)])
        #expect(Broker(others: [lead] + right.dropFirst()).time == [0, 0])
    }

    @Test(
        "of two clocks, deletions go by the earlier and stamps by the later",
        arguments: [day, -day])
    func twoClocks(lead: Int64) {
        #expect(Broker(own: lead, others: [0]).time == [min(lead, 0), max(lead, 0)])
        #expect(Broker(others: [lead]).time == [min(lead, 0), max(lead, 0)])
    }

    @Test(
        "after a jump both times count, until the other clocks have jumped too",
        arguments: [day, -day])
    func jump(lead: Int64) {
        for theirs in [0, lead] {
            var broker = Broker(others: [0, 0])
            (broker.own, broker.elapsed) = (lead, 30_000)
            #expect(broker.time == [min(lead, 0), max(lead, 0)])
            for index in 0..<2 { broker.read(theirs, from: index) }
            #expect(broker.time == [min(lead, theirs), max(lead, theirs)])
        }
    }

    @Test("a right clock counts against a wrong majority", arguments: [day, -day])
    func majority(lead: Int64) {
        #expect(Broker(others: [lead, lead]).time == [min(lead, 0), max(lead, 0)])
    }

    @Test("a clock that is corrected counts at once")
    func corrected() {
        var broker = Broker(own: -Self.day, others: [0, 0])
        broker.own = 0
        #expect(broker.time == [0, 0])
    }

    @Test(
        "a sole clock's jump ahead counts once it has lasted for as long as it is large, or for a day",
        arguments: [day / 24, 30 * day])
    func soleJump(lead: Int64) {
        var broker = Broker(others: [])
        broker.set(0)
        broker.set(lead, after: 1000)
        #expect(broker.time == [0, lead])
        broker.set(lead, after: min(lead, Self.day) - 1)
        #expect(broker.time == [0, lead])
        broker.set(lead, after: 1)
        #expect(broker.time == [lead, lead])
    }

    @Test("a sole clock that jumps back to its old time counts at once", arguments: [day, -day])
    func soleCorrection(lead: Int64) {
        var broker = Broker(others: [])
        broker.set(0)
        broker.set(lead)
        #expect(broker.time == [min(lead, 0), lead])
        broker.set(0, after: Self.day - 1)
        #expect(broker.time == [0, 0])
        broker.set(Self.day, after: 1)
        #expect(broker.time == [0, Self.day])
    }

    @Test("a second jump neither shortens its own doubt, nor extends that of the first")
    func secondJump() {
        var broker = Broker(others: [])
        broker.set(0)
        broker.set(Self.day)
        broker.set(30 * Self.day, after: Self.day - 1)
        broker.set(30 * Self.day, after: 1)
        #expect(broker.time == [Self.day, 30 * Self.day])
    }

    @Test("a sole clock's small steps count at once")
    func smallSteps() {
        var broker = Broker(others: [])
        for lead: Int64 in [0, 60_000, 120_000] {
            broker.set(lead, after: 1000)
            #expect(broker.time == [lead, lead])
        }
    }

    @Test("a response that is read late does not set the time back")
    func lateResponse() {
        var broker = Broker(others: [0, 0])
        for index in 0..<2 { broker.read(0, from: index, taking: 120_000) }
        #expect(broker.time == [0, 0])
    }

    @Test("a new broker waits for another's clock, but not for ever")
    func unconfirmed() {
        var broker = Broker(own: Self.day, others: [])
        #expect(broker.time == [Self.day, Self.day])
        broker.meet(0, isAlone: false)
        broker.elapsed = ClockReadings.patience - 1
        broker.meet(2)
        #expect(broker.time == nil)
        broker.elapsed += 1
        #expect(broker.time == [Self.day, Self.day])
    }

    @Test("a broker goes by its own clock only when none of the others tells its time")
    func timeless() {
        var broker = Broker(others: [])
        broker.meet(2)
        broker.read(nil, from: 0)
        #expect(broker.time == nil)
        broker.read(nil, from: 1)
        #expect(broker.time == [0, 0])
    }

    @Test("the last survivor keeps its readings, and a broker that is left alone does not")
    func survivor() {
        var broker = Broker(own: Self.day, others: [0, 0])
        broker.meet(0, isAlone: false)
        broker.elapsed = 2 * ClockReadings.patience
        #expect(broker.time == [0, Self.day])
        broker.meet(0)
        #expect(broker.time == [Self.day, Self.day])
    }

    @Test("a fenced broker's reading counts until another has responded", arguments: [true, false])
    func relieved(tellsTime: Bool) {
        var broker = Broker(own: Self.day, others: [0])
        broker.elapsed = 2 * ClockReadings.patience
        _ = broker.readings.brokersChanged(active: [BrokerID(1)], isAlone: false, at: broker.now)
        #expect(broker.time == [0, Self.day])
        broker.read(tellsTime ? Self.day : nil, from: 1)
        #expect(broker.time == [Self.day, Self.day])
    }
}
