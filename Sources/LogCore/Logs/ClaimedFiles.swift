internal import ApusPrimitives

/// The machine's files as a store uses them. It checks the `DirectoryClaim` before it opens or changes
/// anything under the store's path, so that the store leaves a directory alone that has replaced its own.
struct ClaimedFiles: FileSystem {
    let claim: DirectoryClaim
    private let prefix: String
    private let base = PosixFileSystem()

    fileprivate init(in directory: String) {
        claim = DirectoryClaim(of: directory)
        prefix = directory + "/"
    }

    private func checkClaim(for path: String) throws(FileError) {
        if path.utf8.starts(with: prefix.utf8) { try claim.check() }
    }

    func lock(_ path: String) throws(FileError) -> (any FileLock)? {
        let lock = path == claim.lockPath ? try claim.lock() : try base.lock(path)
        return lock.map { ListedLock($0, at: path) }
    }

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        try checkClaim(for: path)
        return try base.open(path, mode)
    }

    func createDirectory(_ path: String) throws(FileError) {
        try checkClaim(for: path)
        try base.createDirectory(path)
    }

    func rename(_ path: String, to target: String) throws(FileError) {
        try checkClaim(for: path)
        try base.rename(path, to: target)
    }

    func link(_ path: String, to target: String) throws(FileError) -> Bool {
        try checkClaim(for: path)
        return try base.link(path, to: target)
    }

    func remove(_ path: String) throws(FileError) {
        try checkClaim(for: path)
        try base.remove(path)
    }

    func removeDirectory(_ path: String) throws(FileError) {
        try checkClaim(for: path)
        try base.removeDirectory(path)
    }

    func setModified(_ path: String, to time: Timestamp) throws(FileError) {
        try checkClaim(for: path)
        try base.setModified(path, to: time)
    }

    // MARK: Calls that change nothing

    func list(_ path: String) throws(FileError) -> [String] {
        try base.list(path)
    }

    func attributes(_ path: String) throws(FileError) -> FileAttributes? {
        try base.attributes(path)
    }

    func synchronizeDirectory(_ path: String) throws(FileError) {
        try base.synchronizeDirectory(path)
    }

    func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        try base.capacity(path)
    }

    func volume(_ path: String) throws(FileError) -> (any Volume)? {
        try base.volume(path)
    }

    var descriptorLimit: Int { base.descriptorLimit }
    var machineLife: String? { base.machineLife }
}

extension World {
    /// This world for the store in `directory`. Other programs can replace only the machine's own files.
    func claiming(_ directory: String) -> World {
        guard files is PosixFileSystem else { return self }
        return World(
            clock: clock, random: random, files: ClaimedFiles(in: directory),
            background: background, log: log)
    }

    var directoryClaim: DirectoryClaim? { (files as? ClaimedFiles)?.claim }
}
