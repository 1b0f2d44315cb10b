import ApusPrimitives
import Dispatch
import Synchronization
import Testing

@testable import ApusLogEngine

@Suite struct LogStartCrashTests {
    private let files = PosixFileSystem()

    @Test("a checkpoint during the deletion of a segment keeps the log start that hides it")
    func checkpointDuringDeletion() throws {
        let scene = try Scene.compacted()
        let (directory, log) = try scene.create()
        try log.put(("a", "1"), at: scene.now)
        try log.rollByFilling(at: scene.now)
        try log.flush()
        let segments = try scene.names().filter { $0.hasSuffix(".log") }.sorted()
        let start = Offset(try #require(Int64(segments[1].dropLast(4))))
        try log.advanceLogStart(to: start)
        try directory.writeCheckpoints()

        let (path, copy) = (scene.path, scene.directory.path + "/copy")
        let hasCrashed = Atomic(false)
        scene.faults.plan.withLock {
            $0.onDiskWait = { file in
                guard file.contains("/00000000000000000000."),
                    !hasCrashed.exchange(true, ordering: .relaxed)
                else { return }
                #expect(throws: Never.self) {
                    try directory.writeCheckpoints()
                    try TemporaryDirectory.copy(path, to: copy)
                }
            }
        }
        #expect(try log.applyRetention(now: scene.now) == 1)
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        try directory.close()

        let again = try scene.open(copy: copy)
        #expect(try again.log(scene.partition)?.logStartOffset == start)
        try again.close()
    }

    @Test(
        "a log that has lost flushed bytes is no longer synced, even if their records were deleted",
        arguments: [true, false], [true, false])
    func lossBelowStart(isLost: Bool, crashesAgain: Bool) throws {
        let scene = try Scene()
        let incarnation = UUID128(high: 1, low: 1)
        do {
            let (directory, log) = try scene.create()
            let synced = SyncedLogs(of: directory, incarnation: incarnation)
            try log.append("deleted")
            synced.add(log)
            synced.store()
            try log.advanceLogStart(to: Offset(1))
            try directory.writeCheckpoints()
            try log.append("confirmed")
            try log.flush()
        }
        if isLost {
            let path = scene.partitionPath + "/" + LogFileName.name(.zero, .log)
            try files.open(path, .readWrite).truncate(to: 0)
        }
        if crashesAgain { _ = try scene.reopen() }
        let (directory, log) = try scene.reopen()
        let synced = SyncedLogs(of: directory, incarnation: UUID128(high: 1, low: 2))
        synced.inherit(from: incarnation)
        #expect(synced.contains(log) == !isLost)
        if !crashesAgain { #expect(directory.report.findings.isEmpty == !isLost) }
    }

    @Test(
        "an append or a retry finishes a truncation whose last checkpoint a full disk refused",
        arguments: [true, false])
    func refusedLowering(appends: Bool) throws {
        let scene = try Scene()
        do {
            let (directory, log) = try scene.create()
            for value in ["a", "b", "c"] { try log.append(value) }
            try log.advanceLogStart(to: Offset(3))
            try directory.writeCheckpoints()
            scene.faults.plan.withLock { plan in
                plan.onDiskWait = { [faults = scene.faults] path in
                    if path.hasSuffix(".log") { faults.plan.withLock { $0.room = 0 } }
                }
            }
            #expect(throws: LogError.self) { try log.truncate(to: Offset(1)) }
            try #require(try log.logEndOffset == Offset(1))
            #expect(throws: LogError.self) { try log.append("refused") }
            scene.faults.plan.withLock { ($0.room, $0.onDiskWait) = (nil, nil) }
            if appends { try log.append("d") } else { try log.truncate(to: Offset(1)) }
            try log.flush()
        }
        let (_, log) = try scene.reopen()
        #expect(try log.logStartOffset == Offset(1))
        #expect(try log.values() == (appends ? ["d"] : []))
    }

    @Test(
        "an outdated inventory does not raise a lowered start again", arguments: [0, 1] as [Int64])
    func outdatedInventory(end: Int64) throws {
        let scene = try Scene()
        func open() throws -> LogDirectory {
            try LogDirectory.open(scene.path, world: scene.world, keepsInventory: true) { _ in
                scene.configuration
            }
        }
        let directory = try open()
        let log = try directory.createLog(
            scene.partition, topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
        for value in ["a", "b", "c"] { try log.append(value) }
        try log.advanceLogStart(to: Offset(3))
        try directory.writeCheckpoints()
        try log.truncate(to: Offset(end))
        try log.append("d")

        // As if a full disk had refused the inventory alone.
        let path = scene.path + "/apus-inventory"
        let outdated = try? files.readAll(path, limit: 1000)
        try directory.close()
        try files.remove(path)
        if let outdated { try files.open(path, .create).write(outdated, at: 0) }

        try open().close()
        let again = try open()
        #expect(try again.log(scene.partition)?.values() == ["d"])
        try again.close()
    }

    @Test("no concurrent checkpoint brings back the old start of a log that is being emptied")
    func concurrentCheckpoint() throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        let checkpoint = scene.path + "/log-start-offset-checkpoint"
        let isArmed = Atomic(false)
        let seen = Mutex<[String]>([])
        let writers = DispatchGroup()
        scene.faults.plan.withLock { plan in
            plan.onDiskWait = { [files] path in
                if path.hasPrefix(checkpoint), isArmed.exchange(false, ordering: .relaxed) {
                    DispatchQueue.global().async(group: writers) {
                        try? directory.writeCheckpoints()
                    }
                } else if path.hasSuffix(".log") {
                    let text = try? files.readAll(checkpoint, limit: 100).text
                    seen.withLock { $0.append(text ?? "") }
                }
            }
        }
        for start in stride(from: Int64(10), through: 200, by: 10) {
            try log.append("a")
            try directory.writeCheckpoints()
            seen.withLock { $0 = [] }
            isArmed.store(true, ordering: .relaxed)
            try log.truncateFully(startingAt: Offset(start))
            writers.wait()
            #expect(seen.withLock { $0.first } == "0\n1\nt 0 \(start)\n")
        }
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        try directory.close()
    }
}
