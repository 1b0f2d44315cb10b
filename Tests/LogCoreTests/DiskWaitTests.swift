import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import Dispatch
import Synchronization
import Testing

/// Uses a log from another thread whenever somebody waits for the disk, as an event loop does.
private final class Bystander: Sendable {
    private let uses = Atomic<Int>(0)
    private let blocked = Mutex<[String]>([])

    /// - Parameter use: must return at once, whatever it throws.
    func watch(_ faults: Faults, _ use: @escaping @Sendable () throws -> Void) {
        faults.plan.withLock { plan in
            plan.onDiskWait = { [self] path in
                // One that is found blocked is enough.
                guard blocked.withLock({ $0.isEmpty }) else { return }
                let done = DispatchSemaphore(value: 0)
                DispatchQueue.global().async {
                    try? use()
                    done.signal()
                }
                if done.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .timedOut {
                    blocked.withLock { $0.append(path) }
                }
                uses.add(1, ordering: .relaxed)
            }
        }
    }

    /// Whether the disk was awaited `count` times at least, and nobody else with it.
    func expectFree(_ faults: Faults, waits count: Int) {
        faults.plan.withLock { $0.onDiskWait = nil }
        #expect(blocked.withLock { $0 } == [])
        #expect(uses.load(ordering: .relaxed) >= count)
    }
}

/// No append and no read waits while housekeeping waits for a slow disk.
@Suite struct DiskWaitTests {
    private let bystander = Bystander()

    @Test("appends and reads go on while cleaning renames and syncs its files")
    func cleaning() throws {
        let scene = try Scene.compacted()
        let (directory, log) = try scene.create()
        for number in 0..<60 { try log.put(("k\(number % 3)", "\(number)"), at: scene.now) }
        try log.rollByFilling(at: scene.now)
        let now = scene.now
        bystander.watch(scene.faults) {
            try log.put(("late", "x"), at: now)
            _ = try log.entries()
        }
        #expect(try log.clean(at: now) != nil)
        bystander.expectFree(scene.faults, waits: 12)
        #expect(try log.entries().count { $0.contains(" k") } == 3)
        try directory.close()
    }

    @Test("appends and reads go on while retention renames segments")
    func retention() throws {
        let scene = try Scene {
            $0.segmentBytes = 200
            $0.retentionBytes = 0
        }
        let (directory, log) = try scene.create()
        for number in 0..<8 { try log.append(1, from: Int32(number)) }
        bystander.watch(scene.faults) {
            try log.append("late")
            _ = try log.values()
        }
        #expect(try log.applyRetention(now: scene.now) > 2)
        bystander.expectFree(scene.faults, waits: 10)
        try directory.close()
    }

    @Test("checkpoints that are written while a log is emptied call nothing of it flushed")
    func emptying() throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        try log.append("a")
        let path = scene.path
        let seen = Mutex<[String]>([])
        scene.faults.plan.withLock { plan in
            plan.onDiskWait = { removed in
                guard removed.hasSuffix("/00000000000000000000.log") else { return }
                try? directory.writeCheckpoints()
                for name in ["recovery-point", "log-start"] {
                    let file = "\(path)/\(name)-offset-checkpoint"
                    let text = try? PosixFileSystem().readAll(file, limit: 100).text
                    seen.withLock { $0.append(text ?? "") }
                }
            }
        }
        try log.truncateFully(startingAt: Offset(62))
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        #expect(seen.withLock { $0 } == ["0\n1\nt 0 0\n", "0\n1\nt 0 62\n"])
        try directory.close()
    }

    @Test("a log is unchanged if a full disk refuses to empty it", arguments: [0, 15, 25])
    func refusedEmptying(room: Int) throws {
        let scene = try Scene()
        do {
            let (directory, log) = try scene.create()
            try log.append("a")
            log.highWatermark = Offset(1)
            try log.flush()
            try directory.writeCheckpoints()
            scene.faults.plan.withLock { $0.room = room }
            #expect(throws: LogError.self) { try log.truncateFully(startingAt: Offset(62)) }
            #expect(try log.recoveryPoint == Offset(1) && log.highWatermark == Offset(1))
            scene.faults.plan.withLock { $0.room = nil }
        }
        let (_, log) = try scene.reopen()
        #expect(try log.values() == ["a"])
    }

    @Test("appends and reads go on while a flush writes leader epochs")
    func epochs() throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        try log.append("a", epoch: 1)
        bystander.watch(scene.faults) {
            try log.append("late", epoch: 3)
            _ = try log.values()
        }
        try log.append("b", epoch: 2)
        try log.flush()
        bystander.expectFree(scene.faults, waits: 3)
        try log.flush()
        #expect(try scene.content("leader-epoch-checkpoint").text == "0\n3\n1 0\n2 1\n3 2\n")
        try directory.close()
    }

    @Test("reads go on while a log is cut, and appends follow it", arguments: [0, 3, 9])
    func truncation(target: Int64) throws {
        let scene = try Scene { $0.segmentBytes = 200 }
        let (directory, log) = try scene.create()
        for number in 0..<12 { try log.append(1, from: Int32(number)) }
        try log.flush()
        bystander.watch(scene.faults) {
            let end = try log.logEndOffset
            _ = try log.read(from: end, maxBytes: 100)
            _ = try log.read(from: log.logStartOffset, maxBytes: 100)
        }
        try log.truncate(to: Offset(target))
        bystander.expectFree(scene.faults, waits: 5)
        #expect(try log.append("next").firstOffset == Offset(target))
        try directory.close()
    }

    @Test("an append that comes while a log is cut gets its place after the cut")
    func appendDuringTruncation() throws {
        let scene = try Scene { $0.segmentBytes = 200 }
        let (directory, log) = try scene.create()
        for number in 0..<12 { try log.append("\(number)") }
        let (started, done) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        scene.faults.plan.withLock { plan in
            plan.onDiskWait = { [faults = scene.faults] path in
                guard path.hasSuffix(".log") else { return }
                faults.plan.withLock { $0.onDiskWait = nil }
                DispatchQueue.global().async {
                    started.signal()
                    _ = try? log.append("late")
                    done.signal()
                }
                started.wait()
            }
        }
        try log.truncate(to: Offset(5))
        #expect(done.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success)
        #expect(try log.values() == ["0", "1", "2", "3", "4", "late"])
        try directory.close()
    }

    @Test("who uses a log while it is deleted hears so at once")
    func deletion() throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        try log.append("a")
        bystander.watch(scene.faults) {
            _ = try log.values()
            try log.append("late")
        }
        try directory.deleteLog(scene.partition)
        bystander.expectFree(scene.faults, waits: 2)
        try directory.close()
    }
}
