internal import ApusPrimitives

/// A lock on a file of the machine, listed so that a store can tell that this process holds it.
final class ListedLock: FileLock {
    /// By real path. A path has two locks if its directory was replaced. A lock may end under any other.
    private static let counts = Guarded<[ExactString: Int]>([:], rank: .pooledFile)

    private let lock: any FileLock
    private let key: ExactString

    init(_ lock: any FileLock, at path: String) {
        let key = Self.key(of: path)
        self.lock = lock
        self.key = key
        Self.counts.withLock { $0[key, default: 0] += 1 }
    }

    deinit {
        let key = key
        Self.counts.withLock { $0[key] = $0[key].flatMap { $0 > 1 ? $0 - 1 : nil } }
    }

    static func isHeld(at path: String) -> Bool {
        let key = key(of: path)
        return counts.withLock { $0[key] != nil }
    }

    private static func key(of path: String) -> ExactString { (RealPath.of(path) ?? path).exact }
}
