package import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// The arguments of an `append` that has to wait for the end of a hold.
package struct HeldWrite: Sendable {
    let batches: Bytes
    let acks: Int16
    let now: Timestamp
    let terms: AppendTerms

    package init(_ batches: Bytes, acks: Int16, now: Timestamp, on terms: AppendTerms) {
        // A short slice would keep the whole buffer that it was read into, and its connection counts only the slice.
        self.batches = batches.count < 32 << 10 ? Bytes(batches.array) : batches
        self.acks = acks
        self.now = now
        self.terms = terms
    }
}

/// Those who wait while the machine's `Intake` holds writes.
///
/// Bound: connections limit their requests without a response, and a hold lasts for seconds.
struct HoldWaits: Sendable {
    struct Producer: Sendable {
        /// Called under the lock. nil once the request has ended, so that its records are not kept here.
        let write: @Sendable () -> HeldWrite?
        let header: RecordBatchHeader?
        let complete: @Sendable (Result<AppendResult, Refusal>) -> Void
    }

    /// Requests of the controller that wait until the hold is drained.
    var controllers: [Partition.CommitWait] = []
    /// In the order of their arrival.
    var producers: [Producer] = []
}

/// A planned change of leader.
///
/// Held writes are appended in their order if this broker still leads afterwards, and refused otherwise. Writes with acks=0,
/// markers and the coordinators' records go on, because nobody takes them for safe before they are replicated.
extension Partition {
    /// What `append` throws during a hold. The caller goes on with `appendAfterHold`.
    package static let holding = Refusal(
        .notLeaderOrFollower, "this broker is handing the partition over to another")

    /// Holds producers' writes until the leader epoch is over, or `endHold` finds that the deadline is.
    ///
    /// - Parameter done: called once, from any thread: when the hold is drained (nil), or when it ends before that.
    package func holdWrites(
        in epoch: LeaderEpoch, for successor: BrokerID, until deadline: MonotonicTime,
        _ done: @escaping @Sendable (Refusal?) -> Void
    ) {
        perform { state, wakeups in
            let hasWritten = state.machine.servedLeader == context.node && state.lastAppend != .none
            let hold = Intake.Hold(
                epoch: epoch, deadline: deadline, successor: successor,
                end: hasWritten ? state.log.knownEndOffset : nil)
            step(.holdRequested(hold), &state, &wakeups)
            let wait = CommitWait(isWanted: nil, complete: done)
            guard case .draining = state.machine.intake else {
                return wakeups.commits.append((wait, nil))
            }
            state.held.controllers.append(wait)
        }
    }

    /// Takes writes again, unless a later request has prolonged the hold.
    package func endHold(dueAt deadline: MonotonicTime) { step(.holdExpired(deadline)) }

    /// The followers for which a hold still waits.
    package var followersDelayingHold: [BrokerID] { withState { $0.machine.followersDelayingHold } }

    /// As `append`, after the writes that were held earlier.
    ///
    /// - Parameters:
    ///   - write: may be called under the partition's lock. Once it returns nil, nothing is appended.
    ///   - done: called once, from any thread, maybe this one.
    package func appendAfterHold(
        _ write: @escaping @Sendable () -> HeldWrite?,
        _ done: @escaping @Sendable (Result<AppendResult, Refusal>) -> Void
    ) {
        let header = write().flatMap { try? RecordBatchHeader(reading: $0.batches) }
        perform { state, wakeups in
            state.held.producers.append(.init(write: write, header: header, complete: done))
            if !state.machine.isHolding { releaseHeld(&state, &wakeups) }
        }
    }

    @inline(never) func requireNoHold(_ terms: AppendTerms) throws(Refusal) {
        if case .marker = terms.transaction { return }
        if terms.generation == nil { throw Self.holding }
    }

    @inline(never) func noteDrained(_ state: inout State, _ wakeups: inout Wakeups) {
        wakeups.commits += exchange(&state.held.controllers, with: []).map { ($0, nil) }
    }

    /// Appends all held writes in one hold of the lock, so that no later one overtakes them.
    @inline(never) func releaseHeld(_ state: inout State, _ wakeups: inout Wakeups) {
        let held = exchange(&state.held, with: HoldWaits())
        wakeups.commits += held.controllers.map { ($0, Self.holding) }
        for producer in held.producers {
            wakeups.commits.append((append(producer, &state, &wakeups), nil))
        }
    }

    /// Returns what tells the producer of the result.
    private func append(
        _ producer: HoldWaits.Producer, _ state: inout State, _ wakeups: inout Wakeups
    ) -> CommitWait {
        do throws(Refusal) {
            guard let write = producer.write() else { throw Self.holding }
            let result = try append(
                write.batches, acks: write.acks, now: write.now, on: write.terms, &state, &wakeups)
            return CommitWait(isWanted: nil) { [self] _ in
                count(result, bytes: write.batches.count)
                producer.complete(.success(result))
            }
        } catch {
            let now = context.clock.monotonic()
            var refusal = error
            if let header = producer.header {
                if RefusedBatches.codes.contains(error.code) {
                    state.refused.note(header, error.code, at: now)
                } else if error.code == .outOfOrderSequenceNumber {
                    // Only a new request finds out whether the error holds.
                    refusal = Self.holding
                }
            }
            return CommitWait(isWanted: nil) { [refusal] _ in producer.complete(.failure(refusal)) }
        }
    }
}
