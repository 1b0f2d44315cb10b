internal import ApusPrimitives
internal import ApusRecordFormat

/// Lists a log's files, after finishing or undoing what a crash has interrupted.
struct PartitionFiles {
    /// Base offsets of `.log` files, ascending.
    private(set) var logs: [Offset] = []
    /// Base offsets of segments that have both indexes.
    private(set) var indexed: Set<Offset> = []
    /// Base offsets of segments that have a transaction index.
    private(set) var transactional: Set<Offset> = []
    /// Offsets of snapshots, ascending.
    private(set) var snapshots: [Offset] = []
    private(set) var syncMarks: [Offset] = []
    /// Files were removed or renamed.
    private(set) var wasRepaired = false
    private(set) var hasArchiveFile = false
    /// Where an interrupted install restarts the log. The other files are then of no use.
    private(set) var installEnd: Offset?

    /// - `.deleted` and `.tmp` files are removed.
    /// - `.cleaned` files are removed, because that cleaning did not finish and the originals still
    ///   exist. The `.swap` files at or after the first of them belong to the same work, and are
    ///   removed first.
    /// - Other `.swap` files replace the segments that they were made from.
    /// - Indexes without a `.log` file are removed.
    ///
    /// After a crash at any of these steps, the next opening reaches the same result. `CleaningRound`
    /// explains where the files come from.
    ///
    /// - Parameter isSynced: the names are on disk. Otherwise they are synced before the first change, because
    ///   a power cut could still undo the renames of a killed process, which these steps rely on.
    init(in directory: String, isSynced: Bool, _ context: DirectoryContext) throws(LogError) {
        let names = try context.reading { () throws(FileError) in
            try context.files.list(directory)
        }
        var live = Set<String>()
        var swaps: [SwapFile] = []
        var cleaned: [String] = []
        var firstCleaned: Offset?
        var leftovers: [String] = []
        for name in names {
            switch LogFileName(name) {
            case .live: live.insert(name)
            case .deleted, .temporary: leftovers.append(name)
            case .cleaned(let base):
                cleaned.append(name)
                if let base { firstCleaned = min(firstCleaned ?? base, base) }
            case .swap(let base, let kind):
                swaps.append(SwapFile(base: base, kind: kind, name: name))
            case .other:
                if name == ArchiveFile.fileName { hasArchiveFile = true }
                if let mark = SyncMark.offset(name) { syncMarks.append(mark) }
                if let end = ArchiveFile.installEnd(ofFile: name) { installEnd = end }
            }
        }
        wasRepaired = !(leftovers.isEmpty && cleaned.isEmpty && swaps.isEmpty)
        if !isSynced, wasRepaired || installEnd != nil { try Self.synchronize(directory, context) }
        try Self.remove(leftovers, in: directory, context)
        let isUnfinished = { (swap: SwapFile) in firstCleaned.map { swap.base >= $0 } ?? false }
        // In two steps, because a `.swap` file without its `.cleaned` file would look finished.
        try Self.removeDurably(swaps.filter(isUnfinished).map(\.name), in: directory, context)
        try Self.removeDurably(cleaned, in: directory, context)
        swaps.removeAll(where: isUnfinished)
        try Self.complete(swaps, &live, directory, context)
        try sort(live, directory, isSynced: isSynced, context)
    }

    /// A file of a finished cleaning that does not have its final name yet.
    private struct SwapFile {
        let base: Offset
        let kind: LogFileName.Kind
        let name: String
    }

    private static func remove(
        _ names: [String], in directory: String, _ context: DirectoryContext
    ) throws(LogError) {
        try context.committing { () throws(FileError) in
            for name in names { try context.files.remove(directory + "/" + name) }
        }
    }

    private static func removeDurably(
        _ names: [String], in directory: String, _ context: DirectoryContext
    ) throws(LogError) {
        if names.isEmpty { return }
        try remove(names, in: directory, context)
        try synchronize(directory, context)
    }

    private static func synchronize(
        _ directory: String, _ context: DirectoryContext
    ) throws(LogError) {
        try context.committing { () throws(FileError) in
            try context.files.synchronizeDirectory(directory)
        }
    }

    /// Removes the segments that a finished cleaning replaces, and then renames its files. The `.log`
    /// file goes first, so that a renamed index is never taken for an original's.
    private static func complete(
        _ swaps: [SwapFile], _ live: inout Set<String>, _ directory: String,
        _ context: DirectoryContext
    ) throws(LogError) {
        if swaps.isEmpty { return }
        let logs = swaps.filter { $0.kind == .log }
        var replaced: [String] = []
        for swap in logs {
            let end = try endOffset(of: swap, in: directory, context)
            replaced += live.sorted().filter { name in
                guard case .live(let base, let kind) = LogFileName(name) else { return false }
                return kind != .snapshot && (base == swap.base || base > swap.base && base < end)
            }
        }
        try removeDurably(Set(replaced).sorted(), in: directory, context)
        live.subtract(replaced)
        for files in [logs, swaps.filter { $0.kind != .log }] where !files.isEmpty {
            for swap in files {
                let name = String(swap.name.dropLast(".swap".utf8.count))
                try context.committing { () throws(FileError) in
                    try context.files.rename(
                        directory + "/" + swap.name, to: directory + "/" + name)
                }
                live.insert(name)
            }
            try synchronize(directory, context)
        }
        context.world.log(.info, "\(directory): finished a cleaning that was interrupted")
    }

    /// The offset after the last batch of a cleaned segment.
    private static func endOffset(
        of swap: SwapFile, in directory: String, _ context: DirectoryContext
    ) throws(LogError) -> Offset {
        let path = directory + "/" + swap.name
        let file = try context.reading { () throws(FileError) in
            try context.files.open(path, .read)
        }
        let size = try context.reading { () throws(FileError) in try file.size() }
        var scanner = BatchScanner(file: file, from: 0, to: size)
        var end = swap.base
        while true {
            let step = try context.reading { () throws(FileError) in try scanner.peek() }
            switch step {
            case .end: return end
            case .damage(let reason):
                throw .corrupt(file: path, position: scanner.position, reason: reason)
            case .batch(let header):
                end = header.nextOffset
                scanner.pass(header)
            }
        }
    }

    private mutating func sort(
        _ live: Set<String>, _ directory: String, isSynced: Bool, _ context: DirectoryContext
    ) throws(LogError) {
        for name in live.sorted() {
            guard case .live(let base, let kind) = LogFileName(name) else { continue }
            switch kind {
            case .log:
                logs.append(base)
                if live.contains(LogFileName.name(base, .index)),
                    live.contains(LogFileName.name(base, .timeindex))
                {
                    indexed.insert(base)
                }
            case .snapshot: snapshots.append(base)
            case .index, .timeindex, .txnindex:
                if live.contains(LogFileName.name(base, .log)) {
                    if kind == .txnindex { transactional.insert(base) }
                    continue
                }
                context.world.log(.warn, "\(directory)/\(name) belongs to no segment: removed")
                if !isSynced, !wasRepaired { try Self.synchronize(directory, context) }
                wasRepaired = true
                try context.committing { () throws(FileError) in
                    try context.files.remove(directory + "/" + name)
                }
            }
        }
    }
}
