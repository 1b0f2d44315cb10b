internal import ApusLogEngine
internal import ApusPrimitives
internal import LogCore

/// Random operations on an embedded store, compared with a list of the committed records: all from one
/// number. A second process follows the store, and backups are taken.
///
/// They overlap at disk calls. The follower polls in the middle of the writer's operations, and the writer
/// works in the middle of the follower's reads and of backups. The writer may also be killed at any change
/// to the disk. What a power cut may do is the subject of `LogSchedule`. At the end the store is closed, and
/// copies of it lose files (`StoreLossTrial`).
///
/// `@unchecked Sendable`: the disk calls back on the thread that runs the round.
package final class StoreRound: @unchecked Sendable {
    /// A record that is about to be written.
    struct Write {
        let partition: LogPartition
        let key: RecordBytes
        let value: RecordBytes
    }

    package static let operations = 60
    private static let lossTrials = 4
    static let path = "/store"

    package let seed: UInt64
    /// What was done, in order.
    package private(set) var trace: [String] = []
    var random: SeededRandom
    let clock = SimulatedClock()
    private(set) var disk = SimulatedDisk()
    private(set) var store: LogStore?
    private var starts: UInt64 = 0

    /// Every record that was ever committed, by `LogPartition.name`.
    var committed: [String: [LogRecord]] = [:]
    /// Those of the operation under way. They are committed together or not at all.
    var pending: [(partition: String, key: RecordBytes, value: RecordBytes)] = []
    /// What the backup may hold; nil stands for none.
    var backups: [StoreContents?] = [nil]
    var deletedTopics: Set<String> = []
    var serial = 0

    /// The disk at some moments since a topic was last deleted.
    private var earlier: [DiskState] = []
    private var follower: StoreFollower?
    /// What `records()` has returned of the topic `events` since the last check.
    private var snapshots: [[LogRecord]] = []
    private var isReading = false
    private var isWriting = false
    private var isBackingUp = false
    /// How often the operation under way may still be interrupted.
    private var interruptionsLeft = 0
    /// What went wrong in an interruption, which cannot throw.
    private var failure: (any Error)?

    package init(seed: UInt64) {
        self.seed = seed
        random = SeededRandom(seed: seed)
    }

    /// Every other seed backs up to another file system.
    var backupPath: String { seed % 2 == 0 ? "/backup" : SimulatedDisk.mountPoint + "/backup" }

    /// - Throws: the first difference.
    package func run() throws(Violation) {
        // They refer to the round.
        defer { (store, follower, disk) = (nil, nil, SimulatedDisk()) }
        do {
            mount(DiskState())
            try open()
            for name in Self.topics { try create(name) }
            follower = try StoreFollower(Self.path) { [self] in disk }
            for number in 0..<Self.operations {
                interruptionsLeft = 3
                try step()
                interruptionsLeft = 0
                if let failure { throw failure }
                try checkWhatWasRead()
                if !deletedTopics.isEmpty { earlier = [] }
                if number % 10 == 9 || !deletedTopics.isEmpty { try compareAll() }
                if number % 10 == 4 { earlier.append(disk.state.after(.processDeath)) }
            }
            try loseFiles()
        } catch {
            throw error as? Violation ?? Violation("\(trace.last ?? "opening") fails: \(error)")
        }
    }

    func note(_ operation: String) { trace.append(operation) }

    func opened() throws(Violation) -> LogStore {
        guard let store else { throw Violation("the store is not open") }
        return store
    }

    // MARK: Operations

    private func step() throws {
        switch random.below(20) {
        case 0..<8: try writing { try write() }
        case 8..<10: try writing { try keepHouse() }
        case 10..<13: try read()
        case 13..<15: try backUp()
        case 15..<18: try kill()
        case 18: try writing { try transactOnFullDisk() }
        default: try writing { try changeSomethingRare() }
        }
    }

    private func writing(_ body: () throws -> Void) rethrows {
        isWriting = true
        defer { isWriting = false }
        try body()
    }

    private func read() throws {
        isReading = true
        defer { isReading = false }
        guard random.chance(2) else {
            note("the follower polls")
            try follower?.poll()
            return
        }
        note("the follower reads a snapshot")
        do {
            var reader = try follower?.store.topic("events").snapshotReader()
            var records: [LogRecord] = []
            while let record = try reader?.next() { records.append(record) }
            snapshots.append(records)
        } catch LogStoreError.offsetOutOfRange(let wanted, let start, _) where wanted < start {
            note("retention was faster")
        } catch LogStoreError.unknownTopic where deletedTopics.contains("events") {
            note("the topic is gone")
        }
    }

    private func backUp() throws {
        note("backup")
        backups.append(try uninterrupted { try StoreContents(opened()) })
        isBackingUp = true
        defer { isBackingUp = false }
        try opened().backup(to: backupPath)
        backups.removeFirst()
        try checkBackup(on: disk.state.after(.nothing))
    }

    private func checkBackup(on state: DiskState) throws {
        let found = try StoreContents.restored(from: backupPath, on: state)
        try require(
            backups.contains(found), "the backup has \(String(describing: found)), not \(backups)")
        backups = [found]
    }

    /// Kills the writer during an operation or just after it, and starts it again.
    private func kill() throws {
        let kind = random.below(4)
        let changes = 1 + random.below(kind < 2 ? 12 : 60)
        note("the writer dies before its change number \(changes)")
        if kind == 3 { interruptionsLeft = 0 }
        disk.faults.powerLoss = disk.state.changeCount + changes
        do {
            switch kind {
            case 2: try writing { try keepHouse() }
            case 3: try backUp()
            default: try writing { try write() }
            }
        } catch is LogStoreError where disk.isOff {}
        mount(disk.state.after(.processDeath))
        if kind == 3 { try checkBackup(on: disk.state) }
        try uninterrupted { try read() }
        interruptionsLeft = 2
        try writing {
            try open()
            try absorb(isCertain: false)
        }
    }

    private func loseFiles() throws {
        let contents = try StoreContents(opened())
        try opened().close()
        let closed = disk.state.after(.nothing)
        for _ in 0..<Self.lossTrials {
            var trial = StoreLossTrial(on: closed, clock, expected: contents, committed: committed)
            try trial.tamper(earlier, &random)
            note("in a copy of the closed store, \(trial.changes.joined(separator: ", and "))")
            try trial.check()
        }
    }

    func restart() throws {
        note("restart")
        try opened().close()
        try open()
    }

    private func open() throws {
        starts += 1
        let files = WatchedFiles { [self, disk] path, _ in
            if isBackingUp, path.hasPrefix(backupPath) { writeDuringBackup() }
            return disk
        }
        let world = World(
            clock: clock, random: SeededRandomSource(seed: seed &* 1000 &+ starts), files: files,
            background: InlineBackgroundWork(), log: SilentLog())
        let store = try LogStore.open(Self.path, on: world)
        try require(
            !store.recovery.findings.contains(where: \.isDamage),
            "opening finds \(store.recovery.findings)")
        self.store = store
    }

    private func mount(_ state: DiskState) {
        store = nil
        disk = SimulatedDisk(state, clock: clock, willCall: { [weak self] in self?.interleave() })
    }

    // MARK: Interruptions

    /// Called before each disk call.
    private func interleave() {
        if isReading, !isWriting {
            interrupt(oneIn: 12) {
                try writing {
                    try write()
                    if random.chance(2) { try keepHouse() }
                }
            }
        } else if isWriting, !isReading {
            interrupt(oneIn: 12) { try read() }
        }
    }

    private func writeDuringBackup() {
        interrupt(oneIn: 40) {
            try write()
            backups.append(try StoreContents(opened()))
        }
    }

    private func interrupt(oneIn chance: Int, _ body: () throws -> Void) {
        guard interruptionsLeft > 0, !disk.isOff, random.chance(chance) else { return }
        interruptionsLeft -= 1
        note("(meanwhile")
        do {
            // It stands for another thread or process, which holds none of this one's locks.
            try HeldLocks.asAnotherThread { try uninterrupted(body) }
        } catch {
            failure = failure ?? error
        }
        note(")")
    }

    private func uninterrupted<Success>(_ body: () throws -> Success) rethrows -> Success {
        let left = interruptionsLeft
        interruptionsLeft = 0
        defer { interruptionsLeft = left }
        return try body()
    }

    // MARK: Checks

    /// The follower has only committed records, has skipped none, and has whole transactions.
    private func checkWhatWasRead() throws {
        defer { snapshots = [] }
        // What was read of a deleted topic cannot be told from what was read of the new one.
        guard deletedTopics.isEmpty else { return }
        for (name, partition) in (follower?.partitions ?? [:]).sorted(by: { $0.key < $1.key }) {
            guard let first = partition.records.first, let last = partition.records.last else {
                continue
            }
            let range = first.offset...last.offset
            let all = committed[name, default: []].filter { range.contains($0.offset) }
            try require(
                name.hasPrefix("table")
                    ? Set(partition.records).isSubset(of: all) : partition.records == all,
                "the follower has read \(partition.records.map(\.offset)) of \(name), where "
                    + "\(all.map(\.offset)) were committed")
        }
        for snapshot in snapshots {
            // The records of a transaction have the same value.
            let (records, values) = (Set(snapshot), Set(snapshot.map(\.value)))
            var expected: Set<LogRecord> = []
            for partition in try opened().topic("events").partitions {
                let start = try partition.startOffset
                expected.formUnion(
                    committed[partition.name, default: []].filter {
                        records.contains($0) || ($0.offset >= start && values.contains($0.value))
                    })
            }
            try require(
                records == expected,
                "a snapshot differs in \(records.symmetricDifference(expected).map(\.offset))")
        }
    }

    private func compareAll() throws {
        let contents = try StoreContents(opened())
        try follower?.compare(with: contents, deleted: deletedTopics)
        deletedTopics = []
        for partition in try opened().topics().flatMap(\.partitions) {
            let stored = contents.partitions[partition.name]
            let followed = try follower?.store.topic(partition.topic.name).partition(
                partition.index)
            try require(
                try followed?.position(ofCursor: Self.cursor) == stored?.cursors[Self.cursor]
                    && followed?.offsets() == stored?.offsets,
                "the follower sees other offsets in \(partition.name) than the store: \(contents)")
        }
    }
}
