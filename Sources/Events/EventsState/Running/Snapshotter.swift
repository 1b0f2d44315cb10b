internal import ApusEvents
internal import ApusPrimitives
internal import Synchronization

/// Does what follows from checkpoints, beside the follower: it takes digests and compares them, writes this instance's snapshots,
/// and trims the topics once such a snapshot is announced.
///
/// Bound: one waiting job of each kind. A newer one replaces it.
final class Snapshotter<State: ReplicatedState>: Sendable {
    enum Job: Sendable {
        case checkpoint(StateMachine<State>, isOwn: Bool)
        case announced(StoredSnapshot, previous: StoredSnapshot?)

        fileprivate var isCheckpoint: Bool { if case .checkpoint = self { true } else { false } }
    }

    private struct Jobs {
        var waiting: [Job] = []
        var isBusy = false
    }

    private static var watchMilliseconds: Int64 { 10_000 }

    private let instance: Instance<State>
    private var topics: StateTopics { instance.topics }
    private let jobs = Watched(Jobs())
    /// The position of a snapshot that is gone.
    private let lostPosition = Atomic<Int64>(0)

    init(_ instance: Instance<State>) { self.instance = instance }

    func add(_ job: Job) {
        jobs.update { jobs in
            jobs.waiting.removeAll { $0.isCheckpoint == job.isCheckpoint }
            jobs.waiting.append(job)
        }
    }

    func hasLost(_ snapshot: StoredSnapshot?) -> Bool {
        snapshot?.position == lostPosition.load(ordering: .relaxed)
    }

    func waitUntilIdle() async throws {
        try await jobs.wait { $0.waiting.isEmpty && !$0.isBusy ? () : nil }
    }

    /// Throws why the instance has to stop.
    func run() async throws {
        var own: (position: Int64, digest: Digest)?
        while true {
            let job = try await jobs.wait { jobs -> Job? in
                jobs.isBusy = !jobs.waiting.isEmpty
                return jobs.isBusy ? jobs.waiting.removeFirst() : nil
            }
            defer { jobs.update { $0.isBusy = false } }
            switch job {
            case .checkpoint(let machine, let isOwn):
                try await reporting("take a snapshot of \(topics.name), so its log grows") {
                    let state = try await instance.runtime.offloading {
                        try CBOR.encoding(machine.state)
                    }
                    own = (machine.ledger.position, Digest(of: state))
                    if isOwn { try await write(machine.ledger, state: state) }
                }
            case .announced(let stored, let previous) where stored.writer == instance.writer:
                guard let previous else { continue }
                try await reporting("trim the topics of \(topics.name)") {
                    try await topics.trim(before: previous)
                }
            case .announced(let stored, _):
                guard let own, own.position == stored.position, own.digest != stored.digest else {
                    continue
                }
                try await reporting("compare \(topics.name) with another instance's") {
                    try await compare(stored, with: own.digest)
                }
            }
        }
    }

    /// The next checkpoint tries again.
    private func reporting(_ purpose: String, _ body: () async throws -> Void) async throws {
        do { try await body() } catch let error as EventLogError
            where error.kind != .diverged && error.kind != .closed
        {
            try Task.checkCancellation()
            topics.backend.reportStall("cannot \(purpose): \(error.message)")
        }
    }

    private func write(_ ledger: Ledger, state: Bytes) async throws {
        try await topics.ensure(topics.snapshots)
        let facts = try await topics.backend.describe([topics.commands, topics.snapshots])
        let snapshot = try await instance.runtime.offloading {
            let snapshot = try Snapshot(ledger, state: state, topicID: facts[0].id)
            try CBOR.requireRoundTrip(of: state, as: State.self)
            return snapshot
        }
        let first = try await topics.write(
            snapshot, writer: instance.writer, position: ledger.position,
            chunkBytes: instance.options.chunkBytes)
        let stored = StoredSnapshot(
            position: ledger.position, topicID: facts[1].id, firstOffset: first,
            writer: instance.writer, size: snapshot.bytes.count, digest: Digest(of: state),
            replacesLost: hasLost(ledger.snapshots.latest))
        try await instance.call(.snapshot(stored: stored))
    }

    /// Another version of the program may encode an equal state differently. So its snapshot is encoded again as this version would.
    private func compare(_ stored: StoredSnapshot, with own: Digest) async throws {
        let found = try await topics.readSnapshot(from: stored.firstOffset) {
            $0.writer == stored.writer && $0.position == stored.position
        }
        guard let snapshot = found?.snapshot else {
            throw EventLogError(.unavailable, "its snapshot is not whole")
        }
        let theirs = try await instance.runtime.offloading { [topics] in
            Digest(of: try CBOR.encoding(try snapshot.decode(State.self, of: topics).machine.state))
        }
        if theirs == own { return }
        throw EventLogError(
            .diverged,
            "its \(State.self) differs from another instance's before offset \(stored.position) of "
                + "\(topics.commands). Either apply is not deterministic, or the instances differ in their code or "
                + "their initial value. A new start takes the other's state")
    }

    private var latest: StoredSnapshot? { instance.machine.withLock { $0.ledger.snapshots.latest } }

    /// If the latest snapshot is deleted, or the commands after it, only the running instances have the state. They then write it again.
    func watchTopic() async throws {
        while true {
            try await instance.runtime.sleep(
                milliseconds: min(Self.watchMilliseconds, instance.options.missingTopicMilliseconds)
            )
            do {
                guard let latest, try await !topics.has(latest) else { continue }
                // This instance may only be behind, and the snapshot trimmed.
                try await instance.call(nil)
                guard self.latest?.position == latest.position else { continue }
                if lostPosition.exchange(latest.position, ordering: .relaxed) != latest.position {
                    topics.backend.reportLoss(
                        "records that a start of \(topics.name) needs have been deleted, so it gets a new snapshot"
                    )
                }
                // The first batch lets the follower see that a checkpoint is due, and the second asks for it.
                for _ in 0..<2 { try await instance.call(nil) }
            } catch is EventLogError {
                // The follower reports the cluster's troubles.
            }
        }
    }
}
