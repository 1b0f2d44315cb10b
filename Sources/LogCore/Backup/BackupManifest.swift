internal import ApusLogEngine
internal import ApusPrimitives

/// The file `apus-backup`: which files a backup consists of, and how long they are.
///
///     apus-backup 1
///     complete 4f0Yg8mRTvGv8vS8g7x0Lw 0bXkzZ3yQ0K1d0y7c2Jb9g
///     linked 268435210 orders-0/00000000000000000000.log
///     copied 81920 orders-0/00000000000001500000.log
///     checksum 2882343476
///
/// The second line has the state, the store's id and the id of the run that wrote the file.
struct BackupManifest: Sendable {
    enum State: String, Sendable {
        /// The first backup has not finished.
        case begun
        /// The backup is exactly the listed files, whatever else is in the directory.
        case complete
        /// The directory has been opened as a store, which may have changed any file.
        case opened
    }

    struct Entry: Sendable, Equatable {
        var size: Int
        /// The file is shared with the store, so it must never be written or truncated.
        var isLinked = false
    }

    static let fileName = "apus-backup"
    /// Holds the id that tells a store, and the stores restored from its backups, from all others.
    static let storeIDFileName = "apus-store-id"
    private static let head = "apus-backup 1"
    private static let sizeLimit = 1 << 30

    var state: State
    /// Zero if unknown.
    var store: UUID128
    var run: UUID128
    /// By path, relative to the backup's directory. Paths are ASCII (`isValid`).
    var entries: [String: Entry] = [:]

    var paths: [String] { entries.keys.sorted() }

    /// The name that a file has until this manifest is on disk.
    func staged(_ path: String) -> String { "\(path).\(run).tmp" }

    var encoded: Bytes {
        var text = "\(Self.head)\n\(state.rawValue) \(store) \(run)\n"
        for (path, entry) in entries.sorted(by: { $0.key < $1.key }) {
            text += "\(entry.isLinked ? "linked" : "copied") \(entry.size) \(path)\n"
        }
        return Bytes(text + "checksum \(CRC32C.checksum(Bytes(text)))\n")
    }

    /// Returns nil if the directory has no manifest.
    ///
    /// - Throws: `corrupt`, `io`.
    static func read(
        in directory: String, _ files: any FileSystem
    ) throws(LogError) -> BackupManifest? {
        let path = directory + "/" + fileName
        let bytes: Bytes
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return nil }
            bytes = try files.readAll(path, limit: sizeLimit)
        } catch {
            throw .io(error)
        }
        // Encoding it again checks the first line, the order and the checksum.
        guard let manifest = decode(bytes.text ?? ""), manifest.encoded == bytes else {
            throw .corrupt(
                file: path, position: 0,
                reason: "this is not the file list of a backup; remove it to open the directory "
                    + "as it is")
        }
        return manifest
    }

    private static func decode(_ text: String) -> BackupManifest? {
        let lines = text.split(separator: "\n").dropFirst().dropLast().map {
            $0.split(separator: " ")
        }
        guard let words = lines.first, words.count == 3,
            let state = State(rawValue: String(words[0])), let store = UUID128(words[1]),
            let run = UUID128(words[2])
        else { return nil }
        var manifest = BackupManifest(state: state, store: store, run: run)
        for words in lines.dropFirst() {
            guard words.count == 3, let size = Int(words[1]), size >= 0, isValid(words[2]) else {
                return nil
            }
            manifest.entries[String(words[2])] = Entry(size: size, isLinked: words[0] == "linked")
        }
        return manifest
    }

    /// Whether the path names a file in the backup's directory, or in one of its partitions.
    static func isValid(_ path: some StringProtocol) -> Bool {
        let names = path.split(separator: "/", omittingEmptySubsequences: false).map { String($0) }
        guard let last = names.last, PartitionDirectoryName.isTopicName(last) else { return false }
        if names.count == 2, case .live = PartitionDirectoryName(names[0]) { return true }
        return names.count == 1
    }
}
