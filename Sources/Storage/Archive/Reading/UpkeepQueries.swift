package import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat

/// What a replica needs to restart at an archive's end.
package struct ArchiveInstallation: Sendable {
    /// Back to the archive's start.
    package let epochs: [LeaderEpochs.Entry]
    /// In the format of `ProducerSnapshot`. It is empty for an empty archive.
    package let producers: Bytes
}

struct InstallationQuery: ArchiveQuery {
    func run(_ parts: inout ArchiveParts) throws(Interruption) -> ArchiveInstallation {
        if parts.head.isEmpty { return ArchiveInstallation(epochs: [], producers: .empty) }
        let manifest = try parts.manifest()
        return ArchiveInstallation(
            epochs: manifest.epochs.starting(at: parts.head.start),
            producers: try parts.producers(after: manifest.lastPiece))
    }
}

extension [LeaderEpochs.Entry] {
    /// Without the epochs that end at or before `start`.
    func starting(at start: Offset) -> [LeaderEpochs.Entry] {
        var kept = Array(self[(lastIndex { $0.start <= start } ?? 0)...])
        if let first = kept.first, first.start < start { kept[0].start = start }
        return kept
    }
}

/// Finds the pieces that retention no longer keeps, oldest first, and measures what is left.
struct TrimQuery: ArchiveQuery {
    private let oldestKept: Timestamp?
    private let agesFromArrival: Bool
    private let sizeLimit: Int64?
    /// What is kept so far, newest first.
    private var kept: [ArchiveEntry] = []
    private var size: Int64 = 0
    private var start: Offset?

    init(oldestKept: Timestamp?, agesFromArrival: Bool, sizeLimit: Int64?) {
        self.oldestKept = oldestKept
        self.agesFromArrival = agesFromArrival
        self.sizeLimit = sizeLimit
    }

    /// Whether the head alone does not rule out a trim.
    func mayChange(_ head: ArchiveHead) -> Bool {
        !head.isEmpty
            && (head.oldest == .none || head.oldest < oldestKept ?? .none
                || head.size > sizeLimit ?? .max)
    }

    /// The trim that empties the archive, if the head alone shows that retention keeps none of it.
    func trimOfAll(_ head: ArchiveHead) -> ArchiveTrim? {
        let isExpired = !agesFromArrival && head.newest > .none && head.newest < oldestKept ?? .none
        guard isExpired || sizeLimit ?? .max <= 0 else { return nil }
        return ArchiveTrim(start: head.end, version: head.version)
    }

    mutating func run(_ parts: inout ArchiveParts) throws(Interruption) -> ArchiveTrim? {
        let head = parts.head
        if start == nil {
            kept = try parts.liveEntries().reversed()
            (size, start) = (kept.size, head.start)
        }
        while let entry = kept.last {
            let time = agesFromArrival ? entry.ageTime : entry.timestampAge
            if time < oldestKept ?? .none || size - entry.size >= sizeLimit ?? .max {
                kept.removeLast()
                (size, start) = (max(size - entry.size, 0), entry.end)
            } else if entry.isPiece {
                break
            } else {
                let entries = try parts.entries(of: entry)
                kept.removeLast()
                kept += entries.reversed()
                parts.release()
            }
        }
        let trim = ArchiveTrim(
            start: start ?? head.start, version: head.version, size: size,
            oldest: kept.last?.timestampAge ?? .none)
        return head.trimming(trim) == head ? nil : trim
    }
}

/// Lists the manifest, and the pages and pieces that reach beyond the head's start.
struct NeededQuery: ArchiveQuery {
    private var needed: Set<ObjectName> = []
    private var unvisited: [ArchiveEntry] = []

    mutating func run(_ parts: inout ArchiveParts) throws(Interruption) -> Set<ObjectName> {
        if parts.head.isEmpty { return [] }
        if needed.isEmpty {
            unvisited = try parts.manifest().entries
            needed.insert(parts.archive.manifestName)
        }
        while let entry = unvisited.last {
            let isNeeded = entry.end > parts.head.start
            let below = isNeeded && !entry.isPiece ? try parts.entries(of: entry) : []
            unvisited.removeLast()
            unvisited += below
            if isNeeded { needed.insert(entry.name) }
            parts.release()
        }
        return needed
    }
}
