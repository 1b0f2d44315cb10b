internal import ApusLogEngine
internal import ApusPrimitives
internal import LogCore

/// Removes, truncates and puts back files of a closed store. Each partition must then have every record, or throw an
/// error with the next step. After `acceptLoss` it must lack only what that has named, and use no offset again.
struct StoreLossTrial {
    /// What was done to the files.
    private(set) var changes: [String] = []

    private let disk: SimulatedDisk
    private let world: World
    private let expected: StoreContents
    /// Every record that was ever committed. Older files may bring deleted ones back.
    private let committed: [String: [LogRecord]]

    private static let root = StoreRound.path

    init(
        on closed: DiskState, _ clock: SimulatedClock, expected: StoreContents,
        committed: [String: [LogRecord]]
    ) {
        disk = SimulatedDisk(closed)
        world = SimulatedWorld(disk: disk, clock: clock).world
        self.expected = expected
        self.committed = committed
    }

    // MARK: Changes

    /// Changes one file of the store's own directory, or up to three things in those of its partitions. The former say
    /// what the latter had, so a loss of both cannot be noticed.
    ///
    /// - Parameter earlier: the disk at earlier moments of the same topics.
    mutating func tamper(_ earlier: [DiskState], _ random: inout SeededRandom) throws {
        let isOwn = random.chance(5)
        for _ in 0...(isOwn ? 0 : random.below(3)) {
            let kind = random.below(earlier.isEmpty ? 2 : 3)
            let source = kind == 2 ? earlier[random.below(earlier.count)] : disk.state
            let isSegment = !isOwn && !random.chance(3)
            let paths = Self.files(in: source).filter {
                ($0.split(separator: "/").count == 2) == isOwn && $0.hasSuffix(".log") == isSegment
            }
            if paths.isEmpty { continue }
            let path = paths[random.below(paths.count)]
            let folder = String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)])
            let isWhole = !isOwn && kind != 1 && random.chance(4)
            if isWhole { try removeFolder(folder) }
            switch kind {
            case 0 where !isWhole:
                changes.append("\(path) is removed")
                try disk.remove(path)
            case 1:
                let size = random.below(max(source.size(path) ?? 0, 1))
                changes.append("\(path) is truncated to \(size) bytes")
                try disk.open(path, .readWrite).truncate(to: size)
            case 2:
                let all = Self.files(in: source).filter { $0.hasPrefix(folder + "/") }
                changes.append("an older \(isWhole ? folder : path) is put back")
                try disk.createDirectoryDurably(folder)
                for path in isWhole ? all : [path] {
                    try disk.open(path, .replace).write(Bytes(source.content(path) ?? []), at: 0)
                }
            default: break
            }
        }
    }

    private static func files(in state: DiskState) -> [String] {
        state.paths.filter { $0.hasPrefix(root + "/") }
    }

    private mutating func removeFolder(_ folder: String) throws {
        guard try disk.attributes(folder) != nil else { return }
        changes.append("\(folder) is removed")
        for name in try disk.list(folder) { try disk.remove(folder + "/" + name) }
        try disk.removeDirectory(folder)
    }

    // MARK: Checks

    func check() throws {
        do {
            try checkReadOnly(without: nil)
            // The second opening must know as much as the first.
            for _ in 0..<2 { try checkOwner() }
        } catch LogStoreError.damaged(let file, _, _) where file == Self.root + "/apus-topics" {
            return
        }
        let losses = try LogStore.acceptLoss(Self.root, world: world)
        try checkReadOnly(without: losses)
        let store = try LogStore.open(Self.root, on: world)
        let found = try StoreContents(store)
        for partition in store.topics().flatMap(\.partitions) {
            try compare(partition.name, without: losses) { try partition.allRecords() }
            let end = expected.partitions[partition.name]?.offsets.upperBound ?? 0
            let positions = found.partitions[partition.name]?.cursors.values.map(\.self) ?? []
            try require(
                try partition.endOffset >= (positions + [end]).max() ?? end,
                "\(partition.name) would use offsets again: \(found)")
            try partition.append("new", key: "0")
        }
        let killed = SimulatedWorld(disk: SimulatedDisk(disk.state.after(.processDeath)))
        let findings = try LogStore.open(Self.root, on: killed.world).recovery.findings
        try require(findings.isEmpty, "after the loss was accepted, opening finds \(findings)")
    }

    private func checkOwner() throws {
        let store = try LogStore.open(Self.root, on: world)
        for (name, before) in expected.partitions.sorted(by: { $0.key < $1.key }) {
            let (topic, index) = Self.parts(of: name)
            let partition = try store.topic(topic).partition(index)
            try compare(name, without: nil) { try partition.allRecords() }
            try unlessLost {
                let position = try store.cursor(named: StoreRound.cursor).position(of: partition)
                try require(
                    position == before.cursors[StoreRound.cursor], "the cursor in \(name) has moved"
                )
            }
        }
        try store.close()
    }

    private func checkReadOnly(without losses: [LostRecords]?) throws {
        let store = try ReadOnlyStore.open(Self.root, files: disk)
        for name in expected.partitions.keys.sorted() {
            let (topic, index) = Self.parts(of: name)
            try compare(name, without: losses) {
                var reader = try store.topic(topic).partition(index).reader()
                var records: [LogRecord] = []
                while let record = try reader.next() { records.append(record) }
                return records
            }
        }
    }

    /// - Parameter losses: nil before they are accepted, when reading may throw instead.
    private func compare(
        _ name: String, without losses: [LostRecords]?, read: () throws -> [LogRecord]
    ) throws {
        func compare() throws {
            let found = Set(try read())
            let lost = (losses ?? []).filter { "\($0.topic)-\($0.partition)" == name }
            let missing = (expected.partitions[name]?.records ?? []).filter { record in
                !found.contains(record) && !lost.contains { $0.offsets.contains(record.offset) }
            }
            try require(missing.isEmpty, "\(name) lacks \(missing.map(\.offset)), beside \(lost)")
            let strange = found.subtracting(committed[name] ?? []).map(\.offset).sorted()
            try require(strange.isEmpty, "\(name) has \(strange), which were not committed")
        }
        if losses == nil { try unlessLost(compare) } else { try compare() }
    }

    private func unlessLost(_ body: () throws -> Void) throws {
        do { try body() } catch LogStoreError.damaged(_, _, let reason)
            where reason.hasSuffix("accept-loss\"") && !changes.isEmpty
        {}
    }

    private static func parts(of name: String) -> (topic: String, index: Int) {
        let parts = name.split(separator: "-")
        return (String(parts[0]), Int(parts[1]) ?? 0)
    }
}
