internal import Synchronization

/// Files that exist in memory only, for as long as this object does. Syncs and locks always succeed.
///
/// Paths are absolute, without `.`, `..` or repeated slashes. As on a disk, a removed file stays
/// readable and keeps its space until its last handle is released.
///
/// Bound: all files together hold at most `capacity` bytes. A write beyond that fails as on a full disk.
package final class MemoryFileSystem: FileSystem {
    private enum Entry {
        case file(MemoryFile.Node)
        case directory
    }

    /// The entries of each directory, by its path. The root's path is empty.
    private typealias Tree = [ExactString: [ExactString: Entry]]

    private final class Lock: FileLock {}

    private let tree = Mutex<Tree>(["": [:]])
    private let space: MemoryFile.Space
    private let clock: any Clock

    package init(capacity: Int, clock: any Clock) {
        space = MemoryFile.Space(capacity: capacity)
        self.clock = clock
    }

    package func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        let node = try withEntry("open", path) { entry -> MemoryFile.Node? in
            if entry == nil, mode == .create || mode == .replace {
                entry = .file(MemoryFile.Node(space, clock))
            }
            return if case .file(let node) = entry { node } else { nil }
        }
        let file = MemoryFile(path: path, node)
        if mode == .replace { try file.truncate(to: 0) }
        return file
    }

    package func createDirectory(_ path: String) throws(FileError) {
        try tree.withLock { (tree) throws(FileError) in
            var parent = ""
            for name in path.split(separator: "/").map(String.init) {
                switch tree[parent]?[name] {
                case .file:
                    throw FileError(
                        operation: "create directory", path: path, code: FileError.exists)
                case .directory: break
                case nil:
                    tree[parent]?[name] = .directory
                    tree["\(parent)/\(name)"] = [:]
                }
                parent += "/" + name
            }
        }
    }

    package func list(_ path: String) throws(FileError) -> [String] {
        let names = tree.withLock { $0[(path == "/" ? "" : path).exact]?.keys.map(\.text) }
        guard let names else { throw Self.missing("list", path) }
        return names.sorted()
    }

    package func attributes(_ path: String) -> FileAttributes? {
        let (parent, name) = Self.split(path)
        return switch path == "/" ? .directory : tree.withLock({ $0[parent]?[name] }) {
        case .file(let node): node.attributes
        case .directory: FileAttributes(kind: .directory, size: 0, modified: clock.wall())
        case nil: nil
        }
    }

    package func rename(_ path: String, to target: String) throws(FileError) {
        let (from, to, operation) = (Self.split(path), Self.split(target), "rename to \(target)")
        try tree.withLock { (tree) throws(FileError) in
            guard let entry = tree[from.parent]?[from.name], tree[to.parent] != nil else {
                throw Self.missing(operation, path)
            }
            if tree[target] != nil || target.hasPrefix(path + "/") {
                throw FileError(operation: operation, path: path, code: FileError.exists)
            }
            tree[from.parent]?[from.name] = nil
            tree[to.parent]?[to.name] = entry
            Self.move(path, to: target, in: &tree)
        }
    }

    /// Gives a directory and those in it their new paths. Does nothing for a file.
    private static func move(_ path: String, to target: String, in tree: inout Tree) {
        guard let entries = tree.removeValue(forKey: path.exact) else { return }
        tree[target] = entries
        for case (let name, .directory) in entries {
            move("\(path)/\(name.text)", to: "\(target)/\(name.text)", in: &tree)
        }
    }

    package func remove(_ path: String) throws(FileError) {
        _ = try withEntry("remove", path) { entry -> MemoryFile.Node? in
            guard case .file(let node) = entry else { return nil }
            entry = nil
            return node
        }
    }

    package func setModified(_ path: String, to time: Timestamp) throws(FileError) {
        try withEntry("set the time of", path) { entry -> MemoryFile.Node? in
            if case .file(let node) = entry { node } else { nil }
        }.setModified(time)
    }

    package func removeDirectory(_ path: String) throws(FileError) {
        let ((parent, name), operation) = (Self.split(path), "remove directory")
        try tree.withLock { (tree) throws(FileError) in
            guard let entries = tree[path] else { throw Self.missing(operation, path) }
            guard entries.isEmpty else {
                throw FileError(operation: operation, path: path, code: FileError.notEmpty)
            }
            tree[path] = nil
            tree[parent]?[name] = nil
        }
    }

    package func synchronizeDirectory(_: String) {}

    package func lock(_: String) -> (any FileLock)? { Lock() }

    package func capacity(_: String) -> (total: Int, free: Int) { (space.capacity, space.free) }

    /// Runs `body` with the entry at `path`. If it returns nil, the file counts as missing.
    private func withEntry(
        _ operation: String, _ path: String, _ body: (inout Entry?) -> MemoryFile.Node?
    ) throws(FileError) -> MemoryFile.Node {
        let (parent, name) = Self.split(path)
        let node = tree.withLock { tree in
            tree[parent] == nil ? nil : body(&tree[parent.exact, default: [:]][name.exact])
        }
        guard let node else { throw Self.missing(operation, path) }
        return node
    }

    private static func split(_ path: String) -> (parent: String, name: String) {
        guard let slash = path.lastIndex(of: "/") else { return ("", path) }
        return (String(path[..<slash]), String(path[slash...].dropFirst()))
    }

    private static func missing(_ operation: String, _ path: String) -> FileError {
        FileError(operation: operation, path: path, code: FileError.missing)
    }
}
