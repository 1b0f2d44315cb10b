internal import ApusLogEngine
internal import ApusObjectStorage
package import ApusPrimitives
internal import ApusRecordFormat

/// An object that a head needs and that is missing or damaged. `"\(loss)"` is one sentence.
package struct ArchiveLoss: Sendable, Equatable, CustomStringConvertible {
    /// nil if the object's name was lost with a manifest or a page.
    package let key: String?
    /// Those that cannot be read without it. There is at least one.
    package let offsets: Range<Offset>
    /// What is wrong with its bytes; nil if it is missing.
    package let damage: String?
    /// nil for the manifest.
    let entry: ArchiveEntry?

    /// false for a manifest or a page.
    package var isPiece: Bool { entry?.isPiece == true }

    /// Whether it is a piece whose entry is known.
    var isNamedPiece: Bool { isPiece && key != nil }

    package var description: String {
        let last = offsets.upperBound.advanced(by: -1)
        let place = "offsets \(offsets.lowerBound) to \(last)"
        guard let key else { return "no object has \(place)" }
        return "the object \(key) for \(place) is " + (damage.map { "damaged: \($0)" } ?? "missing")
    }
}

/// The result of an `ArchiveCheck`.
package struct ArchiveFindings: Sendable {
    package let archive: PartitionArchive
    /// The offsets whose objects were to be checked.
    package let checked: Range<Offset>
    /// In the order of their offsets.
    package internal(set) var losses: [ArchiveLoss] = []
    /// The objects that were checked, and the bytes of the batches that were downloaded.
    package internal(set) var objectCount = 0
    package internal(set) var downloadedBytes: Int64 = 0

    /// The pieces in which nothing wrong was found, in order.
    var pieces: [ArchiveEntry] = []
    /// nil if the manifest is lost.
    var epochs: [LeaderEpochs.Entry]?
    /// All pieces under the partition's prefix.
    var listed: [ObjectName: ObjectPage.Entry] = [:]

    /// The checked records below this offset are in the store.
    package var soundEnd: Offset {
        losses.first?.offsets.lowerBound ?? max(pieces.last?.end ?? .zero, checked.upperBound)
    }
}
