import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusRequests

@Suite("The queue of a shard's steps")
final class StepQueueTests: Sendable {
    private let group: EventLoopGroup
    private let queue: StepQueue
    private let background = CrowdedBackground()
    private let notes = Mutex<[String]>([])

    private var home: any EventLoop { group.loops[0] }
    private var other: any EventLoop { group.loops[1] }

    init() throws {
        let posix = World.posix(log: CollectedLog())
        let world = World(
            clock: posix.clock, random: posix.random, files: posix.files, background: background,
            log: posix.log)
        group = try EventLoopGroup(count: 2, name: "steps", world: world)
        queue = StepQueue(home: group.loops[0], among: group.loops, world: world)
    }

    private func note(_ text: String) { notes.withLock { $0.append(text) } }

    /// Ends the loops.
    private func expect(_ expected: [String]) throws {
        defer { group.shutdown(drainMilliseconds: 0) }
        try eventually { notes.withLock { $0.count } >= expected.count }
        #expect(notes.withLock { $0 } == expected)
    }

    @Test("a job runs at once on the loop that brings it, and one that it brings runs after it")
    func atOnce() throws {
        other.execute { [self] in
            queue.run { [self] in
                queue.run { [self] in note("inner") }
                note("outer, here: \(other.isCurrent)")
            }
            note("returned")
        }
        try expect(["outer, here: true", "inner", "returned"])
    }

    @Test("a thread that is no event loop runs no job")
    func elsewhere() throws {
        queue.run { [self] in note("at home: \(home.isCurrent)") }
        try expect(["at home: true"])
    }

    @Test("jobs of several threads do not overlap, and those of each keep their order")
    func contention() throws {
        let count = 20_000
        let isRunning = Mutex(false)
        let next = Mutex([0, 0, 0])
        @Sendable func bring(as source: Int) {
            for number in 0..<count {
                queue.run { [self] in
                    if isRunning.withLock({ exchange(&$0, with: true) }) { note("overlap") }
                    if next.withLock({ exchange(&$0[source], with: number + 1) }) != number {
                        note("overtaken")
                    }
                    if number == count - 1 { note("done") }
                    isRunning.withLock { $0 = false }
                } isLong: {
                    number % 100 == 0
                }
            }
        }
        home.execute { bring(as: 0) }
        other.execute { bring(as: 1) }
        bring(as: 2)
        try expect(["done", "done", "done"])
    }

    @Test("jobs without end keep neither loop from its other work")
    func endless() throws {
        let isOver = Atomic(false)
        defer { isOver.store(true, ordering: .relaxed) }
        @Sendable func again() { if !isOver.load(ordering: .relaxed) { queue.run(again) } }
        other.execute { [self] in
            again()
            note("other")
            home.execute { [self] in note("home") }
        }
        try expect(["other", "home"])
    }

    @Test(
        "a long job leaves the loops free, and the next job waits for it", arguments: [false, true])
    func long(hasWaited: Bool) throws {
        let wake = WakeUp()
        @Sendable func bring() {
            queue.run { [self] in
                let isOnLoop = home.isCurrent || other.isCurrent
                if !isOnLoop { wake.sleep() }
                note("on a loop: \(isOnLoop), on the queue: \(queue.isCurrent)")
            } isLong: { [self] in
                queue.isCurrent
            }
            queue.run { [self] in note("next, at home: \(home.isCurrent && queue.isCurrent)") }
        }
        other.execute { [self] in
            if hasWaited { queue.run(bring) } else { bring() }
            note("meanwhile on the queue: \(queue.isCurrent)")
            wake.wake()
        }
        try expect([
            "meanwhile on the queue: false", "on a loop: false, on the queue: true",
            "next, at home: true",
        ])
    }

    @Test("a job continues in the background before the jobs that wait")
    func sequel() throws {
        queue.run { [self] in
            queue.run { [self] in note("next") }
            queue.continueInBackground { [self] in note("on a loop: \(home.isCurrent)") }
        }
        try expect(["on a loop: false", "next"])
    }

    @Test("a stop does not wait for good for a long job")
    func hangingJob() throws {
        let wake = WakeUp()
        queue.run({ wake.sleep() }, isLong: { true })
        let last: StepQueue.Job = { [self] in note("last") }
        queue.finish(with: last, within: 1) { [self] in
            note("done")
            wake.wake()
        }
        try expect(["done", "last"])
    }

    @Test("a long job runs on its loop if the lane is full")
    func fullLane() throws {
        background.refuse([.coordinating])
        other.execute { [self] in
            queue.run { [self] in
                note("here: \(other.isCurrent && queue.isCurrent)")
            } isLong: {
                true
            }
            queue.run { [self] in note("next") }
        }
        try expect(["here: true", "next"])
    }

    private final class Handler: ConnectionHandler {
        let body: (Bytes, any Connection) -> Void

        init(_ body: @escaping (Bytes, any Connection) -> Void) { self.body = body }
        func received(frame: Bytes, on connection: any Connection) { body(frame, connection) }
        func closed(_: any Connection, reason _: String) {}
    }

    @Test("a connection is not read while its job waits")
    func muted() throws {
        let (network, wake) = (try group.companion("clients"), WakeUp())
        defer { network.shutdown(drainMilliseconds: 0) }
        queue.run { wake.sleep() }
        let listener = try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "test", options: ListenerOptions()
        ) { [self] _ in
            Handler { [self] frame, connection in
                note("read \(frame[0])")
                queue.run(for: connection) { [self] in note("ran \(frame[0])") }
                connection.loop.execute { wake.wake() }
            }
        }
        let client = try TestClient(port: listener.endpoint.port)
        try client.send(raw: Bytes([0, 0, 0, 1, 1, 0, 0, 0, 1, 2]))
        try withExtendedLifetime(client) { try expect(["read 1", "ran 1", "read 2", "ran 2"]) }
    }

    @Test("a connection is not read while its long job runs")
    func mutedByLongJob() throws {
        let wake = WakeUp()
        let listener = try group.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "test", options: ListenerOptions()
        ) { [self] _ in
            Handler { [self] frame, connection in
                note("read \(frame[0])")
                queue.run(for: connection) { [self] in
                    if !connection.loop.isCurrent, frame[0] == 1 { wake.sleep() }
                    note("ran \(frame[0])")
                } isLong: {
                    true
                }
                connection.loop.execute { wake.wake() }
            }
        }
        let client = try TestClient(port: listener.endpoint.port)
        try client.send(raw: Bytes([0, 0, 0, 1, 1, 0, 0, 0, 1, 2]))
        try withExtendedLifetime(client) { try expect(["read 1", "ran 1", "read 2", "ran 2"]) }
    }

    @Test("only a job of the queue is on it, and `execute` never runs one inside the call")
    func current() throws {
        other.execute { [self] in
            queue.run { [self] in note("in a job: \(queue.isCurrent)") }
            note("after it: \(queue.isCurrent)")
            queue.execute { [self] in note("at home: \(queue.isCurrent && home.isCurrent)") }
        }
        try expect(["in a job: true", "after it: false", "at home: true"])
    }

    @Test("timers run in the order of their deadlines, also one that is set after a later one")
    func timers() throws {
        queue.run { [self] in
            _ = queue.schedule(at: queue.now.adding(milliseconds: 1 << 40)) { [weak self] in
                self?.note("never")
            }
            let now = queue.now
            _ = queue.schedule(at: now.adding(milliseconds: 8)) { self.note("second") }
            _ = queue.schedule(at: now.adding(milliseconds: 2)) { [self] in
                note("first")
                _ = queue.schedule(at: now.adding(milliseconds: 9)) { self.note("third") }
            }
        }
        try expect(["first", "second", "third"])
    }

    @Test("a timer that is cancelled while it waits for the queue does not run")
    func cancelled() throws {
        other.execute { [self] in
            queue.run { [self] in
                let alarm = queue.schedule(at: queue.now) { [self] in note("cancelled") }
                let (time, wake) = (queue.now, WakeUp())
                _ = queue.schedule(at: time) { [self] in note("kept") }
                home.execute { [self] in
                    _ = home.schedule(at: time.adding(milliseconds: 5)) { wake.wake() }
                }
                wake.sleep()
                queue.cancel(alarm)
            }
        }
        try expect(["kept"])
    }
}
