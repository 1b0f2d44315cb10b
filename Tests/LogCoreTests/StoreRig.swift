import ApusLogShapes
import ApusPrimitives
import ApusTestDoubles
import LogCore

/// A store on a `FillingDisk`, with a clock that the test moves and no housekeeping of its own.
struct StoreRig {
    static let path = "/store"
    static let backupPath = FillingDisk.elsewhere + "/backup"

    let clock: ManualClock
    let disk: FillingDisk
    /// Zero for a store without a reserve, or one that has used it up.
    var reserveBytes = 32 << 10

    init() {
        clock = ManualClock()
        disk = FillingDisk(clock: clock)
    }

    private init(_ disk: FillingDisk, like other: StoreRig) {
        self.disk = disk
        clock = other.clock
        reserveBytes = other.reserveBytes
    }

    var world: World {
        World(
            clock: clock, random: PosixRandom(), files: FaultyFileSystem(disk),
            background: BackgroundThreads(),
            log: MessageLog(handler: nil))
    }

    func open(_ path: String = path) throws -> LogStore {
        var options = LogStore.Options()
        options.housekeepingInterval = nil
        return try LogStore.open(path, options: options, world: world, reserveBytes: reserveBytes)
    }

    func openReadOnly() throws -> ReadOnlyStore {
        try ReadOnlyStore.open(Self.path, files: FaultyFileSystem(disk))
    }

    /// The files as a kill would leave them now, on a disk with room.
    func killed() throws -> StoreRig { StoreRig(try disk.copy(of: Self.path), like: self) }
}

extension Topic {
    /// Changes some settings.
    func update(changing change: (inout TopicSettings) -> Void) throws {
        var changed = settings
        change(&changed)
        try update(changed)
    }
}

extension AsyncSequence {
    /// The first elements, `limit` at most.
    func gather(_ limit: Int = .max) async throws -> [Element] {
        var elements: [Element] = []
        for try await element in prefix(limit) { elements.append(element) }
        return elements
    }
}
