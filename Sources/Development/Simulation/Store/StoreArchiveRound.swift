internal import ApusArchive
internal import ApusObjectStorage
internal import ApusPrimitives
internal import LogCore

/// Random operations on a store that archives and evicts, all from one number. Its object store fails, and its
/// machine loses power in the middle of uploads and restores. Writers and housekeeping run between requests.
///
/// It checks that:
/// - the store reads what was committed, wherever that is kept;
/// - a restore gives the store as it was at one moment, not before the last upload that succeeded;
/// - no key is written twice, and once faults end no garbage stays.
///
/// Then a `StoreOperator` has an accident with it.
///
/// `@unchecked Sendable`: the object store calls back on the thread that runs the round.
package final class StoreArchiveRound: @unchecked Sendable {
    /// What a program can read, by `LogPartition.name`. Of a compacted topic, only the newest values count.
    typealias Moment = [String: String]

    package static let operations = 40
    private static let topics = ["events", "trimmed", "table"]
    static let delay: Int64 = 100_000

    package let seed: UInt64
    /// What was done, in order.
    package internal(set) var trace: [String] = []

    private var random: SeededRandom
    let clock = SimulatedClock()
    var disk = SimulatedDisk()
    let objects: FlakyObjects
    var store: LogStore?
    var localBytes: Int
    /// A restore has said so. Opening then reports the transactions whose decisions are gone.
    var hasLostCommits = false
    private var worlds: UInt64 = 0
    private var serial = 0
    private var isCompactionPaused = false
    private var committed: [String: [LogRecord]] = [:]
    /// Where `deleteRecords` has left the start.
    private var starts: [String: Int64] = [:]
    /// What a restore may give; nil stands for no archive.
    private var moments: [Moment?] = [nil]

    package init(seed: UInt64) {
        HeldLocks.startChecking()
        self.seed = seed
        random = SeededRandom(seed: seed)
        localBytes = Int(seed % 3) * 600
        objects = FlakyObjects(seed: seed, clock: clock)
    }

    /// - Parameter operations: how many come before the operator's accident.
    /// - Throws: the first difference.
    package func run(operations: Int = StoreArchiveRound.operations) throws(Violation) {
        defer { (store, objects.whenCalled) = (nil, nil) }
        do {
            try open()
            for name in Self.topics { try create(name) }
            for number in 0..<operations {
                try step()
                try noteMoment()
                if number % 8 == 7 { try compare(opened()) }
            }
            try settle()
            try StoreOperator(self).run()
        } catch {
            throw error as? Violation ?? Violation("\(trace.last ?? "opening") fails: \(error)")
        }
    }

    private func step() throws {
        switch random.below(20) {
        case 0..<9: try change()
        case 9..<14: try archive()
        case 14..<17: try losePower()
        case 17:
            trace.append("restart")
            try noteMoment()
            try opened().close()
            try open()
        default: try restore()
        }
    }

    // MARK: The store

    func settings(isEvicting: Bool) -> ArchiveSettings {
        var settings = ArchiveSettings(objects)
        settings.interval = nil
        settings.localBytes = isEvicting ? localBytes : nil
        settings.deleteDelay = .milliseconds(Self.delay)
        settings.cacheBytes = seed % 4 == 0 ? 0 : 16 << 10
        settings.sizes = ArchiveSizes(
            pieceBytes: 700, smallPieceBytes: 300, pageEntries: 3, rangeBytes: 512)
        return settings
    }

    func world(_ disk: SimulatedDisk) -> World {
        worlds += 1
        return SimulatedWorld(disk: disk, clock: clock, seed: seed &* 1000 &+ worlds).world
    }

    func open(_ path: String, on disk: SimulatedDisk, _ archive: ArchiveSettings?) throws
        -> LogStore
    {
        var options = LogStore.Options()
        (options.housekeepingInterval, options.archive) = (nil, archive)
        let store = try LogStore.open(path, options: options, world: world(disk))
        try require(
            hasLostCommits || !store.recovery.findings.contains(where: \.isDamage),
            "opening finds \(store.recovery.findings)")
        return store
    }

    func open() throws { store = try open("/store", on: disk, settings(isEvicting: true)) }

    func opened() throws(Violation) -> LogStore {
        guard let store else { throw Violation("the store is not open") }
        return store
    }

    private func create(_ name: String) throws {
        var settings = name == "table" ? TopicSettings.compacted : TopicSettings()
        (settings.segmentBytes, settings.durability) = (1024, .synced)
        settings.indexesKeys = name == "table"
        settings.compaction.deletedKeyRetention = .zero
        if name == "trimmed" { settings.retentionBytes = 2500 }
        try opened().createTopic(name, partitions: name == "events" ? 2 : 1, settings: settings)
    }

    private func change() throws {
        let store = try opened()
        let partitions = store.topics().flatMap(\.partitions)
        let partition = partitions[random.below(partitions.count)]
        switch random.below(16) {
        case 0..<11:
            for _ in 0...random.below(3) {
                try transact(partitions.filter { _ in !random.chance(3) })
                try noteMoment()
            }
        case 11..<14:
            // Another thread would wait for the upload.
            if isCompactionPaused { return }
            trace.append("housekeeping")
            clock.advance(milliseconds: 70_000)
            try store.runHousekeeping()
        case 14 where partition.topic.name != "table":
            let start = Int64(random.below(Int(try partition.endOffset) + 1))
            trace.append("\(partition.name) is deleted below \(start)")
            try partition.deleteRecords(before: start)
            starts[partition.name] = max(starts[partition.name] ?? 0, start)
        default:
            let topic = partition.topic
            trace.append("\(topic.name) is deleted and created again")
            for name in topic.partitions.map(\.name) {
                (committed[name], starts[name]) = (nil, nil)
            }
            try store.deleteTopic(topic.name)
            try create(topic.name)
        }
    }

    private func transact(_ partitions: [LogPartition]) throws {
        trace.append("a transaction in \(partitions.map(\.name))")
        serial += 1
        let (store, ends) = (try opened(), try partitions.map { try $0.endOffset })
        let value = RecordBytes("\(serial) " + String(repeating: "x", count: random.below(300)))
        let record = NewRecord(
            random.chance(4) ? nil : value, key: LogPartition.keys[random.below(4)])
        let handled = committed["events-0"]?.last.flatMap {
            $0.offset >= starts["events-0"] ?? 0 ? $0 : nil
        }
        try store.transaction { transaction in
            for partition in partitions { try transaction.append([record], to: partition) }
            if let handled {
                try transaction.commit(
                    store.cursor(named: "c"), after: [handled], in: store.topic("events"))
            }
        }
        for (partition, end) in zip(partitions, ends) {
            committed[partition.name, default: []] += try partition.allRecords(from: .offset(end))
        }
    }

    private static func summary(
        of name: String, _ offsets: Range<Int64>, _ records: [LogRecord], cursor: Int64?
    ) -> String {
        var kept = records
        if name == "table-0" {
            kept = LogPartition.keys.compactMap { key in records.last { $0.key == key } }
                .filter { $0.value != nil }
        }
        let values = kept.map { "\($0.offset):\($0.value?.string?.prefix { $0 != " " } ?? "")" }
        return "\(offsets) \(values.joined(separator: " ")), cursor at \(cursor ?? -1)"
    }

    /// Reads all of a store.
    func moment(of store: LogStore) throws -> Moment {
        var moment = Moment()
        for (name, found) in try StoreContents(store).partitions {
            moment[name] = Self.summary(
                of: name, found.offsets, found.records, cursor: found.cursors["c"])
        }
        return moment
    }

    /// Notes what has been committed so far. It reads no record.
    @discardableResult
    private func noteMoment() throws -> Moment {
        var now = Moment()
        for partition in try opened().topics().flatMap(\.partitions) {
            let (name, start) = (partition.name, try partition.startOffset)
            let wanted = starts[name] ?? 0
            try require(
                name == "trimmed-0" ? start >= wanted : start == wanted,
                "\(name) starts at \(start)")
            now[name] = Self.summary(
                of: name, try start..<partition.endOffset,
                committed[name, default: []].filter { $0.offset >= start },
                cursor: try opened().cursor(named: "c").position(of: partition))
        }
        if moments.last != now { moments.append(now) }
        return now
    }

    private func compare(_ store: LogStore) throws {
        let (found, expected) = (try moment(of: store), try noteMoment())
        try require(found == expected, "\(store.path) has \(found), not \(expected)")
    }

    // MARK: The archive

    private func archive() throws {
        trace.append("upload")
        try noteMoment()
        let first = moments.count - 1
        var (failure, changes): ((any Error)?, Int) = (nil, 2)
        objects.whenCalled = { [self] in
            guard changes > 0, random.chance(10) else { return }
            changes -= 1
            isCompactionPaused = HeldLocks.current.locks.contains { $0.rank == .compaction }
            defer { isCompactionPaused = false }
            trace.append("(meanwhile")
            do {
                try HeldLocks.asAnotherThread {
                    try change()
                    try noteMoment()
                }
            } catch {
                failure = failure ?? error
            }
            trace.append(")")
        }
        objects.faultsIn = random.chance(2) ? 25 : nil
        let result = Result { try opened().archiveNow() }
        let isFaulty = objects.faultsIn.take() != nil
        objects.whenCalled = nil
        if let failure { throw failure }
        if case .success = result {
            moments.removeFirst(first)
        } else if !isFaulty {
            try result.get()
        }
    }

    private func losePower() throws {
        let changes = 1 + random.below(14)
        trace.append("the power fails before change \(changes) of an upload")
        try noteMoment()
        disk.faults.powerLoss = disk.state.changeCount + changes
        do { try opened().archiveNow() } catch is LogStoreError where disk.isOff {}
        let state = afterPowerLoss(disk)
        store = nil
        disk = SimulatedDisk(state, clock: clock)
        try open()
    }

    /// The disk asks about its changes in another order in each run, so their numbers decide.
    private func afterPowerLoss(_ disk: SimulatedDisk) -> DiskState {
        let salt = random.next()
        return disk.state.afterPowerLoss { change in
            var coin = SeededRandom(seed: salt &+ UInt64(change.number))
            return coin.chance(2) ? .kept : .lost
        }
    }

    private func restore() throws {
        let settings = settings(isEvicting: random.chance(2))
        trace.append("restore, with localBytes \(String(describing: settings.localBytes))")
        var target = SimulatedDisk(DiskState(), clock: clock)
        var isRestored = false
        if random.chance(2) {
            target.faults.powerLoss = 1 + random.below(200)
            _ = try? LogStore.restore(from: settings, to: "/copy", world: world(target))
            target = SimulatedDisk(afterPowerLoss(target), clock: clock)
            // It is whole, or it does not open, or nothing of it is there.
            let copy = try? open("/copy", on: SimulatedDisk(target.state, clock: clock), settings)
            isRestored = copy?.topics().isEmpty == false
        }
        do {
            if !isRestored {
                try LogStore.restore(from: settings, to: "/copy", world: world(target))
            }
        } catch LogStoreError.io(_, let reason) where reason.hasSuffix("no archive of a store") {
            return try require(moments.contains(nil), "the archive is gone")
        }
        target = SimulatedDisk(afterPowerLoss(target), clock: clock)
        let found = try moment(
            of: open("/copy", on: target, settings.localBytes == nil ? nil : settings))
        try require(
            moments.contains(found), "the restored store has \(found), and none of \(moments)")
    }

    /// A complete copy on a disk of its own.
    func restoredCopy() throws -> LogStore {
        let target = SimulatedDisk(DiskState(), clock: clock)
        try LogStore.restore(from: settings(isEvicting: false), to: "/copy", world: world(target))
        return try open("/copy", on: target, nil)
    }

    /// Without faults the archive catches up, and keeps only what a restore reads.
    private func settle() throws {
        trace.append("faults end")
        objects.landLateCalls()
        try transact(opened().topics().flatMap(\.partitions))
        for _ in 0..<5 {
            try opened().archiveNow()
            clock.advance(milliseconds: Self.delay)
        }
        try compare(opened())
        try compare(restoredCopyWithoutGarbage())
    }

    /// Also checks that the archive has nothing more than the restore has read.
    func restoredCopyWithoutGarbage() throws -> LogStore {
        objects.readKeys = []
        let copy = try restoredCopy()
        try require(objects.rewrittenKeys.isEmpty, "written twice: \(objects.rewrittenKeys)")
        let keys = ArchiveKeys(folder: "store")
        let read = objects.readKeys.compactMap(keys.object(ofKey:))
        let needed = objects.readKeys.union(objects.readKeys.map { $0 + ".copy" })
        for key in objects.keys where !needed.contains(key) {
            // A crash may leave versions that the head has yet to reach.
            let object = keys.object(ofKey: key)
            let newest = read.filter { $0.archive == object?.archive }.map(\.name.version).max()
            try require(object?.name.version ?? 0 > newest ?? .max, "\(key) is garbage")
        }
        return copy
    }
}
