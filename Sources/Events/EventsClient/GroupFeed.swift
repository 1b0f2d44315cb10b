internal import ApusClient
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// A `WorkFeed` on a member of a group.
///
/// The member uses the classic protocol with the range assignor. So equal partition numbers of all topics
/// meet in one member, and they all move at once. Each rebalance, each failed commit and each truncation of a
/// log ends the assignment.
/// For a job with state, it delivers nothing of an assignment until its `ShapeGate` allows that.
struct GroupFeed: WorkFeed {
    struct State: Sendable {
        var assignment = 0
        var isAssigned = false
        var isHeld = false
        /// The last assignment for which `begin` was called.
        var begun: Int?
        /// Whether the gate has allowed work on this assignment.
        var isCleared = false
        /// When to ask the gate again about this assignment; nil for at once.
        var nextCheck: MonotonicTime?
        /// Whether all partitions were paused for the gate, and records may have been dropped.
        var isHeldBack = false
        /// The last assignment whose positions were checked for truncations.
        var checked: Int?
        /// Whether the consumer has to go back, because a log was truncated or records were dropped.
        var mustRewind = false
        /// The positions of the last commit, if it has failed.
        var attempted: [KafkaPartition: GroupOffset] = [:]
        var hasCommitted = false
        var paused: Set<Place> = []
        var delivered: [KafkaPartition: GroupOffset] = [:]
        var failure: EventLogError?
        /// Commits that the cluster has refused since the last that it took.
        var refusals = 0
        var id: TransactionID
    }

    /// So many refusals in a row are not those of a rebalance.
    private static let refusalLimit = 10

    let records: RawRecords
    let session: Session
    let name: String
    let instance: String?
    let gate: ShapeGate?
    let stopsAtEnd: Bool
    let firstOffsets: [Place: Int64]
    let state: Watched<State>

    /// A named instance stays in its group when it stops. One that was not allowed to work must not,
    /// because its shape would hold up the others.
    func leaveIfRefused() {
        let last = state.value
        guard gate != nil, instance != nil, !last.hasCommitted else { return }
        if !(last.isCleared && Task.isCancelled) { records.consumer.withdraw() }
    }

    static func hooks(_ state: Watched<State>, isLease: Bool, _ runtime: EventRuntime)
        -> ConsumerHooks
    {
        let giveUp: ConsumerHooks.Rebalance = { _ in
            state.update { ($0.assignment, $0.isAssigned) = ($0.assignment + 1, false) }
            // The member must not join again before its round has ended: the round would commit in the
            // new generation. A new task, because the wait must not be cancelled.
            _ = try? await runtime.task { try await state.wait { $0.isHeld ? nil : () } }.value
        }
        return ConsumerHooks(
            assigned: { _ in
                state.update { state in
                    (state.assignment, state.isAssigned, state.paused) = (
                        state.assignment + 1, true, []
                    )
                    (state.isCleared, state.nextCheck) = (false, nil)
                }
            }, revoked: giveUp, lost: giveUp,
            dataLost: { loss in
                state.update { state in
                    if isLease {
                        state.assignment += 1
                    } else if loss.kind == .truncated {
                        state.mustRewind = true
                    } else {
                        state.failure = EventLogError(loss)
                    }
                }
            })
    }

    nonisolated(nonsending) func next(within milliseconds: Int64?) async throws -> Arrival {
        let batch = try await nextBatch(within: milliseconds)
        // While the loop holds records, no new assignment begins. So they are of this assignment, or the
        // partitions have been lost.
        let before = state.value
        if let failure = before.failure, !isPremature(failure) { throw failure }
        if let gate, !before.isCleared, try await !pass(gate, before) {
            return Arrival(assignment: before.assignment, positions: nil, records: [])
        }
        if needsCheck(before), try await !passTruncations(before) {
            return Arrival(assignment: before.assignment, positions: nil, records: [])
        }
        if gate == nil, !firstOffsets.isEmpty { skipToFirstOffsets() }
        let (owned, known) = (records.consumer.assignment, records.consumer.positions)
        let isComplete =
            before.isAssigned && owned.count == known.count
            && state.update { $0.assignment == before.assignment && !$0.mustRewind }
        state.update { $0.delivered = known }
        return Arrival(
            assignment: before.assignment,
            positions: isComplete ? Dictionary(known.map { ($0.place, $1.offset) }) { $1 } : nil,
            records: hasBegun(before) ? batch?.chunks ?? [] : [])
    }

    private nonisolated(nonsending) func nextBatch(within milliseconds: Int64?) async throws
        -> ConsumerBatch<KafkaBytes?, KafkaBytes?>?
    {
        do {
            // With a time limit, because positions pass markers without waking anybody.
            return try await translating {
                try await records.nextBatch(
                    within: .milliseconds(min(milliseconds ?? 100, 100)), limit: 1000)
            }
        } catch let error as EventLogError where isPremature(error) {
            try await session.runtime.sleep(milliseconds: 20)
            return nil
        }
    }

    private func needsCheck(_ state: State) -> Bool {
        state.isAssigned && (state.mustRewind || stopsAtEnd && state.checked != state.assignment)
    }

    private func hasBegun(_ state: State) -> Bool { gate == nil || state.begun == state.assignment }

    /// Until `begin`, it does not matter whether the log has the group's offsets.
    private func isPremature(_ error: EventLogError) -> Bool {
        error.kind == .offsetOutOfRange && !hasBegun(state.value)
    }

    func begin(_ assignment: Int, at offsets: [Place: Int64]) async throws -> Bool {
        guard hold(assignment: assignment) else { return false }
        defer { release() }
        let positions = records.consumer.positions
        for (place, offset) in offsets.sorted(by: { $0.key < $1.key })
        where positions[KafkaPartition(place)]?.offset != offset {
            // It fails only for a partition that has been lost meanwhile.
            try? records.consumer.seek(KafkaPartition(place), to: .offset(offset))
        }
        state.update { $0.begun = assignment }
        return true
    }

    private func skipToFirstOffsets() {
        for (partition, position) in records.consumer.positions.sorted(by: { $0.key < $1.key }) {
            guard let first = firstOffsets[partition.place], position.offset < first else {
                continue
            }
            // It fails only for a partition that has been lost meanwhile.
            try? records.consumer.seek(partition, to: .offset(first))
        }
    }

    /// Returns whether the batch that the loop holds may be delivered. It does not wait inside the group,
    /// because a rebalance waits for the loop's next call.
    private func pass(_ gate: ShapeGate, _ before: State) async throws -> Bool {
        let (consumer, runtime) = (records.consumer, session.runtime)
        guard before.isAssigned else { return false }
        var verdict = ShapeGate.Verdict.pause
        let isDue = before.nextCheck.map { $0 <= runtime.now } ?? true
        if isDue, let member = consumer.groupMetadata {
            verdict = try await gate.verdict(for: member.memberID)
        }
        let nextCheck = runtime.now.adding(milliseconds: before.nextCheck == nil ? 100 : 1000)
        let isCleared = state.update { state in
            let isCurrent = state.assignment == before.assignment
            if isCurrent, isDue {
                (state.isCleared, state.nextCheck) = (verdict == .work, nextCheck)
            }
            state.isHeldBack = !state.isCleared
            return state.isCleared
        }
        if verdict == .leave {
            consumer.withdraw()
            state.update { ($0.assignment, $0.isAssigned) = ($0.assignment + 1, false) }
            try await gate.waitAfterLeaving()
        } else if !isCleared {
            consumer.pause(consumer.assignment)
        } else if before.isHeldBack {
            consumer.seekToCommitted()
            consumer.resume(consumer.assignment.filter { !before.paused.contains($0.place) })
        }
        return isCleared && !before.isHeldBack
    }

    func pause(only places: Set<Place>) {
        let before = state.update { exchange(&$0.paused, with: places) }
        if before == places { return }
        records.consumer.pause(places.map(KafkaPartition.init))
        records.consumer.resume(before.subtracting(places).map(KafkaPartition.init))
    }

    func ends(of places: [Place], includingOpen: Bool) async throws -> [Place: Int64] {
        try await session.ends(of: places, waitsForTransactions: includingOpen)
    }

    func hold(assignment: Int) -> Bool {
        state.update { state in
            state.isHeld = state.isAssigned && state.assignment == assignment
            return state.isHeld
        }
    }

    func release() { state.update { $0.isHeld = false } }

    func commit(_ output: EventOutput, positions: [Place: Int64], stamps: [Place: String])
        async throws -> [Place: Int64]?
    {
        let consumer = records.consumer
        let moved = state.value.delivered.moved(to: positions)
        state.update { $0.attempted.merge(moved) { $1 } }
        do {
            let ends = try await session.commit(output, as: state.value.id) { transaction in
                guard let member = consumer.groupMetadata else {
                    throw KafkaError(.notAssigned, "the member has lost its partitions")
                }
                var offsets = moved
                for (place, stamp) in stamps {
                    offsets[KafkaPartition(place)]?.metadata =
                        gate.map { "\($0.mark) \(stamp)" } ?? stamp
                }
                try await transaction.commit(offsets, as: member)
            }
            state.update { ($0.refusals, $0.hasCommitted, $0.attempted) = (0, true, [:]) }
            return ends
        } catch {
            try await recover(from: error)
            return nil
        }
    }

    /// Goes back to the committed offsets, or throws if the error will not pass.
    private func recover(from cause: any Error) async throws {
        guard let error = EventLogError.translating(cause) as? EventLogError else {
            throw EventLogError.translating(cause)
        }
        let refusals = state.update { state in
            if error.kind != .unavailable { state.refusals += 1 }
            return state.refusals
        }
        guard [.unavailable, .fenced, .failed].contains(error.kind), refusals < Self.refusalLimit
        else { throw error }
        session.kafka.report(.transactionAborted, "\(name) reads its records again: \(error)")
        try await session.runtime.sleep(milliseconds: 100 * Int64(max(refusals, 1)))
        // Completes the transaction, so that the group's offsets can be read without waiting for its
        // timeout. An id is also fenced by that timeout; the group fences a member that was replaced.
        let id = state.value.id
        do { try await session.kafka.transaction(id: id.text) { _ in } } catch {
            if (error as? KafkaError)?.kind == .fenced {
                let fresh = try await TransactionID(for: name, instance: instance, session)
                id.retire()
                id.release()
                state.update { $0.id = fresh.replacing(id) }
            }
        }
        records.consumer.seekToCommitted()
        state.update { $0.assignment += 1 }
    }
}
