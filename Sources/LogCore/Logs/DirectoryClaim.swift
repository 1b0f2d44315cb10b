internal import ApusLogEngine
internal import ApusPrimitives
internal import Synchronization

/// Knows whether a store's path still leads to the directory that the store has locked.
///
/// Open files go on taking writes after their directory is removed or replaced, and files that are opened
/// later are those of the replacement. So the store keeps its lock file open, and compares it with the one at
/// the path. `rm -r directory/*` spares that file, whose name begins with a dot, so an open store also has an
/// empty file as a witness. A claim that is lost stays lost. Any thread may call it.
final class DirectoryClaim: Sendable {
    private struct HeldLock {
        let lock: any FileLock
        let file: any File
        /// Each opening changes this time, so a copy that another store has opened has a different one.
        var modified: Timestamp?
    }

    /// Ends the claim when the directory gives up its lock.
    private final class Lease: FileLock {
        private let claim: DirectoryClaim
        init(_ claim: DirectoryClaim) { self.claim = claim }
        deinit { claim.end() }
    }

    /// This is ENOENT on Linux and on macOS.
    static let missingFileCode: CInt = 2
    /// This is EPERM on both.
    private static let forbiddenCode: CInt = 1

    static let witnessName = "apus-open"

    let lockPath: String
    private let witnessPath: String
    private let hasWitness = Atomic(false)
    private let files = PosixFileSystem()
    /// It has the last rank, because a file may be opened under any other lock.
    private let held = Guarded<HeldLock?>(nil, rank: .pooledFile)
    private let isLost = Atomic(false)
    private let confirmedAt = Atomic(Int64.min)
    private let owner = PosixProcess.id

    init(of directory: String) {
        lockPath = directory + "/" + LogDirectory.lockName
        witnessPath = directory + "/" + Self.witnessName
    }

    /// Locks the directory. Returns nil if it has another owner.
    func lock() throws(FileError) -> (any FileLock)? {
        guard let lock = try files.lock(lockPath) else { return nil }
        let file = try files.open(lockPath, .readWrite)
        held.withLock { $0 = HeldLock(lock: lock, file: file) }
        let lease = Lease(self)
        try check()
        return lease
    }

    /// Creates the witness, once the directory is known to be a store's. A full disk does without it.
    func addWitness() {
        hasWitness.store((try? files.open(witnessPath, .create)) != nil, ordering: .relaxed)
    }

    private func end() {
        let isOwn = (try? check()) != nil
        if hasWitness.exchange(false, ordering: .relaxed), isOwn { try? files.remove(witnessPath) }
        held.withLock { $0 = nil }
    }

    /// Takes the directory offline if the claim is lost. Calls in the same millisecond share one check.
    func confirm(in context: DirectoryContext) throws(LogError) {
        let now = context.world.clock.wall()
        let isRecent = now.rawValue == confirmedAt.load(ordering: .relaxed)
        if isRecent, !isLost.load(ordering: .relaxed) { return }
        try context.committing { () throws(FileError) in try check() }
        confirmedAt.store(now.rawValue, ordering: .relaxed)
    }

    /// Throws if the claim is lost. A forked child never has it.
    func check() throws(FileError) {
        guard PosixProcess.id == owner else {
            throw FileError(
                operation: "use a store that the parent process has opened", path: lockPath,
                code: Self.forbiddenCode)
        }
        if !isLost.load(ordering: .relaxed), !isEmptied, isUnchanged || isSameFile() { return }
        isLost.store(true, ordering: .relaxed)
        throw FileError(
            operation: "find the store's lock, because its directory was removed or replaced",
            path: lockPath, code: Self.missingFileCode)
    }

    private var isEmptied: Bool {
        hasWitness.load(ordering: .relaxed) && (try? files.attributes(witnessPath) == nil) == true
    }

    /// A copy of the lock file may have its time, but not its lock.
    private var isUnchanged: Bool {
        guard let modified = held.withLock({ $0?.modified }) else { return false }
        return (try? files.attributes(lockPath))?.modified == modified
            && PosixFileSystem.isLocked(lockPath)
    }

    /// Resizes the open file, and checks that the one at the path follows. That needs no space on the disk.
    private func isSameFile() -> Bool {
        held.withLock { held in
            guard let file = held?.file else { return true }
            do throws(FileError) {
                // Another program may have written to a file of this name.
                let kept = try file.size()
                for size in [kept + 1, kept] {
                    try file.truncate(to: size)
                    guard let found = try files.attributes(lockPath), found.size == size else {
                        return false
                    }
                    held?.modified = found.modified
                }
            } catch {
                // A failed call proves nothing, and the store's own writes report a failing disk.
            }
            return true
        }
    }
}
