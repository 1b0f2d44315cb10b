internal import ApusLogEngine
internal import ApusPrimitives

/// The root of an archive at one version.
///
/// Layout: start (8), the leader epochs (4 + 12 each), the entries (4 + 85 each).
///
/// Invariants: the entries ascend, and the last one is a piece. Old entries move to pages, and those to
/// pages of pages, so the size grows only with the logarithm of the history.
struct Manifest: Sendable {
    /// The head's start when this was written. Records below it may be missing.
    let start: Offset
    let epochs: [LeaderEpochs.Entry]
    let entries: [ArchiveEntry]

    static let sizeLimit = 16 << 20

    var lastPiece: ArchiveEntry { entries[entries.count - 1] }
    var end: Offset { lastPiece.end }
    var lastEpoch: LeaderEpoch { epochs.epoch(of: end.advanced(by: -1)) }

    func sealed(key: String) -> Bytes {
        var writer = ByteWriter()
        writer.write(start.rawValue)
        writer.write(elementCount: epochs.count, compact: false)
        for entry in epochs {
            writer.write(entry.epoch.rawValue)
            writer.write(entry.start.rawValue)
        }
        entries.write(into: &writer)
        return ArchiveSeal.seal(writer.finish(), as: .manifest, key: key)
    }
}

extension Manifest {
    init(sealed bytes: Bytes, key: String) throws(ArchiveError) {
        self = try ArchiveSeal.decode(bytes, as: .manifest, key: key) {
            (reader) throws(DecodeError) in
            let start = Offset(try reader.readInt64())
            let epochs = try reader.readList { (reader) throws(DecodeError) in
                let epoch = LeaderEpoch(try reader.readInt32())
                return LeaderEpochs.Entry(epoch, from: Offset(try reader.readInt64()))
            }
            let manifest = Manifest(
                start: start, epochs: epochs, entries: try [ArchiveEntry](from: &reader))
            let offsets = Offset.zero..<manifest.end
            try reader.check(
                epochs.allSatisfy { $0.epoch > .none && offsets.contains($0.start) }
                    && zip(epochs, epochs.dropFirst()).allSatisfy {
                        $0.epoch < $1.epoch && $0.start < $1.start
                    }, "the leader epochs do not ascend")
            try reader.check(offsets.contains(start), "it starts outside its pieces")
            try reader.check(manifest.lastPiece.isPiece, "it does not end with a piece")
            return manifest
        }
    }
}
