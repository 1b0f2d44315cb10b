import ApusLogEngine
import ApusPrimitives
import ApusSimulation
import ApusTestSupport
import Testing

@Suite(
    "Which lives of a broker left a log directory with all that they had written", .needsOptimiser)
struct IntactIncarnationsTests {
    private let first = UUID128(high: 1, low: 1)
    private let second = UUID128(high: 2, low: 2)

    private func open(_ state: DiskState) throws -> (LogDirectory, SimulatedDisk) {
        let disk = SimulatedDisk(state)
        return (try LogDirectory.open("/data", world: SimulatedWorld(disk: disk).world), disk)
    }

    /// What is on the disk after a life that ended in such a way.
    private func end(
        of life: UUID128, on state: DiskState = DiskState(), _ survival: Survival = .processDeath
    ) throws -> DiskState {
        let (directory, disk) = try open(state)
        directory.begin(life)
        return disk.state.after(survival)
    }

    @Test("the death of the process loses nothing, nor does that of the next one")
    func processDeath() throws {
        let (directory, _) = try open(end(of: second, on: end(of: first)))
        #expect(directory.intactIncarnations.contains(BrokerEpoch(1), first))
        #expect(directory.intactIncarnations.contains(BrokerEpoch(2), second))
        #expect(!directory.intactIncarnations.contains(BrokerEpoch(3), UUID128(high: 3, low: 3)))
    }

    @Test("a loss of power may, though the file that tells of the lives is there")
    func powerLoss() throws {
        let (directory, _) = try open(end(of: first, .everything))
        #expect(!directory.intactIncarnations.contains(BrokerEpoch(1), first))
    }

    @Test("who stopped cleanly is known by its epoch, after a loss of power and a death, too")
    func cleanStop() throws {
        let (directory, disk) = try open(DiskState())
        directory.begin(first)
        try directory.close(brokerEpoch: BrokerEpoch(42))
        let state = try end(of: second, on: disk.state.after(.nothing))
        #expect(try open(state).0.intactIncarnations.contains(BrokerEpoch(42), first))
    }

    @Test("a directory that went offline may have lost something, though the machine goes on")
    func failedDisk() throws {
        let (directory, disk) = try open(DiskState())
        directory.begin(first)
        disk.faults.failingSyncs = 1
        let log = TopicPartition(topic: "t", partition: PartitionIndex(0))
        _ = try? directory.createLog(
            log, topicID: first, configuration: LogConfiguration())
        #expect(directory.isOffline)
        disk.faults = DiskFaults()
        #expect(
            try !open(disk.state.after(.processDeath)).0.intactIncarnations.contains(.none, first))
    }
}
