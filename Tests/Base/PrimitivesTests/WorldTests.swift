import ApusPrimitives
import ApusTestSupport
import Dispatch
import Synchronization
import Testing

@Suite("The world's small parts")
struct WorldTests {
    @Test("the monotonic clock does not go back")
    func monotonic() {
        let clock = PosixClock()
        var last = clock.monotonic()
        for _ in 0..<1000 {
            let now = clock.monotonic()
            #expect(now >= last)
            last = now
        }
    }

    @Test("a time far ahead is the last one there is, not one in the past")
    func saturation() {
        let now = MonotonicTime(nanoseconds: 1_000)
        #expect(now.adding(milliseconds: 2).nanoseconds == 2_001_000)
        #expect(now.adding(milliseconds: .max).nanoseconds == .max)
        #expect(now.adding(milliseconds: 2).milliseconds(since: now) == 2)
    }

    @Test("names in a line of the log can neither move a terminal's cursor nor begin a line")
    func printableLines() {
        let line = "group '\u{1b}[2Jä\n2026-12-22T00:00:00Z error forged'\u{9b}"
        #expect(
            line.printable == "group '\\u{1b}[2Jä\\u{a}2026-12-22T00:00:00Z error forged'\\u{9b}")
    }

    @Test("a lane refuses a job beyond its bound, and takes one again later")
    func backgroundBound() {
        let work = BackgroundThreads(limit: 2)
        let release = DispatchSemaphore(value: 0)
        let done = DispatchSemaphore(value: 0)
        for _ in 0..<2 {
            #expect(
                work.submit(to: .loading) {
                    release.wait()
                    done.signal()
                })
        }
        #expect(!work.submit(to: .loading) {})
        release.signal()
        release.signal()
        done.wait()
        done.wait()
        // A place is given back just after the job's last statement.
        while !work.submit(to: .loading, { done.signal() }) {}
        done.wait()
    }

    @Test("jobs that block hold up no other lane, however many they are")
    func lanes() {
        let work = BackgroundThreads()
        let release = DispatchSemaphore(value: 0)
        let done = DispatchSemaphore(value: 0)
        // A shared pool that adds a thread a second would need more than a minute.
        let blocked = 100
        for _ in 0..<blocked {
            #expect(
                work.submit(to: .maintenance) {
                    release.wait()
                    done.signal()
                })
        }
        for lane in BackgroundLane.allCases where lane != .maintenance {
            let ran = DispatchSemaphore(value: 0)
            #expect(work.submit(to: lane) { ran.signal() })
            #expect(
                ran.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success, "\(lane)")
        }
        for _ in 0..<blocked { release.signal() }
        for _ in 0..<blocked { done.wait() }
    }

    @Test("what waits is run after the last reference has gone, and then the threads end")
    func lastReference() throws {
        let files = PosixFileSystem()
        let threads = Mutex<Set<String>>([])
        let release = DispatchSemaphore(value: 0)
        let done = DispatchSemaphore(value: 0)
        let count = 20
        do {
            let work = BackgroundThreads()
            for _ in 0..<count {
                #expect(
                    work.submit(to: .lookup) {
                        release.wait()
                        // It begins with the thread's number and a blank.
                        let status = try? files.open("/proc/thread-self/stat", .read)
                            .read(count: 12, at: 0).text
                        let number = status?.split(separator: " ").first
                        threads.withLock { _ = $0.insert(number.map(String.init) ?? "unknown") }
                        done.signal()
                    })
            }
        }
        for _ in 0..<count { release.signal() }
        for _ in 0..<count { done.wait() }
        let clock = PosixClock()
        let limit = clock.monotonic().adding(milliseconds: HangDeadline.milliseconds)
        for thread in threads.withLock({ $0 }) {
            #expect(thread != "unknown")
            var isThere = true
            while isThere, clock.monotonic() < limit {
                clock.pause(milliseconds: 1)
                isThere = try files.attributes("/proc/self/task/\(thread)") != nil
            }
            #expect(!isThere, "thread \(thread)")
        }
    }

    @Test("offsets and epochs compare by number")
    func identifiers() {
        #expect(Offset(5).advanced(by: 3) == Offset(8))
        #expect(Offset(8).distance(from: Offset(5)) == 3)
        #expect(LeaderEpoch.none < .zero)
        #expect("\(TopicPartition(topic: "t", partition: PartitionIndex(3)))" == "t-3")
    }
}
