import ApusLogEngine
import ApusPrimitives
import ApusTestDoubles
import Testing

@Suite("The syncs that a log directory is waiting for") struct SyncWatchTests {
    /// Looks at the directory during each sync, as another thread would while that one hangs.
    private final class Observer: FileFaults {
        let during = Guarded<(@Sendable (String) throws(FileError) -> Void)?>(nil)

        func before(_ call: FileCall, _ path: String) throws(FileError) {
            switch call {
            case .synchronize, .synchronizeDirectory: try during.withLock { $0 }?(path)
            default: break
            }
        }
    }

    @Test("each sync is shown while it runs, with a number of its own, unless an older one runs")
    func running() throws {
        let scene = try Scene()
        let observer = Observer()
        let world = World(
            clock: scene.clock, random: PosixRandom(), files: FaultyFileSystem(observer),
            background: BackgroundThreads(), log: scene.lines)
        let directory = try LogDirectory.open(scene.path, world: world)
        let log = try directory.createLog(
            scene.partition, topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
        let root = scene.path
        let seen = Guarded<[UInt64: String]>([:])
        observer.during.withLock {
            $0 = { (path) throws(FileError) in
                if path == root { return }
                try directory.context.files.synchronizeDirectory(root)
                let oldest = directory.oldestSync
                #expect(oldest?.path == path)
                #expect(seen.withLock { $0.updateValue(path, forKey: oldest?.number ?? 0) } == nil)
            }
        }
        for value in ["a", "b"] {
            try log.append(value)
            try log.flush()
            #expect(directory.oldestSync == nil)
        }
        observer.during.withLock { $0 = nil }
        #expect(seen.withLock { $0.values.count { $0.hasSuffix(".log") } } == 2)
        try directory.close()
    }
}
