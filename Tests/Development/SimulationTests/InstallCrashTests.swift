import ApusLogEngine
import ApusLogInspection
import ApusPrimitives
import ApusRecordFormat
import ApusSimulation
import ApusTestSupport
import Testing

@Suite("A power cut during an install or an eviction", .needsOptimiser) struct InstallCrashTests {
    private let id = TopicPartition(topic: "t", partition: PartitionIndex(0))
    private let head = ArchiveHead(
        archive: UUID128(high: 1, low: 1), version: 1, manifest: UUID128(high: 2, low: 2),
        start: .zero, end: Offset(8), lastEpoch: LeaderEpoch(2))
    private let survivals: [Survival] = [
        .nothing, .everything, .names, .random(seed: 1), .random(seed: 2),
    ]

    private var configuration: LogConfiguration {
        var configuration = LogConfiguration()
        (configuration.segmentBytes, configuration.cleanup) = (300, [])
        return configuration
    }

    private func open(_ disk: SimulatedDisk) throws -> LogDirectory {
        let world = SimulatedWorld(disk: disk, clock: SimulatedClock(), seed: 1).world
        try disk.createDirectoryDurably("/logs")
        return try LogDirectory.open("/logs", world: world, keepsInventory: true) { _ in
            configuration
        }
    }

    /// A log whose offset 1 opens a transaction, with a batch for each of the epochs.
    private func makeLog(_ epochs: [Int32], in directory: LogDirectory) throws -> Log {
        let log = try directory.createLog(
            id, topicID: UUID128(high: 3, low: 3), configuration: configuration)
        for (number, epoch) in epochs.enumerated() {
            let producer = RecordBatchBuilder.Producer(
                id: ProducerID(7), epoch: ProducerEpoch(0), baseSequence: 0)
            var builder = RecordBatchBuilder(
                producer: number == 1 ? producer : .none, isTransactional: number == 1)
            builder.append(timestamp: Timestamp(1), key: nil, value: Bytes("\(number)"))
            try log.append(builder.build(), leaderEpoch: LeaderEpoch(epoch), now: Timestamp(1))
        }
        log.highWatermark = Offset(Int64(epochs.count))
        log.noteArchive(head.archive, head: head)
        return log
    }

    /// Calls `check` with each log that a cut during `change` leaves.
    private func cutPower(
        epochs: [Int32], isFlushed: Bool, during change: (Log) throws -> Void,
        check: (Log) throws -> Void
    ) throws {
        let states = Guarded<[DiskState]?>(nil)
        let disk = SimulatedDisk(observe: { state in states.withLock { $0?.append(state) } })
        let directory = try open(disk)
        let log = try makeLog(epochs, in: directory)
        if isFlushed { try log.flush() }
        try directory.writeCheckpoints()
        states.withLock { $0 = [] }
        try change(log)
        for state in (states.withLock { $0.take() } ?? []) + [disk.state] {
            for survival in survivals {
                let left = SimulatedDisk(state.after(survival))
                var findings: [Finding] = []
                var verifier = LogVerifier(files: left) { found, _ in findings += found }
                try verifier.verify(InspectionTarget("/logs", files: left))
                #expect(!findings.contains { $0.severity == .damaged }, "\(findings)")
                let reopened = try open(left)
                let log = try #require(reopened.log(id))
                try check(log)
                #expect(log.gaps.isEmpty)
            }
        }
    }

    private func continuesArchive(_ log: Log) throws -> Bool {
        log.highWatermark = try log.logEndOffset
        let epochs = try [0, 3, 7].map { try log.leaderEpoch(of: Offset($0)).rawValue }
        return try log.standing(toward: head) == .meets && epochs == [0, 2, 2]
            && log.earliestOffset == .zero && log.lastStableOffset == Offset(1)
    }

    @Test("an install leaves the old log or the new one", arguments: [3, 12])
    func install(length: Int) throws {
        let directory = try open(SimulatedDisk())
        let source = try makeLog([0, 0, 0, 2, 2, 2, 2, 2], in: directory)
        try source.roll(now: Timestamp(1))
        let producers = try source.snapshot(of: source.producerSnapshot(atMost: head.end).producers)
        let state = ArchiveState(
            head: head, epochs: try source.listing.epochs, producers: producers)
        var ends: Set<Offset> = []
        try cutPower(epochs: (0..<length).map { $0 < 3 ? 0 : 1 }, isFlushed: true) { log in
            #expect(try log.divergence(from: state) == (length > 3 ? Offset(3) : nil))
            try log.install(state)
            #expect(try continuesArchive(log))
        } check: { log in
            ends.insert(try log.logEndOffset)
            let isOld = try log.logStartOffset == .zero && log.standing(toward: head) == .differs
            #expect(try isOld || continuesArchive(log))
        }
        #expect(ends == [head.end, Offset(Int64(length))])
    }

    @Test("an eviction keeps the epochs and the open transactions of what it deletes")
    func eviction() throws {
        var starts: Set<Offset> = []
        try cutPower(epochs: [0, 0, 0, 2, 2, 2, 2, 2, 2, 2], isFlushed: false) { log in
            try log.evict(under: head, keepingBytes: 0, milliseconds: -1, now: .unconfirmed(.none))
        } check: { log in
            // It finishes what the eviction has left.
            try log.applyRetention(now: .unconfirmed(.none))
            let start = try log.logStartOffset
            starts.insert(start)
            if start > .zero { #expect(try continuesArchive(log)) }
        }
        #expect(starts.max() == head.end)
    }

    @Test("a log that has lost its epochs evicts nothing until it has them again")
    func lostEpochs() throws {
        let disk = SimulatedDisk()
        let first = try open(disk)
        let whole = try makeLog([0, 0, 0, 2, 2, 2, 2, 2, 3, 3], in: first)
        let epochs = try whole.listing.epochs
        try whole.evict(
            under: head, keepingBytes: 0, milliseconds: -1, below: Offset(4),
            now: .unconfirmed(.none))
        let left = SimulatedDisk(disk.state.after(.everything))
        try left.remove("/logs/t-0/leader-epoch-checkpoint")
        let directory = try open(left)
        let log = try #require(directory.log(id))
        log.highWatermark = Offset(10)
        log.noteArchive(head.archive, head: head)
        #expect(try log.standing(toward: head) == .lacksEpochs)
        #expect(
            try log.evict(under: head, keepingBytes: 0, milliseconds: -1, now: .unconfirmed(.none))
                == 0)
        try log.restoreEpochs(from: ArchiveState(head: head, epochs: epochs, producers: .empty))
        #expect(try log.listing.epochs == epochs)
        #expect(
            try log.evict(under: head, keepingBytes: 0, milliseconds: -1, now: .unconfirmed(.none))
                > 0)
    }
}
