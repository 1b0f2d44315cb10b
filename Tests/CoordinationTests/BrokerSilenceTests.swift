import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination

@Suite("A broker that is silent")
struct BrokerSilenceTests {
    private let one = BrokerID(1)
    private let two = BrokerID(2)

    private func time(_ milliseconds: Int64) -> MonotonicTime {
        MonotonicTime(nanoseconds: 0).adding(milliseconds: milliseconds)
    }

    /// Checks at each deadline, as a controller that is on time does. Returns the first report.
    private func firstReport(
        of silences: inout BrokerSilences, among count: Int = 3
    ) -> (brokers: [BrokerID], time: MonotonicTime)? {
        while let deadline = silences.deadline {
            let silent = silences.takeSilent(at: deadline, among: count)
            if !silent.isEmpty { return (silent, deadline) }
        }
        return nil
    }

    @Test("is reported once, a timeout after its last request")
    func reported() throws {
        var silences = BrokerSilences(timeout: 2000)
        silences.hear(one, at: time(0))
        #expect(silences.takeSilent(at: time(1000), among: 3).isEmpty)
        silences.hear(one, at: time(1900))
        let report = try #require(firstReport(of: &silences))
        #expect(report.brokers == [one] && report.time == time(3900))
        #expect(silences.deadline == nil)
    }

    @Test("gets more time after each stall of the controller")
    func stalledController() {
        var silences = BrokerSilences(timeout: 2000)
        silences.hear(one, at: time(0))
        for now: Int64 in [5000, 6300, 20_000] {
            #expect(silences.takeSilent(at: time(now), among: 3).isEmpty)
            #expect(silences.deadline == time(now + 1000))
        }
        #expect(silences.takeSilent(at: time(21_100), among: 3) == [one])
    }

    @Test("is not blamed if most brokers are silent", arguments: [(3, false), (4, true)])
    func majority(count: Int, isReported: Bool) {
        var silences = BrokerSilences(timeout: 2000)
        silences.hear(one, at: time(0))
        silences.hear(two, at: time(500))
        #expect((firstReport(of: &silences, among: count) != nil) == isReported)
    }

    @Test(
        "is not waited for twice if it led the quorum",
        arguments: [(0, 11_000), (8000, 11_000), (9900, 11_900)] as [(Int64, Int64)])
    func previousLeader(lastHeard: Int64, reported: Int64) {
        var silences = BrokerSilences(timeout: 2000)
        silences.inherit(one, lastHeard: time(lastHeard), at: time(10_000))
        #expect(firstReport(of: &silences)?.time == time(reported))
    }

    @Test("is left to its session once it has been reported too often")
    func flapping() {
        var silences = BrokerSilences(timeout: 2000)
        func isReported(_ broker: BrokerID, after start: Int64) -> Bool {
            silences.hear(broker, at: time(start))
            return firstReport(of: &silences) != nil
        }
        let count = (0..<50).count { isReported(one, after: Int64($0) * 3000) }
        #expect(count == BrokerSilences.reportLimit)
        #expect(isReported(two, after: 200_000))
        #expect(isReported(one, after: BrokerSilences.reportWindow))
    }

    @Test("does not leave a partition to a broker that is silent too")
    func doubtfulSuccessor() throws {
        var silences = BrokerSilences(timeout: 2000)
        silences.hear(one, at: time(0))
        silences.hear(two, at: time(500))
        #expect(silences.isHeard(two))
        #expect(firstReport(of: &silences, among: 4)?.brokers == [one])
        #expect(!silences.isHeard(two))

        var scenario = try Scenario(brokers: 3)
        scenario.create(Scenario.topic("pair", assignments: [(0, [1, 2])]))
        scenario.create(Scenario.topic("all", assignments: [(0, [1, 0, 2])]))
        scenario.commit(scenario.machine.withdrawSilentBroker(one, doubtful: [one, two]))
        #expect(try scenario.partition("pair").isr == [one, two])
        #expect(try scenario.partition("all").leader == BrokerID(0))
    }

    @Test("keeps the partitions that cannot do without it, and is not fenced")
    func withdrawal() throws {
        var scenario = try Scenario(brokers: 3)
        scenario.create(Scenario.topic("led", assignments: [(0, [1, 0, 2])]))
        scenario.create(Scenario.topic("followed", assignments: [(0, [0, 1])]))
        scenario.create(Scenario.topic("alone", assignments: [(0, [1])]))
        var tight = Scenario.topic("tight", assignments: [(0, [1, 2])])
        tight.configs = [.with { ($0.name, $0.value) = ("min.insync.replicas", "2") }]
        scenario.create(tight)
        let kept = try ["alone", "tight"].map { try scenario.partition($0) }

        scenario.commit(scenario.machine.withdrawSilentBroker(one))
        #expect(try scenario.partition("led").leader == BrokerID(0))
        #expect(try scenario.partition("led").isr == [BrokerID(0), two])
        #expect(try scenario.partition("followed").isr == [BrokerID(0)])
        #expect(try ["alone", "tight"].map { try scenario.partition($0) } == kept)
        #expect(scenario.image.isActive(one))
    }
}
