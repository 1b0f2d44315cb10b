import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

/// What a call's closures capture. It is released only if the call has let go of all of them.
final class LeakProbe: Sendable {
    enum Ending: CaseIterable { case returns, fails, isCancelled }

    let ending: Ending
    /// No other call has this name.
    let name: String
    private let wasReached = Watched(false)

    init(_ name: String, _ ending: Ending = .returns) {
        self.name = "\(name)-\(ending)"
        self.ending = ending
    }

    var stop: StopPoint { ending == .isCancelled ? .cancelled : .end }
    var end: ReadEnd { ending == .isCancelled ? .never : .end }

    /// A handler calls this. It throws if the call is to fail.
    func reach() throws {
        wasReached.update { $0 = true }
        if ending == .fails { throw Failure() }
    }

    /// Like `reach`, and then it waits for the cancellation if there is to be one.
    func hold() async throws {
        try reach()
        if ending == .isCancelled { try await wasReached.wait { _ in Void?.none } }
    }

    /// Lets the call end in each of these ways, and checks that its probe is released.
    static func check(
        _ name: String, _ endings: [Ending] = Ending.allCases,
        _ call: @escaping @Sendable (LeakProbe) async throws -> Void
    ) async throws {
        for ending in endings {
            weak var watched: LeakProbe?
            do {
                let probe = LeakProbe(name, ending)
                watched = probe
                await recordingErrors(of: name) { try await probe.run(call) }
            }
            await recordingErrors(of: name) {
                try await eventually("\(name) keeps a closure after it \(ending)") {
                    watched == nil
                }
            }
        }
    }

    private func run(_ call: @escaping @Sendable (LeakProbe) async throws -> Void) async throws {
        let task = Task { try await call(self) }
        switch ending {
        case .returns: try await task.value
        case .fails: await #expect(throws: Failure.self, "\(name)") { try await task.value }
        case .isCancelled:
            try await eventually(name) { wasReached.value }
            task.cancel()
            do { try await task.value } catch is CancellationError {} catch let error as KafkaError
                where error.kind == .cancelled
            {
                // The cancellation has met a commit, whose outcome is unknown.
            }
        }
    }
}

/// The threads and descriptors of a process in which no other test runs.
struct ProcessResources {
    private let threads: Set<String>
    private let descriptors: Set<String>

    private init() throws {
        let files = PosixFileSystem()
        let all = try files.list("/proc/self/task").compactMap { id in
            files.systemFile("/proc/self/task/\(id)/comm").map { "\(id) \($0)" }
        }
        // Dispatch's threads come and go as they like. They are named after their last queue.
        threads = Set(
            all.filter { name in
                !["qos", "DispatchWorker", "apus.store."].contains { name.contains($0) }
            })
        // Dispatch keeps a timer for each clock from its first use on. Apus creates none.
        descriptors = Set(
            try files.list("/proc/self/fd").filter {
                files.systemFile("/proc/self/fdinfo/\($0)")?.contains("clockid:") != true
            })
    }

    /// Checks that `body` leaves no thread and no descriptor, and releases its probe.
    static func check(_ name: String, _ body: @escaping @Sendable (LeakProbe) async throws -> Void)
        async throws
    {
        // Dispatch opens its own descriptors for the first timer.
        try await Task.sleep(for: .milliseconds(1))
        let before = try ProcessResources()
        try await LeakProbe.check(name, [.returns], body)
        var after = before
        await recordingErrors(of: name) {
            try await eventually("\(name) began with \(before), and leaves \(after)") {
                after = try ProcessResources()
                return after.threads.count <= before.threads.count
                    && after.descriptors.count <= before.descriptors.count
            }
        }
    }
}

/// Only an issue's comment reaches the parent of an exit test, so the error goes there.
private func recordingErrors(of name: String, _ body: () async throws -> Void) async {
    do { try await body() } catch { Issue.record("\(name): \(error)") }
}
