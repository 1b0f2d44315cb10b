import ApusLogEngine
import ApusLogInspection
import ApusPrimitives
import ApusRecordFormat
import ApusSimulation
import ApusTestSupport
import Testing

/// The log has five segments of three offsets. Its leader epochs begin at 0, 4 and 10. One transaction begins at 1
/// and is aborted at 5, and another begins at 7 and is aborted at 13.
@Suite("A log takes lost records back in place", .needsOptimiser) struct GapFillTests {
    private let id = TopicPartition(topic: "t", partition: PartitionIndex(0))
    private let end = Offset(15)
    private let whole: DiskState
    private let batches: [Bytes]

    init() throws {
        let disk = SimulatedDisk()
        try disk.createDirectoryDurably("/logs")
        let directory = try Self.open(disk)
        let log = try directory.createLog(
            id, topicID: UUID128(high: 3, low: 3), configuration: Self.configuration)
        for offset in Int64(0)..<15 {
            if offset % 3 == 0, offset > 0 { try log.roll(now: Timestamp(1)) }
            let epoch = LeaderEpoch(offset < 4 ? 0 : offset < 10 ? 1 : 2)
            try log.append(Self.batch(at: offset), leaderEpoch: epoch, now: Timestamp(1))
        }
        log.highWatermark = end
        batches = try Self.batches(of: log)
        try directory.close()
        whole = disk.state
    }

    private static var configuration: LogConfiguration {
        var configuration = LogConfiguration()
        (configuration.segmentBytes, configuration.indexIntervalBytes) = (300, 50)
        configuration.cleanup = []
        return configuration
    }

    private static func batch(at offset: Int64) throws -> Bytes {
        let (isMarker, isData) = ([5, 13].contains(offset), [1, 7].contains(offset))
        let producer = RecordBatchBuilder.Producer(
            id: ProducerID(offset < 6 ? 1 : 2), epoch: ProducerEpoch(0),
            baseSequence: isData ? 0 : -1)
        var builder = RecordBatchBuilder(
            producer: isMarker || isData ? producer : .none, isTransactional: isMarker || isData,
            isControl: isMarker)
        if isMarker {
            builder.append(
                .endTransaction(.abort, coordinatorEpoch: 0), timestamp: Timestamp(offset))
        } else {
            builder.append(
                timestamp: Timestamp(offset), key: Bytes("key"), value: Bytes("\(offset)"))
        }
        return try builder.build()
    }

    private static func open(_ disk: SimulatedDisk) throws -> LogDirectory {
        let world = SimulatedWorld(disk: disk, clock: SimulatedClock(), seed: 1).world
        return try LogDirectory.open("/logs", world: world, keepsInventory: true) { _ in
            configuration
        }
    }

    private static func batches(of log: Log) throws -> [Bytes] {
        var (reader, all) = (try LogBatches(of: log, pieceBytes: 1 << 16), [Bytes]())
        while let batch = try reader.nextBatch() { all.append(batch.bytes) }
        return all
    }

    private func path(_ base: Int64, _ kind: LogFileName.Kind) -> String {
        "/logs/t-0/" + LogFileName.name(Offset(base), kind)
    }

    private func without(_ bases: [Int64], snapshots: [Int64] = []) throws -> DiskState {
        let disk = SimulatedDisk(whole)
        try disk.removeIfPresent(
            bases.map { path($0, .log) } + snapshots.map { path($0, .snapshot) })
        try disk.synchronizeDirectory("/logs/t-0")
        return disk.state
    }

    private func withLog(on disk: SimulatedDisk, _ body: (Log) throws -> Void) throws {
        let directory = try Self.open(disk)
        let log = try #require(directory.log(id))
        #expect(try log.logEndOffset == end)
        log.highWatermark = end
        try body(log)
        try directory.close()
    }

    private func records(_ offsets: some Sequence<Int>) -> Bytes {
        Bytes(offsets.flatMap { batches[$0].array })
    }

    private func fillGaps(of log: Log) throws {
        try log.dropTornEnds()
        for gap in log.gaps {
            var fill = try GapFill(gap, of: log, acceptsDoubt: false)
            try fill.append(records(Int(gap.lowerBound.rawValue)..<batches.count))
            try fill.finish()
        }
    }

    private func expectWhole(_ log: Log) throws {
        #expect(try Self.batches(of: log).map(\.array) == batches.map(\.array))
        #expect(log.gaps.isEmpty)
        let epochs = try [0, 3, 4, 9, 10].map { try log.leaderEpoch(of: Offset($0)).rawValue }
        #expect(epochs == [0, 0, 1, 1, 2])
        let aborted = try log.abortedTransactions(from: .zero, upTo: end)
        #expect(
            aborted.map { [$0.firstOffset.rawValue, $0.lastOffset.rawValue] } == [
                [1, 5], [7, 13],
            ])
        #expect(try log.lastStableOffset == end)
        #expect(try log.offset(forTimestamp: Timestamp(4))?.offset == Offset(4))
    }

    private func expectSound(_ disk: SimulatedDisk) throws {
        var findings: [Finding] = []
        var verifier = LogVerifier(files: disk) { found, _ in findings += found }
        try verifier.verify(InspectionTarget("/logs", files: disk))
        #expect(findings.isEmpty, "\(findings)")
        try withLog(on: disk, expectWhole)
    }

    @Test(
        "a power cut at any step leaves a log that knows what it still lacks",
        arguments: [[0, 3], [3, 9]] as [[Int64]])
    func powerCut(lost: [Int64]) throws {
        let states = Guarded<[DiskState]?>(nil)
        let disk = SimulatedDisk(
            try without(lost), observe: { state in states.withLock { $0?.append(state) } })
        var cuts: [DiskState] = []
        try withLog(on: disk) { log in
            states.withLock { $0 = [] }
            try fillGaps(of: log)
            cuts = states.withLock { $0.take() } ?? []
            try expectWhole(log)
            try withLog(on: SimulatedDisk(disk.state.after(.nothing)), expectWhole)
        }
        try expectSound(disk)
        for (number, state) in cuts.enumerated() {
            for survival in [Survival.names, .random(seed: UInt64(number))] {
                try withLog(on: SimulatedDisk(state.after(survival))) { log in
                    try fillGaps(of: log)
                    try expectWhole(log)
                }
            }
        }
    }

    @Test("a segment that was cut is completed or replaced", arguments: [0, 1, 2, 3])
    func shortened(halfBatches: Int) throws {
        let disk = SimulatedDisk(whole)
        try disk.open(path(3, .log), .readWrite).truncate(to: batches[3].count * halfBatches / 2)
        let directory = try Self.open(disk)
        let log = try #require(directory.log(id))
        #expect(try log.logEndOffset == end)
        log.highWatermark = end
        #expect(log.gaps == [Offset(halfBatches >= 2 ? 4 : 3)..<Offset(6)])
        try fillGaps(of: log)
        try expectWhole(log)
        // A broker then rebuilds the indexes of a segment that was torn.
        _ = try disk.open("/logs/meta.properties", .create)
        directory.adoptFileChanges()
        try disk.remove("/logs/meta.properties")
        try directory.close()
        try expectSound(disk)
    }

    @Test("a transaction that seemed open because its marker was lost is closed again")
    func lostMarker() throws {
        try withLog(on: SimulatedDisk(try without([3], snapshots: [6, 9, 12, 15]))) { log in
            #expect(try log.transactionStart(of: ProducerID(1)) == Offset(1))
            try fillGaps(of: log)
            try expectWhole(log)
        }
    }

    @Test("a source that skips offsets is doubted, and leaves no gap once it is believed")
    func skippedOffsets() throws {
        let disk = SimulatedDisk(try without([9]))
        try withLog(on: disk) { log in
            var fill = try GapFill(log.gaps[0], of: log, acceptsDoubt: false)
            let failure = #expect(throws: GapFill.Failure.self) {
                try fill.append(records([9, 12]))
            }
            #expect(failure?.description == GapFill.Failure.doubtful.description)
            fill.discard()
            #expect(!disk.state.paths.contains { $0.hasSuffix(".cleaned") })
            fill = try GapFill(log.gaps[0], of: log, acceptsDoubt: true)
            try fill.append(records([9, 12]))
            try fill.finish()
        }
        try withLog(on: disk) { #expect($0.gaps.isEmpty) }
    }

    @Test("a batch of a later leader epoch than the record after the gap is refused")
    func otherHistory() throws {
        try withLog(on: SimulatedDisk(try without([3]))) { log in
            var builder = RecordBatchBuilder(baseOffset: Offset(3), leaderEpoch: LeaderEpoch(2))
            builder.append(timestamp: Timestamp(1), key: nil, value: nil)
            let batch = try builder.build()
            var fill = try GapFill(log.gaps[0], of: log, acceptsDoubt: true)
            let failure = #expect(throws: GapFill.Failure.self) { try fill.append(batch) }
            #expect(failure?.description == GapFill.Failure.otherHistory.description)
        }
    }

    @Test("a gap that the log's start passes during the copy does not come back")
    func deletedMeanwhile() throws {
        try withLog(on: SimulatedDisk(try without([0]))) { log in
            var fill = try GapFill(log.gaps[0], of: log, acceptsDoubt: false)
            try fill.append(records(0..<3))
            try log.advanceLogStart(to: Offset(4))
            #expect(throws: GapFill.Failure.self) { try fill.finish() }
            log.forgetDeletedGaps()
            #expect(try log.logStartOffset == Offset(4) && log.gaps.isEmpty)
        }
    }

    @Test("records that are deleted while they are missing stay deleted")
    func deletedInGap() throws {
        try withLog(on: SimulatedDisk(try without([0]))) { log in
            try log.advanceLogStart(to: Offset(2))
            try fillGaps(of: log)
            #expect(try log.logStartOffset == Offset(2) && log.gaps.isEmpty)
        }
    }

    @Test("a truncation into a gap ends the log before it")
    func truncation() throws {
        try withLog(on: SimulatedDisk(try without([3, 9]))) { log in
            try log.truncate(to: Offset(11))
            #expect(try log.logEndOffset == Offset(9) && log.gaps == [Offset(3)..<Offset(6)])
        }
    }

    @Test("a gap of small records in a log of large ones needs only the room that it takes")
    func smallRecords() throws {
        let disk = SimulatedDisk(try without([3]))
        let log = try #require(try Self.open(disk).log(id))
        var builder = RecordBatchBuilder()
        let value = Bytes([UInt8](repeating: 1, count: 220))
        builder.append(timestamp: Timestamp(1), key: nil, value: value)
        let large = try builder.build().array
        for _ in 0..<20 {
            try log.append(Bytes(large), leaderEpoch: LeaderEpoch(2), now: Timestamp(1))
        }
        func fill(withRoom room: Int) throws {
            // A repair leaves a twentieth of the disk.
            disk.faults.capacity = (disk.usedBytes + room) * 20 / 19
            var fill = try GapFill(log.gaps[0], of: log, acceptsDoubt: false)
            try fill.append(records(3..<4))
            disk.faults.capacity = nil
            try fill.append(records(4..<6))
            try fill.finish()
        }
        let size = records(3..<6).count
        #expect(throws: GapFill.Failure.self) { try fill(withRoom: size / 2) }
        try fill(withRoom: size + 50)
        #expect(log.gaps.isEmpty)
    }

    @Test("a log with a gap is not compacted")
    func noCleaning() throws {
        let directory = try Self.open(SimulatedDisk(try without([3])))
        let log = try #require(directory.log(id))
        log.configuration.cleanup = .compact
        log.highWatermark = end
        let now = ClusterTime(soleClock: Timestamp(100))
        #expect(directory.cleanFilthiest(now: now, CleaningResources()) == nil)
        try fillGaps(of: log)
        #expect(directory.cleanFilthiest(now: now, CleaningResources()) != nil)
    }
}
