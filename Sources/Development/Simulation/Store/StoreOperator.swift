internal import ApusPrimitives
internal import LogCore

/// Has an accident with a store that archives, and then does what the store's errors advise. If one offers
/// several ways out, it takes any of them.
///
/// Afterwards the store runs past all delays of deletion, and everything is read from it and from a restore.
/// Only the records of a lost piece that no disk had may be missing, and only if an error or a result has
/// named them. A restore may bring back only what retention has removed since the last upload.
final class StoreOperator {
    private enum Accident: Equatable {
        case lostDisk, olderDisk, emptiedBucket, deletedTopic, drill
        /// The kind is a part of the key.
        case lostObject(kind: String, isDiskLost: Bool)
    }

    /// The raw value is how a message names it.
    private enum Remedy: String, CaseIterable {
        case restore = "LogStore.restore"
        case acceptsLoss, takeOverArchive, deleteRecords, verifyArchive, skipLostRecords
    }

    private static let accidents: [Accident] =
        [.lostDisk, .olderDisk, .emptiedBucket, .deletedTopic, .drill]
        + ["identity", "catalogs", ".manifest", ".page", ".piece"].flatMap { kind in
            [false, true].map { Accident.lostObject(kind: kind, isDiskLost: $0) }
        }

    private let round: StoreArchiveRound
    private var random: SeededRandom
    /// The offsets that may be missing, by partition.
    private var excused: [String: Range<Int64>] = [:]
    private var named: [(partition: String, offsets: Range<Int64>)] = []
    /// The store has taken over an archive that had more.
    private var hasReplaced = false
    private var isBeforeAccident = true
    private var isRestored = false
    /// What the partition with a retention had at the last upload before the accident.
    private var uploaded: [String: [LogRecord]] = [:]

    private var objects: FlakyObjects { round.objects }
    private var settings: ArchiveSettings { round.settings(isEvicting: true) }

    init(_ round: StoreArchiveRound) {
        self.round = round
        random = SeededRandom(seed: round.seed ^ 0x6f70)
    }

    func run() throws {
        // Three seeds in a row differ in how much they keep on the disk.
        let accident = Self.accidents[Int(round.seed / 3 % UInt64(Self.accidents.count))]
        try work()
        let olderDisk = round.disk.state
        try work()
        if accident == .deletedTopic || random.chance(2) { try passDelays() }
        let before = try StoreContents(round.opened())
        round.trace.append("the accident: \(accident)")
        isBeforeAccident = false
        switch accident {
        case .lostDisk: try start(on: DiskState())
        case .olderDisk: try start(on: olderDisk)
        case .emptiedBucket: try emptyBucket(before)
        case .deletedTopic:
            try round.opened().deleteTopic("events")
            try round.opened().archiveNow()
            try restore(at: { $0.topics.contains("events") })
        case .drill: try drill()
        case .lostObject(let kind, let isDiskLost): try loseObject(kind, isDiskLost: isDiskLost)
        }
        try archive()
        if hasReplaced, accident == .lostDisk || accident == .olderDisk {
            try work()
            try passDelays()
            round.trace.append("the operator wants the replaced records back")
            try restore(at: \.isReplaced)
        }
        try requireKept(before, isUnchanged: true)
        try work()
        try passDelays()
        try obey { try apply(.verifyArchive, "") }
        try round.opened().discardReplacedArchives()
        try passDelays()
        try requireKept(before, isUnchanged: false)
        try requireRestorable()
    }

    // MARK: Ordinary days

    private func work() throws {
        for _ in 0..<2 {
            let store = try round.opened()
            let partitions =
                try store.topics().flatMap(\.partitions) + [
                    store.openTopic("notes").partition(0)
                ]
            for _ in 0..<2 {
                let value = RecordBytes("\(random.next()) " + String(repeating: "x", count: 200))
                let record = NewRecord(value, key: LogPartition.keys[random.below(4)])
                try store.transaction { transaction in
                    for partition in partitions { try transaction.append([record], to: partition) }
                }
            }
            try store.cursor(named: "d").commit(partitions[0].endOffset, in: partitions[0])
            try runHousekeepingAndArchive()
        }
    }

    /// Retention removes evicted records after an upload, so the archive has them until the next one.
    private func runHousekeepingAndArchive() throws {
        try round.opened().runHousekeeping()
        if isBeforeAccident {
            let partition = try round.opened().topic("trimmed").partition(0)
            uploaded[partition.name] = try partition.allRecords()
        }
        try archive()
    }

    /// Uploads, and attends to the status.
    private func archive() throws {
        try obey {
            try round.opened().archiveNow()
            guard let problem = try round.opened().archiveStatus?.problem else { return }
            throw LogStoreError.io(path: "", reason: problem)
        }
    }

    private func passDelays() throws {
        for _ in 0..<4 {
            round.clock.advance(milliseconds: StoreArchiveRound.delay)
            try runHousekeepingAndArchive()
        }
    }

    // MARK: Accidents

    private func start(on state: DiskState) throws {
        round.store = nil
        round.disk = SimulatedDisk(state, clock: round.clock)
        try round.open()
    }

    /// Then the store is started with less room on its disk.
    private func emptyBucket(_ before: StoreContents) throws {
        for (name, found) in before.partitions.sorted(by: { $0.key < $1.key }) {
            excused[name] = try 0..<firstOnDisk(of: name)
            // Nothing else could name them.
            named.append((name, found.offsets))
        }
        for key in objects.keys { try objects.lose(key) }
        round.localBytes = 0
        try start(on: round.disk.state)
    }

    /// A copy that is written to and closed must leave the archive to the store.
    private func drill() throws {
        let disk = SimulatedDisk(DiskState(), clock: round.clock)
        var options = RestoreOptions()
        options.isDrill = true
        try LogStore.restore(
            from: settings, to: "/drill", options: options, world: round.world(disk))
        let (keys, copy) = (objects.keys, try round.open("/drill", on: disk, settings))
        let (found, expected) = (try round.moment(of: copy), try round.moment(of: round.opened()))
        try require(found["events-0"] == expected["events-0"], "a drill gives \(found)")
        try copy.topic("events").append("only in the drill")
        try copy.close()
        try require(objects.keys == keys, "a drill has changed the archive")
    }

    private func firstOnDisk(of partition: String) throws -> Int64 {
        try round.opened().runHousekeeping()
        let names = try round.disk.list("/store/" + partition).filter { $0.hasSuffix(".log") }
        return names.compactMap { Int64($0.dropLast(4)) }.min() ?? 0
    }

    /// Removes one of the objects that a restore reads, or flips a bit in it.
    private func loseObject(_ kind: String, isDiskLost: Bool) throws {
        objects.readKeys = []
        _ = try round.restoredCopy()
        let candidates = objects.keys.filter { objects.readKeys.contains($0) && $0.contains(kind) }
        if candidates.isEmpty { return }
        let key = candidates[random.below(candidates.count)]
        if let (name, offsets) = try objects.records(in: key) {
            let end = try isDiskLost ? .max : firstOnDisk(of: name)
            if offsets.lowerBound < end {
                excused[name] = offsets.lowerBound..<min(offsets.upperBound, end)
            }
        }
        let isRemoved = random.chance(2)
        round.trace.append("\(key) is \(isRemoved ? "lost" : "damaged")")
        if isRemoved { try objects.lose(key) } else { try objects.damage(key) }
        if isDiskLost { return try follow(Remedy.restore.rawValue, depth: 0) }
        round.localBytes = 0
        try start(on: round.disk.state)
    }

    // MARK: Advice

    /// Repeats a call until it succeeds, and follows the advice of each error.
    private func obey(_ call: () throws -> Void) throws {
        for _ in 0..<12 {
            do { return try call() } catch let error as LogStoreError {
                try follow(error.description, depth: 0)
            }
        }
        throw Violation("the advice leads nowhere")
    }

    private func follow(_ message: String, depth: Int) throws {
        // It has no objects to put back.
        let advice = message.split(separator: "put the objects back and call verifyArchive")
        let offered = Remedy.allCases.filter { advice.last?.contains($0.rawValue) == true }
        try require(!offered.isEmpty && depth < 12, "there is no way out of: \(message)")
        let remedy = offered[random.below(offered.count)]
        round.trace.append("\(message) -> \(remedy)")
        do { try apply(remedy, message) } catch let error as LogStoreError {
            try follow(error.description, depth: depth + 1)
        }
    }

    private func apply(_ remedy: Remedy, _ message: String) throws {
        switch remedy {
        case .restore: try restore()
        case .acceptsLoss: try restore(acceptsLoss: true)
        case .takeOverArchive:
            try round.opened().takeOverArchive()
            hasReplaced = true
        case .deleteRecords:
            let words = message.split { " :()".contains($0) }
            for partition in try round.opened().topics().flatMap(\.partitions)
            where partition.name == words[0] {
                try partition.deleteRecords(before: words.last.flatMap { Int64($0) } ?? 0)
            }
        case .verifyArchive: if try !round.opened().verifyArchive().isEmpty { try archive() }
        case .skipLostRecords: note(try round.opened().skipLostRecords())
        }
    }

    private func note(_ losses: [LostRecords]) {
        named += losses.map { ("\($0.topic)-\($0.partition)", $0.offsets) }
    }

    /// Replaces the store with one from the archive.
    private func restore(at isWanted: ((RestorePoint) -> Bool)? = nil, acceptsLoss: Bool = false)
        throws
    {
        let disk = SimulatedDisk(DiskState(), clock: round.clock)
        var options = RestoreOptions()
        options.acceptsLoss = acceptsLoss
        if let isWanted {
            options.point = try LogStore.restorePoints(in: settings, world: round.world(disk))
                .last(where: isWanted)
            try require(options.point != nil, "the store cannot be restored as it was")
        }
        let summary = try LogStore.restore(
            from: settings, to: "/store", options: options, world: round.world(disk))
        note(summary.losses)
        round.hasLostCommits = summary.losses.contains { $0.topic.hasPrefix("__") }
        (hasReplaced, isRestored) = (false, true)
        try start(on: disk.state)
    }

    // MARK: Reading everything

    /// - Parameter isUnchanged: nothing has been written since, so ends and cursors are the same too.
    private func requireKept(_ before: StoreContents, isUnchanged: Bool) throws {
        var contents: StoreContents?
        try obey { contents = try StoreContents(round.opened()) }
        for (name, old) in before.partitions.sorted(by: { $0.key < $1.key }) {
            guard let new = contents?.partitions[name] else { throw Violation("\(name) is gone") }
            try require(new.settings == old.settings, "\(name) has other settings")
            let end = old.offsets.upperBound
            try require(new.offsets.upperBound >= end, "\(name) uses its offsets again")
            if isUnchanged { try requireCursors(of: name, old, new) }
            var wanted = old.records
            if old.settings.cleanup != .delete {
                wanted = LogPartition.keys.compactMap { key in
                    (old.records + new.records.filter { $0.offset >= end }).last { $0.key == key }
                }.filter { $0.value != nil }
            } else {
                let allowed = isRestored ? uploaded[name] ?? old.records : old.records
                let added = new.records.filter { $0.offset < end && !allowed.contains($0) }
                try require(added.isEmpty, "\(name) has gained \(added.map(\.offset))")
            }
            let start = old.settings.retentionBytes == nil ? 0 : new.offsets.lowerBound
            for record in wanted where record.offset >= start && !new.records.contains(record) {
                let offset = record.offset
                try require(excused[name]?.contains(offset) == true, "\(name) has lost \(offset)")
                try require(
                    named.contains { $0.partition == name && $0.offsets.contains(offset) },
                    "nothing has said that \(name) has lost \(offset)")
            }
        }
    }

    private func requireCursors(
        of name: String, _ old: StoreContents.Partition, _ new: StoreContents.Partition
    ) throws {
        let mayRepeat = !named.isEmpty
        let isBehind = new.cursors.allSatisfy {
            $0.value <= max(old.cursors[$0.key] ?? 0, new.offsets.lowerBound)
        }
        try require(
            mayRepeat ? isBehind : new.cursors == old.cursors,
            "the cursors of \(name) are at \(new.cursors), not \(old.cursors)")
    }

    private func requireRestorable() throws {
        let (live, copy) = (try round.opened(), try round.restoredCopyWithoutGarbage())
        let (found, expected) = (try round.moment(of: copy), try round.moment(of: live))
        try require(found == expected, "a restore gives \(found), not \(expected)")
    }
}
