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
        _ = try leftovers()
    }

    /// - Precondition: the caller holds the directory's lock.
    func begin(_ ledger: ArchiveLedger) throws(LogError) {
        let names = try leftovers()
        do throws(FileError) {
            try remove(names)
            try ledger.write(in: path, files)
        } catch {
            throw .io(error)
        }
    }

    /// Removes what a failed restore has written, unless the directory has another owner by now.
    func undo() throws {
        guard let lock = try files.lock(path + "/" + LogDirectory.lockName) else { return }
        defer { withExtendedLifetime(lock) {} }
        try remove(leftovers())
        // After a crash, a part of the store must not be there without the ledger.
        try files.synchronizeDirectory(path)
        let own = [Self.temporaryLedger, ArchiveLedger.fileName, LogDirectory.lockName]
        try remove(own.filter { found?.contains($0) != true })
        if found == nil { try files.removeDirectory(path) }
    }

    /// What an unfinished restore has written beside its ledger.
    ///
    /// - Throws: for a directory that holds anything else.
    private func leftovers() throws(LogError) -> [String] {
        let names = (try Self.names(in: path, files) ?? []).filter { !Self.harmless.contains($0) }
        if names.isEmpty { return [] }
        guard try ArchiveLedger.read(in: path, files)?.phase == .restoring else {
            throw .unusableDirectory(
                path, reason: "a restore needs a directory that is missing or empty")
        }
        return names.filter { $0 != ArchiveLedger.fileName }
    }

    private func remove(_ names: [String]) throws(FileError) {
        for item in names.map({ path + "/" + $0 }) {
            guard let kind = try files.attributes(item)?.kind else { continue }
            guard kind == .directory else {
                try files.remove(item)
                continue
            }
            for name in try files.list(item) { try files.remove(item + "/" + name) }
            try files.removeDirectory(item)
        }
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
