internal import ApusLogEngine
internal import ApusPrimitives

extension LogStore {
    /// Takes the directory of a stopped broker out of its cluster for good, so that a store can write to
    /// it. No broker starts on it afterwards. Does nothing to a directory that a store can write already.
    ///
    /// The directory keeps its records, including those that its peers never received.
    ///
    /// - Throws: `locked` while a broker or a store has the directory open; `storageFull`, `io`.
    public static func detach(_ path: String) throws {
        let path = try absolute(StorePath.of(path))
        let membership = ClusterMembership(path: path, files: PosixFileSystem())
        let lockPath = membership.path + "/" + LogDirectory.lockName
        try translatingErrors {
            guard let lock = try membership.files.lock(lockPath) else {
                throw LogStoreError.locked(path: lockPath)
            }
            defer { withExtendedLifetime(lock) {} }
            if try membership.isMember() { try membership.detach() }
        }
    }

    /// As the form that blocks.
    public static func detach(_ path: String) async throws {
        try await DiskQueue(width: 1).run { try detach(path) }
    }

    /// - Throws: `belongsToCluster`.
    func requireWritable() throws(LogStoreError) {
        if isClusterMember { throw .belongsToCluster(path: path) }
    }
}
