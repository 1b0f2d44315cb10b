internal import ApusPrimitives

/// A directory for the copies of a process without a `stateDirectory`. Each new one removes those that
/// killed processes have left beside it. Blocks.
///
/// The owner locks the directory for as long as it lives, and only then adds a marker with the
/// directory's own name. So a directory that has its marker and can be locked is ours, and abandoned.
final class TemporaryState: Sendable {
    private static let prefix = "apus-state-"
    private static let lockName = ".lock"

    private let root: String
    private let files: any FileSystem
    private let lock: (any FileLock)?

    /// Where the store belongs.
    var path: String { root + "/store" }

    init(in parent: String, _ runtime: EventRuntime) throws(FileError) {
        let name = Self.prefix + UUID128.random(runtime.world.random).description
        (root, files) = ("\(parent)/\(name)", runtime.world.files)
        try files.createDirectory(root)
        do {
            lock = try files.lock("\(root)/\(Self.lockName)")
            _ = try files.open("\(root)/\(name)", .create)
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

extension FileSystem {
    /// Removes a file, or a directory with all that is in it, as far as that goes. What a link points
    /// to stays.
    func removeEntry(_ path: String) {
        if (try? remove(path)) != nil { return }
        for name in (try? list(path)) ?? [] { removeEntry("\(path)/\(name)") }
        try? removeDirectory(path)
    }
}
