internal import ApusLogEngine
internal import ApusPrimitives

/// The directory that a restore fills.
///
/// The ledger says `restoring` from before the first file until all are on disk, or all are removed again.
/// Meanwhile nothing opens the directory, and another restore starts afresh in it.
struct RestoreDirectory: Sendable {
    private static let temporaryLedger = ArchiveLedger.fileName + ".tmp"
    private static let harmless = [LogDirectory.lockName, temporaryLedger, "lost+found"]

    private let path: String
    private let files: any FileSystem
    /// The names that were there before the restore; nil if the directory was missing.
    private let found: [String]?

    /// Checks the directory without its lock, which would leave a file in somebody else's directory.
    ///
    /// - Throws: unless it is missing, is empty or holds an unfinished restore.
    init(_ path: String, _ files: any FileSystem) throws(LogError) {
        self.path = path
        self.files = files
        found = try Self.names(in: path, files)
        _ = try hasLeftovers()
    }

    /// - Precondition: the caller holds the directory's lock.
    func begin(_ ledger: ArchiveLedger) throws(LogError) {
        let isUsed = try hasLeftovers()
        do throws(FileError) {
            if isUsed { try removeLeftovers() }
            try ledger.write(in: path, files)
        } catch {
            throw .io(error)
        }
    }

    /// Removes what a failed restore has written, unless the directory has another owner by now.
    func undo() throws {
        guard let lock = try files.lock(path + "/" + LogDirectory.lockName) else { return }
        defer { withExtendedLifetime(lock) {} }
        if try hasLeftovers() { try removeLeftovers() }
        // After a crash, a part of the store must not be there without the ledger.
        try files.synchronizeDirectory(path)
        let own = [Self.temporaryLedger, ArchiveLedger.fileName, LogDirectory.lockName]
        for name in own where found?.contains(name) != true {
            if try files.attributes(path + "/" + name) != nil {
                try files.remove(path + "/" + name)
            }
        }
        if found == nil { try files.removeDirectory(path) }
    }

    /// Whether an unfinished restore has written anything.
    ///
    /// - Throws: for any other directory that is not empty.
    private func hasLeftovers() throws(LogError) -> Bool {
        if (try Self.names(in: path, files) ?? []).allSatisfy(Self.harmless.contains) {
            return false
        }
        guard try ArchiveLedger.read(in: path, files)?.phase == .restoring else {
            throw .unusableDirectory(
                path, reason: "a restore needs a directory that is missing or empty")
        }
        return true
    }

    /// A user's files that have been added since the restore began stay.
    private func removeLeftovers() throws(FileError) {
        try StoreFiles(in: path, files).remove(sparing: Self.harmless + [ArchiveLedger.fileName])
    }

    private static func names(in path: String, _ files: any FileSystem) throws(LogError)
        -> [String]?
    {
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return nil }
            return try files.list(path)
        } catch {
            throw .io(error)
        }
    }
}
