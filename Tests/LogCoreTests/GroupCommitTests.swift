import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import Dispatch
import Synchronization
import Testing

/// Runs jobs at once in the caller's thread, keeps them for later, or takes none.
private final class OneThread: BackgroundWork {
    enum Mode: Sendable { case atOnce, later, refuse }
    let mode: Mutex<Mode>
    private let jobs = Mutex<[@Sendable () -> Void]>([])

    init(_ mode: Mode) { self.mode = Mutex(mode) }

    func submit(to _: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        switch mode.withLock({ $0 }) {
        case .refuse: return false
        case .later: jobs.withLock { $0.append(job) }
        case .atOnce: job()
        }
        return true
    }

    func runJobs() {
        let due = jobs.withLock { jobs in
            defer { jobs = [] }
            return jobs
        }
        for job in due { job() }
    }
}

/// An event loop whose turn the test ends.
private final class ManualLoop: JobLoop {
    let isCurrent = true
    private let jobs = Mutex<[@Sendable () -> Void]>([])

    func execute(_ job: @escaping @Sendable () -> Void) { jobs.withLock { $0.append(job) } }

    /// Returns how many jobs it has run.
    @discardableResult
    func endTurn() -> Int {
        let due = jobs.withLock { exchange(&$0, with: []) }
        for job in due { job() }
        return due.count
    }
}

/// What completions said.
private final class Outcomes: Sendable {
    private let heard = Mutex<[LogError?]>([])
    var all: [LogError?] { heard.withLock { $0 } }
    var note: @Sendable (LogError?) -> Void {
        { error in self.heard.withLock { $0.append(error) } }
    }
}

/// Several logs in one directory that has no journal, so each round syncs their segments.
private struct Logs {
    let scene: Scene
    let directory: LogDirectory
    let logs: [Log]

    init(
        _ count: Int, background: (any BackgroundWork)? = nil, hasVolume: Bool = false,
        _ change: (inout LogConfiguration) -> Void = { _ in }
    ) throws {
        let scene = try Scene(change)
        scene.faults.plan.withLock { $0.hasVolume = hasVolume }
        var world = scene.world
        if let background {
            world = World(
                clock: world.clock, random: world.random, files: world.files,
                background: background, log: world.log)
        }
        let directory = try LogDirectory.open(
            scene.path, world: world, defaults: scene.configuration, journalBytes: 0)
        var logs: [Log] = []
        for number in 0..<count {
            let log = try directory.createLog(
                TopicPartition(topic: "t", partition: PartitionIndex(Int32(number))),
                topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
            // The first flush makes the files and writes the epoch: the tests count what follows.
            try log.append("first")
            try log.flush()
            logs.append(log)
        }
        self.scene = scene
        self.directory = directory
        self.logs = logs
    }

    /// Appends a record to a log, and asks for its commit as `loop` would.
    func commit(_ number: Int, on loop: ManualLoop?, _ outcomes: Outcomes) throws {
        let end = try logs[number].append("a").lastOffset.advanced(by: 1)
        logs[number].commit(upTo: end, on: loop, then: outcomes.note)
    }

    var syncs: Int { scene.faults.syncs.load(ordering: .relaxed) }
    var volumeSyncs: Int { scene.faults.volumeSyncs.load(ordering: .relaxed) }
}

/// Runs `body` for each number on a thread of its own.
private func onThreads(
    _ count: Int, _ group: DispatchGroup, _ body: @escaping @Sendable (Int) -> Void
) {
    for number in 0..<count {
        // A queue for each: none waits for a thread that another holds.
        DispatchQueue(label: "writer \(number)").async(group: group) { body(number) }
    }
}

@Suite struct GroupCommitTests {
    @Test("a commit syncs the records alone and raises the recovery point")
    func oneWriter() throws {
        let scene = try Logs(1)
        let log = scene.logs[0]
        let before = scene.syncs
        let end = try log.append("a", "b").lastOffset.advanced(by: 1)
        #expect(try log.recoveryPoint == Offset(1))
        try log.commit(upTo: end)
        #expect(try log.recoveryPoint == end)
        #expect(scene.syncs == before + 1)
        try log.commit(upTo: end)
        #expect(scene.syncs == before + 1, "what is on disk is not synced again")
    }

    @Test("a loop's commits of one turn share a round, and one job brings it their results")
    func oneTurn() throws {
        let scene = try Logs(2, background: OneThread(.atOnce))
        let (loop, outcomes, before) = (ManualLoop(), Outcomes(), scene.syncs)
        for number in [0, 1, 0, 1] { try scene.commit(number, on: loop, outcomes) }
        #expect(scene.syncs == before)
        #expect(loop.endTurn() == 1)
        #expect(scene.syncs == before + 2)
        #expect(outcomes.all.isEmpty)
        #expect(loop.endTurn() == 1)
        #expect(outcomes.all.map { $0 == nil } == [true, true, true, true])
    }

    @Test("a loop that hangs delays no other caller", arguments: ["loop", "job", "thread"])
    func hangingLoop(caller: String) throws {
        let scene = try Logs(2, background: OneThread(.atOnce))
        let (hanging, other, outcomes) = (ManualLoop(), ManualLoop(), Outcomes())
        try scene.commit(0, on: hanging, outcomes)
        if caller == "thread" {
            try scene.logs[1].commit(upTo: try scene.logs[1].append("a").lastOffset.advanced(by: 1))
        } else {
            try scene.commit(1, on: caller == "loop" ? other : nil, Outcomes())
            other.endTurn()
        }
        for log in scene.logs { #expect(try log.recoveryPoint == Offset(2)) }
        hanging.endTurn()
        #expect(outcomes.all.map { $0 == nil } == [true])
    }

    @Test("a loop's commit fails if the background queue is full when its turn ends")
    func refusedAfterTurn() throws {
        let background = OneThread(.atOnce)
        let scene = try Logs(1, background: background)
        let (loop, outcomes) = (ManualLoop(), Outcomes())
        try scene.commit(0, on: loop, outcomes)
        background.mode.withLock { $0 = .refuse }
        while loop.endTurn() > 0 {}
        #expect(outcomes.all.map { if case .syncRefused = $0 { true } else { false } } == [true])
    }

    @Test("an offset after the log's end is refused")
    func beyondTheEnd() throws {
        let log = try Logs(1).logs[0]
        let error = logError { try log.commit(upTo: Offset(7)) }
        guard case .offsetOutOfRange = error else {
            Issue.record("\(String(describing: error))")
            return
        }
    }

    @Test("writers that arrive while a sync runs share the next, whatever their partition")
    func sharedSync() throws {
        let scene = try Logs(9)
        let gate = SyncGate()
        let syncsBefore = scene.syncs
        let ends = try scene.logs.map { try $0.append("a").lastOffset.advanced(by: 1) }
        scene.scene.faults.plan.withLock { $0.gate = gate }
        let group = DispatchGroup()
        let outcomes = Outcomes()
        let logs = scene.logs
        onThreads(1, group) { _ in
            outcomes.note(
                logError(of: { () throws(LogError) in try logs[0].commit(upTo: ends[0]) }))
        }
        gate.waitUntilReached()
        // All these find a sync under way; the second log twice.
        for log in [1, 1, 2, 3, 4, 5, 6, 7, 8] {
            logs[log].commit(upTo: ends[log], then: outcomes.note)
        }
        #expect(outcomes.all.isEmpty, "nobody hears before a sync has returned")
        #expect(scene.syncs == syncsBefore + 1)
        gate.open()
        group.wait()
        try eventually { outcomes.all.count == 10 }
        #expect(outcomes.all.allSatisfy { $0 == nil })
        #expect(scene.syncs == syncsBefore + 9, "one sync for each log")
    }

    @Test("threads that wait take turns in carrying out the rounds")
    func manyThreads() throws {
        let scene = try Logs(8)
        let group = DispatchGroup()
        let failures = Outcomes()
        let logs = scene.logs
        onThreads(16, group) { number in
            let log = logs[number % 8]
            for _ in 0..<20 {
                let error = logError(of: { () throws(LogError) in
                    let end = try log.append(try oneRecord(), leaderEpoch: .zero, now: Timestamp(1))
                        .lastOffset.advanced(by: 1)
                    try log.commit(upTo: end)
                    #expect(try log.recoveryPoint >= end)
                })
                if error != nil { failures.note(error) }
            }
        }
        group.wait()
        #expect(failures.all.isEmpty)
        for log in logs { #expect(try log.logEndOffset == Offset(41)) }
    }

    @Test("a commit never syncs the whole file system, which would wait for other programs")
    func neverWhole() throws {
        let background = OneThread(.later)
        let scene = try Logs(8, background: background, hasVolume: true)
        let outcomes = Outcomes()
        let (syncs, volumeSyncs) = (scene.syncs, scene.volumeSyncs)
        for number in 0..<8 { try scene.commit(number, on: nil, outcomes) }
        background.runJobs()
        #expect(outcomes.all.count == 8)
        #expect([scene.syncs, scene.volumeSyncs] == [syncs + 8, volumeSyncs])
        for log in scene.logs { try log.append("b") }
        try scene.directory.close()
        #expect(scene.volumeSyncs > volumeSyncs, "nobody waits for an acknowledgement at a stop")
    }

    @Test(
        "a failed sync is heard by every waiter, and nothing is synced again",
        arguments: [false, true])
    func failedSync(hasVolume: Bool) throws {
        let background = OneThread(.later)
        let scene = try Logs(4, background: background, hasVolume: hasVolume)
        let outcomes = Outcomes()
        for log in scene.logs {
            log.commit(upTo: try log.append("a").lastOffset.advanced(by: 1), then: outcomes.note)
        }
        scene.scene.faults.plan.withLock { $0.syncFails = true }
        background.runJobs()
        #expect(outcomes.all.count == 4)
        #expect(outcomes.all.allSatisfy { if case .offline = $0 { true } else { false } })
        #expect(scene.directory.isOffline)
        scene.scene.faults.plan.withLock { $0.syncFails = false }
        let syncs = scene.syncs
        for log in scene.logs {
            guard case .offline = logError({ try log.flush() }) else {
                Issue.record("an offline directory took a flush")
                continue
            }
        }
        #expect(scene.syncs == syncs)
    }

    @Test("in one thread a completion comes before the call returns, and none ever waits")
    func singleThread() throws {
        let scene = try Logs(2, background: OneThread(.atOnce))
        let outcomes = Outcomes()
        for log in scene.logs {
            log.commit(upTo: try log.append("a").lastOffset.advanced(by: 1), then: outcomes.note)
            log.commit(upTo: try log.append("b").lastOffset.advanced(by: 1), then: outcomes.note)
        }
        #expect(outcomes.all.count == 4)
        #expect(outcomes.all.allSatisfy { $0 == nil })
    }

    @Test("a thread goes ahead of a background job that has not begun")
    func goingAhead() throws {
        let background = OneThread(.later)
        let scene = try Logs(2, background: background)
        let outcomes = Outcomes()
        let syncs = scene.syncs
        let end = try scene.logs[0].append("a").lastOffset.advanced(by: 1)
        scene.logs[0].commit(upTo: end, then: outcomes.note)
        #expect(outcomes.all.isEmpty)
        try scene.logs[1].append("b")
        try scene.logs[1].commit(upTo: Offset(2))
        #expect(outcomes.all.count == 1)
        #expect(scene.syncs == syncs + 2)
        background.runJobs()
        #expect(scene.syncs == syncs + 2, "the job finds nobody")
    }

    @Test("a background that takes no more work is told at once, and a later commit succeeds")
    func refusal() throws {
        let background = OneThread(.refuse)
        let scene = try Logs(1, background: background)
        let outcomes = Outcomes()
        let end = try scene.logs[0].append("a").lastOffset.advanced(by: 1)
        scene.logs[0].commit(upTo: end, then: outcomes.note)
        guard case .syncRefused? = outcomes.all.first ?? nil else {
            Issue.record("\(outcomes.all)")
            return
        }
        background.mode.withLock { $0 = .atOnce }
        scene.logs[0].commit(upTo: end, then: outcomes.note)
        #expect(outcomes.all.count == 2)
        #expect(try scene.logs[0].recoveryPoint == end)
    }

    @Test("records that are cut while their sync runs are not called durable")
    func cutMeanwhile() throws {
        let scene = try Logs(1)
        let log = scene.logs[0]
        let end = try log.append("a", "b").lastOffset.advanced(by: 1)
        let gate = SyncGate()
        scene.scene.faults.plan.withLock { $0.gate = gate }
        let outcomes = Outcomes()
        log.commit(upTo: end, then: outcomes.note)
        gate.waitUntilReached()
        // The truncation's own sync waits for the one that runs.
        let group = DispatchGroup()
        onThreads(1, group) { _ in #expect(throws: Never.self) { try log.truncate(to: Offset(1)) } }
        try eventually { (try? log.logEndOffset) == Offset(1) }
        gate.open()
        group.wait()
        try eventually { outcomes.all.count == 1 }
        guard case .offsetOutOfRange? = outcomes.all.first ?? nil else {
            Issue.record("\(outcomes.all)")
            return
        }
        #expect(try log.recoveryPoint == Offset(1))
    }

    @Test("without room for a new epoch, a commit succeeds and the checkpoint stays before it")
    func fullDisk() throws {
        let scene = try Logs(1)
        let log = scene.logs[0]
        let end = try log.append("a", epoch: 3).lastOffset.advanced(by: 1)
        func checkpoint() throws -> String? {
            try scene.directory.writeCheckpoints()
            let path = scene.scene.path + "/" + OffsetCheckpoint.recoveryPoint.rawValue
            return try PosixFileSystem().readAll(path, limit: 4096).text
        }
        scene.scene.faults.plan.withLock { $0.room = 0 }
        try log.commit(upTo: end)
        #expect(try log.recoveryPoint == end)
        guard case .io(let error) = logError({ try log.flush() }), error.isNoSpace else {
            Issue.record("the epoch could not be written, yet the log counts as flushed")
            return
        }
        scene.scene.faults.plan.withLock { $0.room = nil }
        #expect(try checkpoint() == "0\n1\nt 0 1\n")
        scene.directory.housekeeping(now: ClusterTime(soleClock: Timestamp(1)))
        #expect(try checkpoint() == "0\n1\nt 0 2\n")
    }

    @Test("with flush.messages=1 an append returns with its records on disk")
    func flushMessages() throws {
        let scene = try Logs(1) { $0.flushMessages = 1 }
        try scene.logs[0].append("a")
        #expect(try scene.logs[0].recoveryPoint == Offset(2))
        let left = try scene.logs[0].append(
            oneRecord(), leaderEpoch: .zero, now: Timestamp(1), flushDuty: .caller)
        #expect(left.isFlushDue)
        #expect(try scene.logs[0].recoveryPoint == Offset(2))
    }
}

private func oneRecord() throws(LogError) -> Bytes {
    do { return try batch(["x"]) } catch { throw .invalidTopicName("\(error)") }
}

private func logError(of body: () throws(LogError) -> Void) -> LogError? {
    do throws(LogError) {
        try body()
        return nil
    } catch {
        return error
    }
}
