package import ApusPrimitives

/// Says which objects make up a partition's archive, and which offsets they hold. It has the same size
/// however long the history is. A cluster keeps it in the metadata log, and a store in a file.
///
/// Invariant: `version`, `start` and `end` never fall.
package struct ArchiveHead: Sendable, Hashable {
    /// Random, and new each time that tiering is turned on.
    package var archive: UUID128
    /// Grows with each append. It is the first part of the manifest's name.
    package var version: Int64
    /// The random part of the manifest's name; zero before the first append.
    package var manifest: UUID128
    /// The first offset that can be read. It may lie inside a batch, or beyond `end`.
    package var start: Offset
    package var end: Offset
    /// The leader epoch of the record just below `end`.
    package var lastEpoch: LeaderEpoch
    /// The bytes of batches in the pieces that reach beyond `start`.
    package var size: Int64
    /// The time from which retention counts the age of the oldest piece. `.none` in an archive that is
    /// not empty means that this and `size` have to be measured again.
    package var oldest: Timestamp
    /// No piece is younger than this, so retention can drop them all while the bucket is away. It is `.none` if that
    /// is not known. It only repeats what the manifest says, so heads that differ in nothing else are equal.
    package var newest = Timestamp.none

    /// With the defaults, the first head of a log that starts at `start`.
    package init(
        archive: UUID128, version: Int64 = 0, manifest: UUID128 = .zero, start: Offset,
        end: Offset? = nil, lastEpoch: LeaderEpoch = .none, size: Int64 = 0,
        oldest: Timestamp = .none
    ) {
        self.archive = archive
        self.version = version
        self.manifest = manifest
        self.start = start
        self.end = end ?? start
        self.lastEpoch = lastEpoch
        self.size = size
        self.oldest = oldest
    }

    package static func == (left: ArchiveHead, right: ArchiveHead) -> Bool {
        (left.archive, left.version, left.manifest) == (
            right.archive, right.version, right.manifest
        )
            && (left.start, left.end, left.lastEpoch) == (right.start, right.end, right.lastEpoch)
            && (left.size, left.oldest) == (right.size, right.oldest)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(manifest)
        hasher.combine(start)
    }

    package var isEmpty: Bool { start >= end }

    /// The first offset that is neither archived nor deleted.
    package var nextOffset: Offset { max(start, end) }

    /// The head after a leader's proposal; nil if that does not follow this head. A repeated proposal
    /// changes nothing.
    ///
    /// - Parameter mayJump: the proposal adopts a listed manifest, whose version may be any later one.
    package func appending(_ proposal: ArchiveHead, mayJump: Bool = false) -> ArchiveHead? {
        guard proposal.archive == archive, proposal.manifest != .zero else { return nil }
        if proposal.version == version, proposal.manifest == manifest { return self }
        guard proposal.version > version, mayJump || proposal.version - 1 == version,
            proposal.end > end, proposal.size >= 0
        else { return nil }
        return proposal.trimming(ArchiveTrim(start: start))
    }

    /// The head after a trim. It keeps the version, so it spoils no upload.
    package func trimming(_ trim: ArchiveTrim) -> ArchiveHead {
        var head = self
        if trim.start > start { (head.start, head.oldest) = (trim.start, .none) }
        if trim.start == head.start, trim.version == version, trim.size >= 0 {
            (head.size, head.oldest) = (trim.size, trim.oldest)
        }
        if head.isEmpty { (head.size, head.oldest) = (0, .none) }
        return head
    }
}

/// Raises the start of an archive.
package struct ArchiveTrim: Sendable, Hashable {
    package var start: Offset
    /// The version in which `size` and `oldest` were measured; -1 if they were not.
    package var version: Int64
    package var size: Int64
    package var oldest: Timestamp

    package init(start: Offset, version: Int64 = -1, size: Int64 = 0, oldest: Timestamp = .none) {
        self.start = start
        self.version = version
        self.size = size
        self.oldest = oldest
    }
}
