import ApusPrimitives
import ApusTestSupport
import Glibc
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite struct SharedSyncTests {
    /// File operations since it was made.
    private struct Counts {
        let faults: Faults
        private let before: (syncs: Int, volumeSyncs: Int)

        init(_ faults: Faults) {
            self.faults = faults
            before = (
                faults.syncs.load(ordering: .relaxed), faults.volumeSyncs.load(ordering: .relaxed)
            )
        }

        var syncs: Int { faults.syncs.load(ordering: .relaxed) - before.syncs }
        var volumeSyncs: Int { faults.volumeSyncs.load(ordering: .relaxed) - before.volumeSyncs }
    }

    private func scene(hasVolume: Bool = true) throws -> Scene {
        let scene = try Scene()
        scene.faults.plan.withLock { $0.hasVolume = hasVolume }
        return scene
    }

    /// A directory with a record in each of its logs.
    private func fill(_ scene: Scene, logs count: Int32) throws -> LogDirectory {
        let directory = try scene.open()
        let new = (0..<count).map { number in
            LogDirectory.NewLog(
                partition: TopicPartition(topic: "t", partition: PartitionIndex(number)),
                topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
        }
        for log in try directory.createLogs(new) { try log.append("first") }
        return directory
    }

    @Test("after a crash the logs' leader epochs share a sync")
    func sharedEpochs() throws {
        let scene = try scene()
        try fill(scene, logs: 40).abandon()
        let counts = Counts(scene.faults)
        let directory = try scene.open()
        // What the last owner left, the epochs, and the rest.
        #expect(counts.syncs == 0 && counts.volumeSyncs == 3)
        #expect(try scene.content("leader-epoch-checkpoint").text == "0\n1\n0 0\n")
        for log in directory.logs { #expect(try log.recoveryPoint == Offset(1)) }
    }

    @Test("after a crash only the logs with unflushed records are synced", arguments: [8, 300])
    func onlyUnflushed(count: Int32) throws {
        let scene = try scene()
        try fill(scene, logs: count).close()
        // The first recovery removes the snapshots of the clean stop, and syncs that.
        try scene.open().abandon()
        let crashed = try scene.open()
        try crashed.logs[5].append("unflushed")
        crashed.abandon()
        let counts = Counts(scene.faults)
        let directory = try scene.open()
        #expect([counts.syncs, counts.volumeSyncs] == [2, 1])
        #expect(try directory.logs[5].values() == ["first", "unflushed"])
        #expect(try directory.logs[5].recoveryPoint == Offset(2))
    }

    @Test("without a sync of the file system, every log is synced after a crash")
    func noVolume() throws {
        let scene = try scene(hasVolume: false)
        try fill(scene, logs: 8).close()
        try scene.open().abandon()
        let counts = Counts(scene.faults)
        _ = try scene.open()
        #expect(counts.syncs >= 8)
    }

    @Test("after a crash a lost index is rebuilt, also of a log that nobody has written since")
    func lostIndex() throws {
        let scene = try scene()
        let first = try fill(scene, logs: 2)
        for _ in 0..<20 { try first.logs[0].append(String(repeating: "x", count: 5000)) }
        let folder = first.logs[0].state.withLock { $0.directory }
        try first.close()
        let name = "00000000000000000000.index"
        let index = try scene.content(name).array
        #expect(!index.isEmpty)
        try scene.open().abandon()
        try PosixFileSystem().remove(folder + "/" + name)
        try scene.open().close()
        #expect(try scene.content(name).array == index)
    }

    @Test("two disks that hang leave threads for the flushes of a third")
    func hangingDisks() throws {
        let world = try scene().world
        let begun = Atomic(0)
        let ended = Atomic(0)
        let isReleased = Atomic(false)
        for _ in 0..<2 {
            _ = world.background.submit(to: .durability) {
                try? SharedSyncs(world: world, volume: nil).synchronize(files: 64, inSteps: 64) {
                    _ in
                    begun.add(1, ordering: .relaxed)
                    #expect(throws: Never.self) {
                        try eventually { isReleased.load(ordering: .relaxed) }
                    }
                }
                ended.add(1, ordering: .relaxed)
            }
        }
        let most = 2 + BackgroundLane.syncing.threadCount
        try eventually { begun.load(ordering: .relaxed) >= most }
        let hanging = begun.load(ordering: .relaxed)
        _ = world.background.submit(to: .durability) { isReleased.store(true, ordering: .relaxed) }
        try eventually { ended.load(ordering: .relaxed) == 2 }
        #expect(hanging == most)
    }

    @Test("epochs that a round has staged do not replace those of a later truncation")
    func overtakenEpochs() throws {
        let scene = try scene()
        let (_, log) = try scene.create()
        try log.append("a")
        try log.flush()
        try log.append("b", epoch: 1)
        #expect(try log.stageEpochs() != nil)
        try log.truncate(to: Offset(1))
        try log.installEpochs(isNameSynced: false)
        #expect(try scene.content("leader-epoch-checkpoint").text == "0\n1\n0 0\n")
        #expect(try !scene.names().contains { $0.hasSuffix(".tmp") })
    }

    @Test(
        "files that are synced one by one wait for the disk together, and all have ended on return")
    func overlapping() throws {
        let syncs = SharedSyncs(world: try scene().world, volume: nil)
        let begun = Atomic(0)
        let ended = Atomic(0)
        try syncs.synchronize(files: 64, inSteps: 64) { _ in
            begun.add(1, ordering: .relaxed)
            #expect(throws: Never.self) { try eventually { begun.load(ordering: .relaxed) >= 4 } }
            ended.add(1, ordering: .relaxed)
        }
        let count = ended.load(ordering: .relaxed)
        #expect(count == 64)
    }

    @Test("a sync that begins while another of its descriptor fails does not succeed")
    func sameDescriptor() throws {
        let scene = try scene()
        let (directory, _) = try scene.create()
        let file = try directory.context.files.open(scene.path + "/shared.log", .create)
        let gate = SyncGate()
        let failures = Atomic(0)
        scene.faults.plan.withLock { plan in
            plan.gate = gate
            // Only the call that has stood at the gate gets the error.
            plan.onDiskWait = { [faults = scene.faults] _ in
                faults.plan.withLock { $0.syncFails = !$0.syncFails }
            }
        }
        let sync: @Sendable () -> Void = {
            if (try? file.synchronize()) == nil { failures.add(1, ordering: .relaxed) }
        }
        let first = try PosixThread(name: "first") { sync() }
        gate.waitUntilReached()
        let second = try PosixThread(name: "second") { sync() }
        gate.open()
        first.join()
        second.join()
        let count = failures.load(ordering: .relaxed)
        #expect(count == 2)
    }

    @Test("a sync that fails on any thread fails the call", arguments: [0, 5, 63])
    func failure(step: Int) throws {
        let syncs = SharedSyncs(world: try scene().world, volume: nil)
        let error = FileError(operation: "sync", path: "file", code: 5)
        #expect(throws: error) {
            try syncs.synchronize(files: 64, inSteps: 64) { (number) throws(FileError) in
                if number == step { throw error }
            }
        }
    }

    @Test("with no descriptor to sync a log's directory, only the flush fails")
    func flushWithoutDescriptor() throws {
        let scene = try scene(hasVolume: false)
        let (directory, log) = try scene.create()
        // The flush renames the leader epoch checkpoint, so it has to sync the directory.
        try log.append("a")
        scene.faults.plan.withLock { $0.directorySyncError = EMFILE }
        // The second flush renames nothing, but the directory is still not synced.
        for _ in 0..<2 {
            let error = logError { try log.flush() }
            guard case .io(let cause)? = error, cause.isOutOfDescriptors else {
                Issue.record("\(String(describing: error))")
                return
            }
        }
        #expect(!directory.isOffline)
        #expect(try log.recoveryPoint == Offset(0))
        scene.faults.plan.withLock { $0.directorySyncError = nil }
        try log.flush()
        #expect(try log.recoveryPoint == Offset(1))
    }

    @Test(
        "a failed sync of a new log takes the log directory offline, unless descriptors ran out",
        arguments: [ENOSPC, EMFILE] as [CInt])
    func failedSyncOfNewLog(code: CInt) throws {
        let scene = try scene(hasVolume: false)
        let directory = try scene.open()
        scene.faults.plan.withLock { $0.directorySyncError = code }
        _ = logError {
            _ = try directory.createLog(
                scene.partition, topicID: TopicID(high: 1, low: 2),
                configuration: scene.configuration)
        }
        let expected: CInt? = code == EMFILE ? nil : code
        #expect(directory.failure?.code == expected)
        #expect(directory.log(scene.partition) == nil)
    }

    @Test(
        "the slower way to sync is tried again, in at most a tenth of the time",
        arguments: [(500, 4), (50, 4), (3, 10), (3, 150)] as [(Int64, Int64)])
    func choice(fileSystemMilliseconds: Int64, filesMilliseconds: Int64) {
        var costs = SyncCosts()
        var spent = (fileSystem: Int64(0), files: Int64(0))
        for _ in 0..<50_000 {
            if costs.prefersFileSystem(toFiles: 64) {
                costs.note(fileSystem: fileSystemMilliseconds * 1_000_000, insteadOfFiles: 64)
                spent.fileSystem += fileSystemMilliseconds
            } else {
                costs.note(files: 64, nanoseconds: filesMilliseconds * 1_000_000)
                spent.files += filesMilliseconds
            }
        }
        let slower = fileSystemMilliseconds > filesMilliseconds ? spent.fileSystem : spent.files
        #expect(slower > 2 * max(fileSystemMilliseconds, filesMilliseconds))
        #expect(slower * 10 < spent.fileSystem + spent.files)
    }
}
