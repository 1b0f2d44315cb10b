internal import ApusPrimitives
internal import Glibc
internal import Synchronization

/// A simulated disk as a whole. Its sync is that of every file and every directory, whatever the disk's defects.
final class SimulatedVolume: Volume {
    private let path: String
    private let disk: SimulatedDisk
    /// The number of the last failed write-back that it has reported. As on Linux, it reports each once.
    private let informedAt = Atomic(0)

    init(path: String, disk: SimulatedDisk) {
        self.path = path
        self.disk = disk
    }

    func synchronize() throws(FileError) {
        try disk.change("sync file system", path) { (core) throws(SimulatedDisk.Refusal) in
            try core.begin("sync file system", path)
            core.spendSync()
            let files = core.state.files.filter { !$0.value.unsynced.isEmpty }.keys.sorted()
            let failure = core.failedWriteBacks.values.max() ?? 0
            if informedAt.max(failure, ordering: .relaxed).oldValue < failure {
                throw SimulatedDisk.Refusal(code: EIO)
            }
            try core.failSyncBySeed(of: files)
            for id in files { core.state.synchronize(file: id) }
            for id in core.state.directories.keys.sorted() { core.state.synchronize(directory: id) }
        }
    }
}
