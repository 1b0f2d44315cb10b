import ApusPrimitives
import ApusTestDoubles
import Synchronization
import Testing

@testable import ApusLogEngine

@Suite("The pace of removals") struct RemovalPaceTests {
    private final class PausingClock: Clock {
        let pauses = Mutex<[Int64]>([])
        let onPause = Mutex<(@Sendable () -> Void)?>(nil)
        func monotonic() -> MonotonicTime { MonotonicTime(nanoseconds: 0) }
        func wall() -> Timestamp { Timestamp(0) }
        func pause(milliseconds: Int64) {
            pauses.withLock { $0.append(milliseconds) }
            onPause.withLock { $0 }?()
        }
    }

    private let clock = PausingClock()
    private let files = MemoryFileSystem(capacity: 1 << 20, clock: PosixClock())
    private var world: World {
        World(
            clock: clock, random: PosixRandom(), files: files, background: BackgroundThreads(),
            log: LogLines())
    }

    /// A directory of files with these sizes is due. A step is 100 bytes.
    private func removals(_ sizes: [Int], isPaced: Bool = true) throws -> DeferredRemovals {
        let removals = DeferredRemovals(pacedBy: isPaced ? PageCacheSizes(step: 100) : nil)
        try files.createDirectory("/d")
        for (number, size) in sizes.enumerated() {
            try files.open("/d/" + LogFileName.name(Offset(Int64(number)), .log), .create)
                .write(Bytes([UInt8](repeating: 7, count: size)), at: 0)
        }
        removals.add(.directory("/d"), due: clock.monotonic())
        return removals
    }

    @Test("a pause follows each step of bytes, and a reader's file keeps its size")
    func pauses() throws {
        let removals = try removals([300, 60, 60, 100_000, 10, 10])
        let reader = try files.open("/d/00000000000000000003.log", .read)
        removals.run(now: clock.monotonic(), world: world) { false }
        #expect(clock.pauses.withLock { $0 } == [3, 1, 250])
        #expect(try files.attributes("/d") == nil && reader.size() == 100_000)
    }

    @Test("there is none on a full disk, or if management is off", arguments: [true, false])
    func none(isFull: Bool) throws {
        try removals([300, 300], isPaced: isFull).run(now: clock.monotonic(), world: world) {
            isFull
        }
        #expect(clock.pauses.withLock { $0.isEmpty })
        #expect(files.attributes("/d") == nil)
    }

    @Test("a need for room removes the files that a paused run has not reached")
    func needForRoom() throws {
        let removals = try removals([300, 300, 300, 300])
        clock.onPause.withLock { [world] in
            $0 = {
                #expect(removals.runAll(world: world))
                #expect((try? world.files.list("/d")) == nil)
            }
        }
        removals.run(now: clock.monotonic(), world: world) { false }
        clock.onPause.withLock { $0 = nil }
        #expect(clock.pauses.withLock { $0 } == [3] && removals.count == 0)
    }

    @Test("a close ends the pauses of a run that is under way")
    func closing() throws {
        let removals = try removals([300, 300, 300, 300])
        clock.onPause.withLock { $0 = { removals.endPauses() } }
        removals.run(now: clock.monotonic(), world: world) { false }
        #expect(clock.pauses.withLock { $0 } == [3])
        #expect(files.attributes("/d") == nil)
    }
}
