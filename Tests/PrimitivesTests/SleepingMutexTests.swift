internal import ApusPrimitives
internal import Dispatch
internal import Testing

@Suite struct SleepingMutexTests {
    @Test("threads have the value one at a time")
    func exclusion() {
        let counter = SleepingMutex(0)
        DispatchQueue.concurrentPerform(iterations: 4) { _ in
            for _ in 0..<50_000 { counter.withLock { $0 += 1 } }
        }
        let total = counter.withLock { $0 }
        #expect(total == 200_000)
    }

    @Test("a throw frees the lock")
    func throwing() {
        let counter = SleepingMutex(1)
        try? counter.withLock { _ in throw CancellationError() }
        let value = counter.withLock { $0 }
        #expect(value == 1)
    }
}
