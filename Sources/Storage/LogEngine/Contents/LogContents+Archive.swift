internal import ApusPrimitives
internal import ApusRecordFormat

/// What a log knows of the archive that it continues.
struct ArchiveLink: Sendable {
    /// nil if the topic is not tiered any more, until the file has been removed.
    var id: UUID128?
    /// `Offset(.max)` while the archive has no head.
    var start: Offset
    /// What `apus-archive` holds.
    var stored: ArchiveFile?
}

extension ArchiveLink {
    init(_ file: ArchiveFile) { self.init(id: file.archive, start: file.start, stored: file) }
}

/// What the metadata says of a log's archive.
enum ArchiveNote: Sendable, Equatable {
    /// The log goes by its file.
    case unknown
    case untiered
    case headless(UUID128)
    case head(ArchiveHead)
}

/// How a log relates to the head of its archive.
package enum ArchiveStanding: Sendable, Equatable {
    /// It continues the archive, so it may evict what that has.
    case meets
    /// Its records continue the archive, but its leader epochs do not reach back to the start.
    case lacksEpochs
    /// It ends below the archive's end, or has other records there. It has to install before it leads.
    case differs
    /// It begins above the archive's end. The records between are in neither.
    case beginsAbove
}

extension LogContents {
    /// Goes by the metadata from now on. Nothing is written.
    mutating func apply(_ note: ArchiveNote) {
        switch note {
        case .unknown: return
        case .headless(let id) where id == archive?.id: return
        case .untiered, .headless:
            if archive == nil { return }
            archive = archive?.stored.map { ArchiveLink(id: nil, start: Offset(.max), stored: $0) }
        case .head(let head):
            // The leader may have told of a later Trim.
            let known = archive?.id == head.archive ? archiveStart : .zero
            archive = ArchiveLink(
                id: head.archive, start: max(head.start, known), stored: archive?.stored)
            startOffset = max(startOffset, min(head.start, endOffset))
        }
        epochs.truncate(toStart: earliestOffset)
    }

    func standing(toward head: ArchiveHead) -> ArchiveStanding {
        if endOffset < head.nextOffset { return .differs }
        if startOffset > head.nextOffset { return .beginsAbove }
        if head.isEmpty || earliestOffset >= head.end { return .meets }
        let epoch = epochs.epoch(of: head.end.advanced(by: -1))
        if epoch == .none {
            // Without records, nothing is lost by an install, which also brings the producers.
            return startOffset == head.end && startOffset < endOffset ? .lacksEpochs : .differs
        }
        guard epoch == head.lastEpoch else { return .differs }
        // A log that has evicted nothing may have no epoch for a gap that compaction left at its start.
        let reachesBack = startOffset == earliestOffset || epochs.epoch(of: earliestOffset) != .none
        return reachesBack ? .meets : .lacksEpochs
    }

    /// Whether segments below the head's end may go: the log meets it, and the file says so.
    func mayEvict(under head: ArchiveHead) -> Bool {
        archive?.id == head.archive && archive?.stored?.archive == head.archive
            && standing(toward: head) == .meets
    }

    /// The time from which local retention counts a segment's age. It is no later than the last write to the file,
    /// so that a timestamp in the future does not keep archived records on the disk.
    mutating func evictionTime(ofSegment index: Int, now: Timestamp) throws(LogError) -> Timestamp {
        let latest = try latestTimestamp(ofSegment: index, now: now)
        return min(latest, try modified(ofSegment: index, now: now))
    }

    /// The file that `archive` calls for, if it is not the stored one. An older start does no harm.
    var dueArchiveFile: ArchiveFile? {
        guard let archive, let id = archive.id, archive.stored?.archive != id else { return nil }
        return ArchiveFile(archive: id, start: archive.start, installedAt: .zero)
    }

    /// The first offset at which the log's epochs are not the archive's; nil if there is none.
    func divergence(from archived: LeaderEpochs, below end: Offset) -> Offset? {
        let first = max(startOffset, archived.entries.first?.start ?? end)
        let borders = [first] + (epochs.entries + archived.entries).map(\.start)
        let differing = borders.filter {
            $0 >= first && $0 < min(end, endOffset)
                && epochs.epoch(of: $0) != archived.epoch(of: $0)
        }
        return differing.min()
    }

    /// Puts the archive's epochs before those of the records above its end.
    mutating func restoreEpochs(_ archived: LeaderEpochs, below end: Offset) {
        var merged = archived
        if end < endOffset { merged.find(epochs.epoch(of: end), from: end) }
        for entry in epochs.entries where entry.start >= end {
            merged.find(entry.epoch, from: entry.start)
        }
        merged.truncate(toStart: earliestOffset)
        epochs.replace(with: merged)
    }
}
