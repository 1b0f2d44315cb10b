import ApusPrimitives
import Testing

@Suite("Guarded state")
struct GuardedTests {
    private final class Recorder: ThreadScheduler {
        var uses: [(use: LockUse, held: [LockRank])] = []
        var messages: [String] = []

        func willLock(_ use: LockUse, holding held: [LockUse]) {
            uses.append((use, held.map(\.rank)))
        }
        func lockOrderBroken(_ message: String) { messages.append(message) }
        func wait(until isOver: @escaping () -> Bool) { messages.append("waits: \(!isOver())") }
        #if APUS_SABOTAGE
        func hasSabotage(_ name: StaticString) -> Bool { false }
        #endif
    }
    private struct Failure: Error {}

    init() { HeldLocks.startChecking() }

    private func record(_ body: () -> Void) -> Recorder {
        let recorder = Recorder()
        HeldLocks.current.scheduler = recorder
        defer { HeldLocks.current.scheduler = nil }
        body()
        return recorder
    }

    @Test("locks may be taken in the order of their ranks")
    func inOrder() {
        let (outer, inner) = (Box(.partition), Box(.log))
        let recorder = record {
            outer.count.withLock { _ in inner.count.withLock { $0 += 1 } }
            #expect(inner.count.withLock { $0 } == 1)
        }
        #expect(recorder.messages.isEmpty)
        #expect(recorder.uses.map(\.held) == [[], [.partition], []])
        let addresses = recorder.uses.map(\.use.address)
        #expect(addresses[0] != addresses[1] && addresses[1] == addresses[2])
    }

    @Test("a lock of the same or a lower rank is reported", arguments: [LockRank.log, .partition])
    func outOfOrder(rank: LockRank) throws {
        let (outer, inner) = (Box(.log), Box(rank))
        let recorder = record { outer.count.withLock { _ in inner.count.withLock { _ in } } }
        let message = try #require(recorder.messages.first)
        #expect(message.hasPrefix("lock order: the \(rank) lock at PrimitivesTests/GuardedTests"))
    }

    @Test("an error releases the lock")
    func thrown() {
        let box = Box(.leaf)
        #expect(throws: Failure.self) { try box.count.withLock { _ in throw Failure() } }
        #expect(HeldLocks.current.locks.isEmpty)
    }

    @Test("a thread with a scheduler sleeps through it")
    func sleeping() {
        let wakeUp = WakeUp()
        let recorder = record {
            wakeUp.sleep()
            wakeUp.wake()
            wakeUp.sleep()
        }
        #expect(recorder.messages == ["waits: true", "waits: false"])
    }

    @Test("threads exclude each other")
    func exclusion() throws {
        let box = Box(.leaf)
        let threads = try (0..<3).map { _ in
            try PosixThread(name: "counter") { for _ in 0..<500 { box.count.withLock { $0 += 1 } } }
        }
        for thread in threads { thread.join() }
        #expect(box.count.withLock { $0 } == 1500)
    }
}

private final class Box: Sendable {
    let count: Guarded<Int>
    init(_ rank: LockRank) { count = Guarded(0, rank: rank) }
}
