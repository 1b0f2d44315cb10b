import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusEventsState

/// Adding is not idempotent, so a command that is applied twice shows.
struct Counter: ReplicatedState {
    var total = 0

    mutating func apply(_ amount: Int) -> Int {
        total += amount
        return total
    }
}

enum Backend: CaseIterable { case store, node }

/// A log, and the warnings that it has given.
final class Rig: Sendable {
    private let lines = Mutex<[String]>([])
    private let made = Mutex<EventLog?>(nil)

    var log: EventLog { made.withLock { $0! } }

    func hasWarned(_ words: String) -> Bool {
        lines.withLock { $0.contains { $0.contains(words) } }
    }

    static func with(
        _ backend: Backend, settings: [String: String] = [:], _ body: (Rig) async throws -> Void
    ) async throws {
        let rig = Rig()
        defer { rig.made.withLock { $0 = nil } }
        if backend == .store {
            var options = LogStore.Options()
            options.onMessage = { _, line in rig.lines.withLock { $0.append(line) } }
            let store = try LogStore.inMemory(options: options)
            rig.made.withLock { $0 = store.log }
            try await body(rig)
            return try await store.close()
        }
        var options = nodeOptions
        options.onMessage = { _, line in rig.lines.withLock { $0.append(line) } }
        let node = try await Node.temporary(settings, options: options)
        rig.made.withLock { $0 = node.log }
        try await body(rig)
        await node.stop()
    }

    func start<State: ReplicatedState>(_ state: State, snapshotBytes: Int = 1 << 20) async throws
        -> Replicated<State>
    {
        try await log.replicate(state, as: "s", options: stateOptions(snapshotBytes: snapshotBytes))
    }

    func firstOffset(of topic: String) async throws -> Int64 {
        try await log.backend.offsets(of: topic, at: .earliest)[0]
    }

    /// Adds ones until the commands' topic begins after this offset. Returns the total.
    @discardableResult
    func addUntilTrimmed(_ counter: Replicated<Counter>, past offset: Int64 = 0) async throws -> Int
    {
        var total = 0
        try await eventually {
            total = try await counter.submit(1)
            return try await firstOffset(of: "s-commands") > offset
        }
        return total
    }
}

var nodeOptions: Node.Options {
    var options = Node.Options()
    options.timeout = .seconds(HangDeadline.seconds)
    return options
}

func stateOptions(snapshotBytes: Int = 1 << 20) -> ReplicatedStateOptions {
    var options = ReplicatedStateOptions()
    options.timeout = .seconds(HangDeadline.seconds)
    options.snapshotBytes = snapshotBytes
    options.missingTopicMilliseconds = 300
    return options
}

/// Checks that `body` throws this kind of error, with these words.
func expect(
    _ kind: EventLogError.Kind, _ words: String = "",
    at location: SourceLocation = #_sourceLocation,
    _ body: () async throws -> Void
) async {
    let error = await #expect(throws: EventLogError.self, sourceLocation: location) {
        try await body()
    }
    let message = error?.message ?? ""
    #expect(error?.kind == kind, "\(message)", sourceLocation: location)
    #expect(words.isEmpty || message.contains(words), "\(message)", sourceLocation: location)
}

extension Replicated {
    func awaitSnapshot() async throws {
        try await eventually { instance.machine.withLock { $0.ledger.snapshots.latest != nil } }
    }

    /// Returns by throwing why the instance has stopped.
    func awaitStop() async throws {
        for try await _ in changes({ _ in }) {}
    }
}
