package import ApusPrimitives

/// `apus-archive` of a partition: says that the log continues an archive, so that its leader epochs and its
/// open transactions reach below its first segment. It is a checkpoint with one line.
package struct ArchiveFile: Equatable, Sendable {
    package static let fileName = "apus-archive"
    /// Of the files that an install writes beside the log.
    static let installSuffix = ".install"

    package let archive: UUID128
    /// The archive's start when the file was written. The head may have a later one.
    package let start: Offset
    /// Where the last install restarted the log. No segment below it is missed.
    let installedAt: Offset

    /// Where an install restarts the log, if `name` is that of the file which decides it.
    static func installEnd(ofFile name: String) -> Offset? {
        guard name.hasSuffix(installSuffix),
            case .live(let end, .snapshot) = LogFileName(String(name.dropLast(installSuffix.count)))
        else { return nil }
        return end
    }

    func encoded() -> Bytes { CheckpointText.encode(["\(archive) \(start) \(installedAt)"]) }

    package static func decode(_ bytes: Bytes, file: String) throws(LogError) -> ArchiveFile {
        let lines = try CheckpointText.decode(bytes, fields: 3, file: file)
        let offsets = lines.joined().dropFirst().compactMap { Int64($0) }.map { Offset($0) }
        guard lines.count == 1, let archive = UUID128(lines[0][0]), offsets.count == 2,
            offsets.allSatisfy({ $0 >= .zero && $0 <= .largestBase })
        else { throw .corrupt(file: file, position: 2, reason: "not an archive and two offsets") }
        return ArchiveFile(archive: archive, start: offsets[0], installedAt: offsets[1])
    }
}
