internal import ApusPrimitives
internal import Glibc

/// A simulated disk as a whole. Its sync is that of every file and every directory, whatever the disk's defects.
final class SimulatedVolume: Volume {
    private let path: String
    private let disk: SimulatedDisk

    init(path: String, disk: SimulatedDisk) {
        self.path = path
        self.disk = disk
    }

    func synchronize() throws(FileError) {
        try disk.change("sync file system", path) { (core) throws(SimulatedDisk.Refusal) in
            try core.begin("sync file system", path)
            core.spendSync()
            let files = core.state.files.filter { !$0.value.unsynced.isEmpty }.keys.sorted()
            if core.failsBySeed(core.faults.failingSyncs) {
                var random = SeededRandom(seed: core.random.next())
                for id in files { core.state.failSynchronizing(file: id) { _ in random.chance(2) } }
                throw SimulatedDisk.Refusal(code: EIO)
            }
            for id in files { core.state.synchronize(file: id) }
            for id in core.state.directories.keys.sorted() { core.state.synchronize(directory: id) }
        }
    }
}
