internal import ApusPrimitives

/// A directory for the copies of a process without a `stateDirectory`. Each new one removes those that
/// killed processes have left beside it. Blocks.
///
/// The owner locks the directory for as long as it lives, and only then adds a marker with the
/// directory's own name. So a directory that has its marker and can be locked is ours, and abandoned.
///
/// It also holds a BSD lock on the directory itself, which makes `systemd-tmpfiles` leave all of it alone.
/// Other cleaners may delete any part. The owner then removes the rest, and takes a new directory.
final class TemporaryState: Sendable {
    private static let prefix = "apus-state-"
    private static let lockName = ".lock"

    let root: String
    private let marker: String
    private let files: any FileSystem
    private let lock: (any FileLock)?
    /// nil in a simulation.
    private let directoryLock: DirectoryLock?

    /// Where the store belongs.
    var path: String { root + "/store" }

    init(in parent: String, _ runtime: EventRuntime) throws(FileError) {
        let name = Self.prefix + UUID128.random(runtime.world.random).description
        (root, files) = ("\(parent)/\(name)", runtime.world.files)
        marker = "\(root)/\(name)"
        try files.createDirectory(root)
        directoryLock = runtime.executor == nil ? DirectoryLock(root, files) : nil
        do {
            lock = try files.lock("\(root)/\(Self.lockName)")
            _ = try files.open(marker, .create)
        } catch {
            files.removeEntry(root)
            throw error
        }
        for other in (try? files.list(parent)) ?? [] where other != name {
            guard other.hasPrefix(Self.prefix) else { continue }
            // Root could remove the directories of other users.
            let isOfAnotherUser =
                runtime.executor == nil
                && PosixProcess.ownerOtherThanRoot(of: "\(parent)/\(other)") != nil
            if !isOfAnotherUser { try? removeIfAbandoned(other, in: parent) }
        }
    }

    /// The directory for temporary files.
    static func parent(in runtime: EventRuntime) -> String {
        let named = runtime.executor == nil ? PosixProcess.variable("TMPDIR") : nil
        return named.flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
    }

    /// Removes the store before the marker, so that a later process can finish what a kill interrupts.
    func remove() {
        // Once a cleaner has deleted the directory, anybody may put something else at its path.
        guard (try? files.attributes(marker)) != nil || directoryLock?.isAtItsPath == true else {
            return
        }
        files.removeEntry(path)
        files.removeEntry(root)
    }

    private func removeIfAbandoned(_ name: String, in parent: String) throws(FileError) {
        let other = "\(parent)/\(name)"
        guard try files.attributes("\(other)/\(name)")?.kind == .file,
            try files.attributes("\(other)/\(Self.lockName)")?.kind == .file,
            let lock = try files.lock("\(other)/\(Self.lockName)")
        else { return }
        defer { withExtendedLifetime(lock) {} }
        // A shared /tmp refuses to move what belongs to another user. And in our own directory nobody
        // can replace it with a link while it is removed.
        try files.rename(other, to: root + "/abandoned")
        files.removeEntry(root + "/abandoned")
    }
}

/// A BSD lock on a directory, if its file system has those. It lasts as long as this value.
private struct DirectoryLock {
    private let files: any FileSystem
    private let directory: any File
    private let lock: (any FileLock)?

    /// nil if the directory cannot be opened, or is locked already.
    init?(_ path: String, _ files: any FileSystem) {
        guard let directory = try? files.open(path, .read) else { return nil }
        self.files = files
        self.directory = directory
        do {
            guard let lock = try files.lock(opened: directory) else { return nil }
            self.lock = lock
        } catch {
            // Linux grants the BSD lock, and refuses the lock on the content that comes with it. The
            // first one stays until the directory is closed.
            lock = nil
        }
    }

    /// Whether its path still leads to a directory that is locked.
    var isAtItsPath: Bool {
        do { return try files.lock(opened: files.open(directory.path, .read)) == nil } catch {
            return false
        }
    }
}

extension FileSystem {
    /// Removes a file, or a directory with all that is in it, as far as that goes. What a link points
    /// to stays.
    func removeEntry(_ path: String) {
        if (try? remove(path)) != nil { return }
        for name in (try? list(path)) ?? [] { removeEntry("\(path)/\(name)") }
        try? removeDirectory(path)
    }
}
