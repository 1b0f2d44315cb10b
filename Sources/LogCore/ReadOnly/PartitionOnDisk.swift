internal import ApusLogEngine
internal import ApusPrimitives

/// The files of a partition that another process may be writing. Only reads them, and keeps no state.
struct PartitionOnDisk: Sendable {
    /// A `.log` file, or the `.log.swap` of a compaction that has not given it its name yet.
    struct SegmentName: Sendable, Equatable {
        let base: Offset
        var isSwap = false
    }

    /// The store's directory.
    let root: String
    let id: TopicPartition
    let topicID: TopicID
    let files: any FileSystem

    var index: Int { Int(id.partition.rawValue) }
    var directory: String { "\(root)/\(id)" }

    func path(_ segment: SegmentName, _ kind: LogFileName.Kind) -> String {
        directory + "/" + LogFileName.name(segment.base, kind) + (segment.isSwap ? ".swap" : "")
    }

    /// Ascending. A segment that is renamed during the call may be left out.
    func segments() throws(FileError) -> [SegmentName] {
        try files.list(directory).compactMap { name in
            switch LogFileName(name) {
            case .live(let base, .log): SegmentName(base: base)
            // Compaction renames the `.log` last, so it is whole.
            case .swap(let base, .log): SegmentName(base: base, isSwap: true)
            default: nil
            }
        }
    }

    /// Returns nil if there is no such file.
    func open(_ segment: SegmentName, _ kind: LogFileName.Kind) throws(FileError) -> (any File)? {
        try files.openIfPresent(path(segment, kind))
    }

    /// Whether a segment begins at `base`, also while compaction renames it.
    func hasSegment(at base: Offset) throws(FileError) -> Bool {
        for isSwap in [false, true, false] {
            let name = SegmentName(base: base, isSwap: isSwap)
            if try files.attributes(path(name, .log)) != nil { return true }
        }
        return false
    }

    /// What a checkpoint says of the partition; zero if it says nothing.
    func checkpoint(_ kind: OffsetCheckpoint) throws(FileError) -> Offset {
        let path = root + "/" + kind.rawValue
        guard let bytes = try files.readIfPresent(path, limit: CheckpointText.sizeLimit) else {
            return .zero
        }
        return (try? OffsetCheckpoint.decode(bytes, file: path))?[id] ?? .zero
    }

    /// The first offset that can be read.
    ///
    /// - Throws: `FileError`; `damaged` if the oldest segments are lost.
    func startOffset() throws -> Offset {
        // Listed twice, in case the first segment is being renamed.
        let first = try (segments().prefix(1) + segments().prefix(1)).map(\.base).min() ?? .zero
        let start = try checkpoint(.logStart)
        if start < first, let line = InventoryLine(of: id, in: root, files), line.start < first,
            try segments().first?.base == first
        {
            throw lost(line.start..<first)
        }
        return max(first, start)
    }

    /// Throws `damaged` unless the gap after the segment at `base` was there when the log was last opened.
    func requireKnownGap(_ gap: Range<Offset>, after base: Offset) throws {
        // A follower's offsets may jump further than a segment reaches.
        guard gap.upperBound.distance(from: base) <= Int64(Int32.max),
            let line = InventoryLine(of: id, in: root, files),
            case let first = max(gap.lowerBound, line.start, line.gaplessFrom),
            first < gap.upperBound
        else { return }
        // Kafka's cleaner leaves gaps, and Kafka keeps the line of a log that starts within a segment.
        if try checkpoint(.cleaner) > .zero, try line.start > segments().first?.base ?? .zero {
            return
        }
        throw lost(first..<gap.upperBound)
    }

    func lost(_ offsets: Range<Offset>) -> LogStoreError {
        LogStoreError(.lost([offsets], in: directory), of: id)
    }

    /// The last entry of an index for which `isBelow` holds, and whether that is the index's last.
    /// The caller verifies it: the file may be torn, or belong to a newer version of the segment.
    func floor<Entry: IndexEntry>(
        _ segment: SegmentName, _ kind: LogFileName.Kind, where isBelow: (Entry) -> Bool
    ) throws(FileError) -> (entry: Entry, isLast: Bool)? {
        guard let file = try open(segment, kind) else { return nil }
        let count = try file.size() / Entry.size
        var range = 0..<count
        var found: Entry?
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            let bytes = try file.read(atMost: Entry.size, at: middle * Entry.size)
            // Kafka fills the end of its newest indexes with zeros.
            let isEntry = bytes.count == Entry.size && bytes.array.contains { $0 != 0 }
            if isEntry, isBelow(Entry(from: bytes, at: 0)) {
                found = Entry(from: bytes, at: 0)
                range = middle + 1..<range.upperBound
            } else {
                range = range.lowerBound..<middle
            }
        }
        return found.map { ($0, range.lowerBound == count) }
    }

    /// The id in `partition.metadata`; nil if that is missing or damaged.
    func storedTopicID() throws(FileError) -> TopicID? {
        let path = directory + "/" + PartitionMetadata.fileName
        return try files.readIfPresent(path, limit: 4096).flatMap {
            try? PartitionMetadata.decode($0, file: path)
        }
    }

    /// Runs `body`, then checks that what it has read was this topic's, and not that of a newer one with
    /// the same name.
    ///
    /// - Throws: `unknownTopic` if the topic has been deleted; otherwise what `body` throws, as a
    ///   `LogStoreError`.
    func reading<Success>(_ body: () throws -> Success) throws -> Success {
        let result = Result { try translatingErrors(body) }
        try translatingErrors {
            if try storedTopicID() == topicID { return }
            let isMissing = try files.attributes(directory) == nil
            guard try TopicOnDisk.list(in: root, files, named: id.topic).first?.id == topicID else {
                throw LogStoreError.unknownTopic(id.topic)
            }
            guard isMissing else { return }
            let start = try checkpoint(.logStart)
            throw lost(start..<max(start, try checkpoint(.recoveryPoint)))
        }
        return try result.get()
    }
}

extension FileSystem {
    fileprivate func openIfPresent(_ path: String) throws(FileError) -> (any File)? {
        do throws(FileError) {
            return try open(path, .read)
        } catch {
            if error.isMissing { return nil }
            throw error
        }
    }

    fileprivate func readIfPresent(_ path: String, limit: Int) throws(FileError) -> Bytes? {
        guard let file = try openIfPresent(path) else { return nil }
        return try file.read(atMost: min(file.size(), limit), at: 0)
    }
}
