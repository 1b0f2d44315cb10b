internal import ApusEvents
internal import ApusPrimitives
internal import ApusRecordFormat
internal import LogCore
internal import Synchronization

/// Applies the log to an instance's machine. It loads a snapshot at the start, and when the log has been trimmed past it.
///
/// Each read begins at the record that was applied last, and goes on only if that is still the same.
struct Follower<State: ReplicatedState> {
    /// Something seems to be lost, but a former leader or a broker that lags would look the same.
    private struct Suspicion: Error { let finding: String }

    private let instance: Instance<State>
    private let snapshotter: Snapshotter<State>
    private var topics: StateTopics { instance.topics }
    /// The last finding, after which the leaders have proved themselves.
    private var suspected: String?
    /// How many attempts in a row have found the commands' topic missing.
    private var misses: Int64 = 0
    private static var pauseMilliseconds: Int64 { 100 }

    init(_ instance: Instance<State>, _ snapshotter: Snapshotter<State>) {
        self.instance = instance
        self.snapshotter = snapshotter
    }

    /// Throws why the instance has to stop.
    mutating func run() async throws {
        let deadline = instance.runtime.now.adding(milliseconds: instance.timeout)
        while true {
            do { try await attempt() } catch let error as EventLogError where !error.isPermanent {
                if !instance.progress.value.hasLoaded, instance.runtime.now > deadline {
                    throw error
                }
                try note(error)
            }
            try await instance.runtime.sleep(milliseconds: Self.pauseMilliseconds)
        }
    }

    private mutating func attempt() async throws {
        do {
            let start = try await topics.start(of: topics.commands)
            misses = 0
            let position = instance.machine.withLock { $0.ledger.position }
            if position == 0 || position <= start { try await load(start: start) }
            try await follow(start: start)
        } catch let suspicion as Suspicion {
            if suspicion.finding == suspected { throw topics.lostHistory(suspicion.finding) }
            try await topics.proveLeaders()
            suspected = suspicion.finding
        }
    }

    private mutating func note(_ error: EventLogError) throws {
        instance.changeCalls { calls in
            calls.trouble = error
            return []
        }
        misses = error.kind == .unknownTopic && instance.progress.value.hasLoaded ? misses + 1 : 0
        if misses * Self.pauseMilliseconds > instance.options.missingTopicMilliseconds {
            throw topics.lostHistory("\(topics.commands) does not exist")
        }
    }

    private func load(start: Int64) async throws {
        try await topics.ensure(topics.snapshots)
        guard let snapshot = try await topics.newestSnapshot(atLeast: start + 1) else {
            if start == instance.machine.withLock({ $0.ledger.position }) { return }
            throw Suspicion(
                finding:
                    "\(topics.commands) begins at offset \(start), and \(topics.snapshots) has no "
                    + "whole snapshot that reaches so far")
        }
        let (loaded, topicID) = try await instance.runtime.offloading { [topics] in
            try snapshot.decode(State.self, of: topics)
        }
        guard instance.machine.withLock({ loaded.ledger.continues($0.ledger) }) else {
            throw topics.lostHistory(
                "\(topics.snapshots) has a snapshot that lacks commands which this instance has applied"
            )
        }
        if try await topics.backend.describe(topics.commands).id.exact != topicID.exact {
            topics.backend.reportLoss(
                "\(topics.commands) has another id than at the last snapshot, so it was restored or "
                    + "copied; commands that came after the copy are not in \(topics.name)")
        }
        instance.machine.withLock { $0 = loaded }
        let reached = reached
        instance.changeCalls { calls in
            calls.advance(to: reached)
            return calls.jumped(to: loaded.ledger)
        }
        instance.progress.update { $0.changes += 1 }
    }

    private func follow(start: Int64) async throws {
        let (position, last) = instance.machine.withLock { ($0.ledger.position, $0.ledger.anchor) }
        if position > 0, try await topics.end(of: topics.commands) < position {
            throw Suspicion(
                finding:
                    "\(topics.commands) ends before offset \(position), which the state has reached"
            )
        }
        // Somebody may have deleted exactly the records that have been applied.
        var anchor = position > start ? last : nil
        var checkedAt = instance.runtime.now
        instance.progress.update { $0.hasLoaded = true }
        try await topics.read(topics.commands, from: max(position - 1, start), until: .cancelled) {
            var records = $0[...]
            if anchor != nil, let first = records.popFirst() {
                guard first.offset == position - 1, first.digest == anchor.take() else {
                    throw topics.lostHistory(
                        "offset \(position - 1) of \(topics.commands) is not the record that the state has applied"
                    )
                }
            }
            if !records.isEmpty, let error = apply(records) { throw error }
            if !records.isEmpty { checkedAt = instance.runtime.now }
            // A consumer of a deleted topic waits for it, and only reports that it has no records.
            let silence = instance.runtime.now.milliseconds(since: checkedAt)
            guard silence > instance.options.missingTopicMilliseconds else { return true }
            checkedAt = instance.runtime.now
            _ = try await topics.backend.describe(topics.commands)
            return true
        }
    }

    /// Returns the error of a record that cannot be applied. Those before it have been.
    private func apply(_ records: ArraySlice<LogRecord>) -> (any Error)? {
        var effects: [StateMachine<State>.Effect] = []
        var failure: (any Error)?
        var hasChanged = false
        do {
            for record in records {
                try instance.machine.withLock { machine in
                    let (position, count) = (machine.ledger.position, machine.commandCount)
                    if record.offset - position >= OffsetGap.unit {
                        effects.append(
                            .warning(
                                "the brokers have marked a loss before offset \(record.offset) of "
                                    + "\(topics.commands), so \(topics.name) may lack commands"))
                    }
                    try machine.apply(.init(record), own: instance.writer, into: &effects)
                    if machine.commandCount != count { hasChanged = true }
                }
            }
        } catch let error as EventLogError where error.kind == .lostHistory {
            failure = topics.lostHistory(error.message)
        } catch {
            failure = error
        }
        carryOut(effects)
        if hasChanged { instance.progress.update { $0.changes += 1 } }
        return failure
    }

    /// Callers go on last, so that `close` finds the work that their batch has caused.
    private func carryOut(_ effects: [StateMachine<State>.Effect]) {
        for effect in effects {
            switch effect {
            case .applied: break
            case .checkpoint(let machine, let isOwn):
                snapshotter.add(.checkpoint(machine, isOwn: isOwn))
            case .announced(let stored, let previous):
                snapshotter.add(.announced(stored, previous: previous))
            case .warning(let message): topics.backend.reportLoss(message)
            }
        }
        let reached = reached
        instance.changeCalls { calls in
            calls.advance(to: reached)
            var endings: Instance<State>.Calls.Endings = []
            for case .applied(instance.writer, let sequence, let outcomes) in effects {
                endings += calls.applied(sequence: sequence, outcomes)
            }
            return endings
        }
    }

    private var reached: LogPosition {
        instance.machine.withLock { machine in
            let schedule = machine.ledger.snapshots
            let isDue = schedule.isDue(
                afterBytes: instance.options.snapshotBytes, time: machine.ledger.time,
                isLatestLost: snapshotter.hasLost(schedule.latest))
            return LogPosition(
                history: machine.ledger.history, position: machine.ledger.position,
                wantsCheckpoint: isDue)
        }
    }
}
