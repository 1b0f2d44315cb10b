internal import ApusLogEngine
internal import ApusPrimitives

extension LogStore {
    /// A new, empty store that touches no file, for tests. It runs the same code as one on disk, and
    /// its records are gone when it is released.
    ///
    ///     let store = try LogStore.inMemory()
    ///     let service = try OrderService(store)
    ///
    /// - Parameter capacity: the bytes that its files may take. Beyond that it throws `storageFull`,
    ///   so a small capacity tests a program against a full disk.
    /// - Throws: `storageFull` if `capacity` is too small for an empty store.
    public static func inMemory(capacity: Int = 1 << 30, options: Options = Options()) throws
        -> LogStore
    {
        let machine = World.posix(log: MessageLog(handler: options.onMessage))
        let world = World(
            clock: machine.clock, random: machine.random,
            files: MemoryFileSystem(capacity: max(capacity, 0), clock: machine.clock),
            background: machine.background, log: machine.log)
        return try open(
            "/(in memory)", options: options, world: world, reserveBytes: StoreReserve.defaultBytes)
    }
}
