import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Writing back on the simulated disk", .needsOptimiser) struct WriteBackTests {
    private let disk = SimulatedDisk(hasVolume: true)

    @Test("a power cut takes records that were written back and not synced")
    func notDurable() throws {
        let world = SimulatedWorld(disk: disk, clock: SimulatedClock(), seed: 1).world
        let directory = try LogDirectory.open(
            "/logs", world: world, pageCache: PageCacheSizes(step: 8))
        let log = try directory.createLog(
            TopicPartition(topic: "t", partition: PartitionIndex(0)),
            topicID: TopicID(high: 1, low: 2), configuration: LogConfiguration())
        try JournalScene.append("synced", to: log)
        try log.flush()
        let before = disk.state.changeCount
        try JournalScene.append("written back", to: log)
        // The write, and a write-back for each 8 bytes.
        #expect(disk.state.changeCount - before > 5)
        #expect(try JournalScene.ends(disk.state.after(.nothing)) == [1])
        try log.flush()
        #expect(try JournalScene.ends(disk.state.after(.nothing)) == [2])
    }

    @Test("a failed write-back also fails the syncs of those who had the file open")
    func failure() throws {
        let writer = try disk.open("/f", .create)
        try writer.write(Bytes("abc"), at: 0)
        let other = try #require(try disk.open("/f", .read) as? any CachedFile)
        disk.faults.failingSyncs = 1
        #expect(throws: FileError.self) { try other.finishWriteBack(0..<3) }
        disk.faults.failingSyncs = nil
        #expect(throws: FileError.self) { try writer.synchronize() }
        #expect(throws: FileError.self) { try disk.volume("/")?.synchronize() }
    }
}
