internal import ApusPrimitives

/// Takes some changes from their arrival to their answers. Performs no I/O: the driver carries out
/// each `Step`, and passes what came of it to `receive`.
///
/// There is no leader. All instances use one transactional id, so the broker fences:
///
/// 1. Take a new epoch, which ends any other instance's transaction.
/// 2. Read to the end of the log, and decide.
/// 3. Write, and read up to the first written record. Abort if the decision has missed a record. That
///    happens if a deposed leader gave the log's end, or if somebody writes without a transaction.
/// 4. Commit, read the records back, and answer.
///
/// After a failure it waits a random time and begins again. Changes that need no record take no epoch.
///
/// Invariant: records are committed only if they were decided on exactly the records before them.
struct WriteRound {
    enum Step {
        /// Read to the present end of the log. Leads to `read`.
        case catchUp
        /// Leads to `read`.
        case read(to: Int64)
        /// Begin a transaction with a new epoch. Leads to `done`.
        case takeEpoch
        /// Leads to `written`.
        case write([StoredRecord])
        /// These three lead to `done`. An abort need not succeed, because the next epoch ends the
        /// transaction.
        case commit, abort
        case pause(milliseconds: Int64)
        /// The end, with an outcome for each change.
        case answer([ChangeOutcome])
    }

    enum Event {
        case done
        case read(LogReplica)
        case written(offsets: ClosedRange<Int64>)
        /// Another attempt may succeed. A commit that fails like this may have taken effect.
        case interrupted(String)
        /// No attempt will succeed.
        case refused(RegistryError)
    }

    private enum Phase {
        /// The changes need no record, unless the replica was behind.
        case confirming
        case takingEpoch, deciding, writing
        case verifying(ClosedRange<Int64>)
        case committing(ClosedRange<Int64>)
        case readingBack(to: Int64)
        /// Aborting or pausing.
        indirect case waiting(then: Phase, Step)
        case finished
    }

    private let changes: [Change]
    private let rules: RegistryRules
    private let deadline: MonotonicTime
    private let random: any RandomSource
    private var phase = Phase.confirming
    private var draft: Draft
    /// What `draft` was decided on.
    private var basis: LogReplica.Revision
    /// The last attempt that may have committed. Deciding its changes again would refuse a deletion
    /// that has just succeeded.
    private var doubt: (offset: Int64, reading: Int, outcomes: [ChangeOutcome])?
    private var backoff = Backoff(10...500)
    private(set) var retries = 0

    /// - Parameter first: the changes, as decided on `replica`.
    init(
        _ changes: [Change], first: Draft, on replica: LogReplica, deadline: MonotonicTime,
        random: any RandomSource
    ) {
        precondition(changes.count == first.outcomes.count, "a draft of other changes")
        (self.changes, self.deadline, self.random) = (changes, deadline, random)
        (draft, rules, basis) = (first, first.rules, replica.revision)
    }

    mutating func start() -> Step {
        draft.records.isEmpty ? enter(.confirming, .catchUp) : enter(.takingEpoch, .takeEpoch)
    }

    mutating func receive(_ event: Event, now: MonotonicTime) -> Step {
        switch (phase, event) {
        case (.waiting(let next, let step), _): return enter(next, step)
        case (_, .interrupted(let reason)): return retry(because: reason, now: now)
        case (_, .refused(let error)): return finish(changes.map { _ in .failure(error) })
        case (.confirming, .read(let replica)):
            decide(on: replica)
            return draft.records.isEmpty ? finish(draft.outcomes) : start()
        case (.takingEpoch, .done): return enter(.deciding, .catchUp)
        case (.deciding, .read(let replica)):
            if let doubt, doubt.reading == replica.revision.reading,
                replica.hasReplayed(doubt.offset)
            {
                return finish(doubt.outcomes)
            }
            decide(on: replica)
            if draft.records.isEmpty { return finish(draft.outcomes) }
            return enter(.writing, .write(draft.records))
        case (.writing, .written(let offsets)):
            return enter(.verifying(offsets), .read(to: offsets.lowerBound))
        case (.verifying(let offsets), .read(let replica)):
            guard replica.revision == basis, replica.position == offsets.lowerBound else {
                return retry(because: "somebody else keeps writing to the topic", now: now)
            }
            doubt = (offsets.lowerBound, basis.reading, draft.outcomes)
            return enter(.committing(offsets), .commit)
        case (.committing(let offsets), .done):
            let end = offsets.upperBound + 1
            return enter(.readingBack(to: end), .read(to: end))
        case (.readingBack, .read): return finish(draft.outcomes)
        default: preconditionFailure("an event that the last step cannot lead to")
        }
    }

    private mutating func decide(on replica: LogReplica) {
        if replica.revision == basis { return }
        (draft, basis) = (Draft(replica.state, rules: rules), replica.revision)
        for change in changes { draft.decide(change) }
    }

    private mutating func retry(because reason: String, now: MonotonicTime) -> Step {
        let pause = 1 + Int64(random.next() % UInt64(backoff.next()))
        guard now.adding(milliseconds: pause) < deadline else {
            return finish(changes.map { _ in .failure(.timedOut(reason)) })
        }
        retries += 1
        let next: Phase =
            switch phase {
            case .confirming: .waiting(then: .confirming, .catchUp)
            case .readingBack(let end): .waiting(then: phase, .read(to: end))
            default: .waiting(then: .takingEpoch, .takeEpoch)
            }
        return leave(for: next, .pause(milliseconds: pause))
    }

    private mutating func finish(_ outcomes: [ChangeOutcome]) -> Step {
        leave(for: .finished, .answer(outcomes))
    }

    /// Aborts first if a transaction is open.
    private mutating func leave(for next: Phase, _ step: Step) -> Step {
        switch phase {
        case .deciding, .writing, .verifying: enter(.waiting(then: next, step), .abort)
        default: enter(next, step)
        }
    }

    private mutating func enter(_ next: Phase, _ step: Step) -> Step {
        phase = next
        return step
    }
}
