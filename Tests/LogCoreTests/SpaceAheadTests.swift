import ApusPrimitives
import ApusRecordFormat
import Glibc
import Synchronization
import Testing

@testable import ApusLogEngine

@Suite("Disk blocks ahead of a growing segment")
struct SpaceAheadTests {
    /// Maintenance waits until the test runs it.
    private final class HeldMaintenance: BackgroundWork {
        private let others = BackgroundThreads()
        private let jobs = Mutex<[@Sendable () -> Void]>([])

        func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            if lane != .maintenance { return others.submit(to: lane, job) }
            jobs.withLock { $0.append(job) }
            return true
        }

        func run() { for job in jobs.withLock({ exchange(&$0, with: []) }) { job() } }
    }

    enum Occasion: CaseIterable { case roll, cut, idleness, stop }

    private let maintenance = HeldMaintenance()
    private var scene: Scene

    init() throws {
        scene = try Scene { $0.retentionMilliseconds = -1 }
        scene.background = maintenance
        scene.faults.plan.withLock { $0.free = 100 * SpaceAhead.share }
    }

    /// Appends 17 records, a little more than two steps.
    private func grow(_ log: Log, pausing milliseconds: Int64 = 0) throws {
        let value = String(repeating: "x", count: 1_000_000)
        for _ in 0..<17 {
            scene.clock.advance(by: milliseconds)
            try log.append(value)
        }
    }

    /// Whole MiB that the first segment takes on disk beyond its size.
    private func reserved(in directory: String = "t-0") -> Int {
        var status = stat()
        let code = unsafe stat("\(scene.path)/\(directory)/00000000000000000000.log", &status)
        #expect(code == 0)
        return (status.st_blocks * 512 - status.st_size) >> 20
    }

    @Test(
        "they are given back, also where the reservation comes late", arguments: Occasion.allCases,
        [false, true])
    func release(at occasion: Occasion, isLate: Bool) throws {
        let (directory, log) = try scene.create()
        try grow(log)
        if !isLate { maintenance.run() }
        #expect(reserved() == (isLate ? 0 : 16))
        switch occasion {
        case .roll: try log.append("much later", timestamp: 1 << 40)
        case .cut: try log.truncate(to: Offset(16))
        case .idleness:
            scene.clock.advance(by: 6000)
            directory.housekeeping(now: scene.now)
        case .stop: try directory.close()
        }
        maintenance.run()
        let counted = log.context.reservedBytes.load(ordering: .relaxed)
        #expect(reserved() == 0 && counted == 0)
        withExtendedLifetime(directory) {}
    }

    @Test("recovery gives back what a crash has left, and keeps every record")
    func recovery() throws {
        do {
            let (directory, log) = try scene.create()
            try grow(log)
            withExtendedLifetime(directory) { maintenance.run() }
        }
        #expect(reserved() == 16)
        let (directory, log) = try scene.reopen()
        #expect(try reserved() == 0 && log.records().count == 17)
        try directory.close()
    }

    @Test("a segment that grows slowly gets none")
    func slow() throws {
        let (directory, log) = try scene.create()
        try grow(log, pausing: 1000)
        maintenance.run()
        #expect(reserved() == 0)
        try directory.close()
    }

    @Test("all logs together get a hundredth of the free disk")
    func bound() throws {
        let (directory, log) = try scene.create()
        try grow(log)
        try grow(
            directory.createLog(
                TopicPartition(topic: "t", partition: PartitionIndex(1)), topicID: log.topicID,
                configuration: scene.configuration))
        maintenance.run()
        #expect([reserved(), reserved(in: "t-1")] == [16, 0])
        try directory.close()
    }
}
