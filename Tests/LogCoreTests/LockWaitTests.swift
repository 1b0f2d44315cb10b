import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import Glibc
import Testing

@testable import LogCore

@Suite("Waiting for a store's lock")
struct LockWaitTests {
    private let directory: TemporaryDirectory
    private let path: String
    private let files = PosixFileSystem()

    init() throws {
        directory = try TemporaryDirectory(logs: "store")
        path = directory.path + "/store"
        try LogStore.open(path).close()
    }

    private func options(_ timeout: Duration) -> LogStore.Options {
        var options = LogStore.Options()
        options.lockTimeout = timeout
        return options
    }

    /// No store has taken this lock, so it counts as another process's.
    private func foreignLock() throws -> any FileLock {
        try #require(try files.lock(path + "/.lock"))
    }

    private func defaultTimeout(_ spelling: String? = nil) throws -> Duration {
        try LockWait(for: spelling ?? path, timeout: nil).defaultTimeout
    }

    @Test("twenty brief processes all write, with no setting")
    func briefProcesses() async throws {
        let path = Self.sharedPath(getpid())
        try? TemporaryDirectory.remove(path)
        defer { try? TemporaryDirectory.remove(path) }
        await withDiscardingTaskGroup { group in
            for _ in 0..<20 { group.addTask { await Self.appendInChild() } }
        }
        #expect(try await LogStore.open(path).topic("t").values.count == 20)
    }

    /// An exit test captures nothing, so it finds the store by its parent's id.
    private static func sharedPath(_ process: pid_t) -> String { "/tmp/apus-writers-\(process)" }

    private static func appendInChild() async {
        await #expect(processExitsWith: .success) {
            let store = try await LogStore.open(LockWaitTests.sharedPath(getppid()))
            try await store.openTopic("t").append("one")
            try await store.close()
        }
    }

    @Test("by default a store does not wait for this process, under any spelling")
    func sameProcess() throws {
        let store = try LogStore.open(path)
        #expect(try defaultTimeout() == .zero)
        #expect(try defaultTimeout(path + "/../store/") == .zero)
        try store.close()
        #expect(try defaultTimeout() > .zero)
    }

    @Test("by default a store waits longer while the lock changes hands")
    func turns() throws {
        try files.setModified(path + "/.lock", to: Timestamp(LogStore.now - 11_000))
        #expect(try defaultTimeout() == .seconds(10))
        try LogStore.open(path).close()
        #expect(try defaultTimeout() == .seconds(60))
    }

    @Test(
        "by default a store does not wait for a broker, but for a store that has come after it",
        arguments: [IntactIncarnations.fileName, "meta.properties"])
    func broker(file: String) throws {
        _ = try files.open(path + "/" + file, .create)
        try files.setModified(path + "/.lock", to: Timestamp(1000))
        try files.setModified(path + "/" + file, to: Timestamp(2000))
        #expect(try defaultTimeout() < .seconds(1))
        try withExtendedLifetime(foreignLock()) {
            #expect(storeError { _ = try LogStore.open(path) } == .locked(path: path + "/.lock"))
        }
        try LogStore.open(path).close()
        #expect(try defaultTimeout() >= .seconds(10))
    }

    @Test("a given time is waited in full", arguments: [Duration.zero, .milliseconds(30)])
    func givenTime(timeout: Duration) throws {
        let store = try LogStore.open(path)
        let start = SuspendingClock.now
        let error = storeError { _ = try LogStore.open(path, options: options(timeout)) }
        #expect(error == .locked(path: path + "/.lock"))
        #expect(start.duration(to: .now) >= timeout)
        try store.close()
    }

    @Test("with a given time, tasks of one process take turns")
    func tasks() async throws {
        let options = options(.seconds(HangDeadline.seconds))
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<8 {
                group.addTask { [path] in
                    let store = try await LogStore.open(path, options: options)
                    try await store.openTopic("t").append("one")
                    try await store.close()
                }
            }
            try await group.waitForAll()
        }
        #expect(try await LogStore.open(path).topic("t").values.count == 8)
    }

    @Test("cancelling the task ends its wait")
    func cancelled() async throws {
        let (lock, options) = (try foreignLock(), options(.seconds(Int64.max)))
        let task = Task { [path] in try await LogStore.open(path, options: options) }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
        withExtendedLifetime(lock) {}
    }
}
