internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// A replica's part in `EpochNotes`. docs/internals/replication.md has the reasons.
///
/// A follower says with each fetch whether it lacks the note. Once its log matches up to the epoch's start, the leader
/// refuses that fetch instead of counting it, and the follower takes the note. The leader takes its own before its
/// high watermark moves.
extension Partition {
    static let noteRefusal = Refusal(
        .offsetNotAvailable, "the follower has to note the leader epoch")

    /// No log is ranked below the first epoch, and a sole replica is compared with none.
    @inline(__always) private func takesNotes(_ state: inout State) -> Bool {
        state.machine.leadership.assignment.replicas.count > 1
            && state.machine.leadership.epoch > .zero
            && state.configuration.acknowledgesAfterFlush
            && context.takesNotes.load(ordering: .relaxed)
    }

    func epochNote(_ state: inout State) -> EpochNote {
        guard takesNotes(&state) else { return .unneeded }
        return notedEpoch(of: state.log) < state.machine.leadership.epoch ? .missing : .taken
    }

    /// What elections compare first (`ReplicaLogEnd`).
    func rank(_ state: inout State) throws(LogError) -> LeaderEpoch {
        let last = try state.log.lastRecordEpoch
        #if APUS_SABOTAGE
        if isSabotaged("rankWithoutNote") { return last }
        #endif
        return takesNotes(&state) ? max(last, notedEpoch(of: state.log)) : last
    }

    /// Flushes the log, and notes the generation's epoch. Calls `body` once, from any thread.
    ///
    /// - Precondition: in this generation, the log has matched the leader's up to the epoch's start.
    func noteEpoch(of generation: ReplicaGeneration, _ body: @escaping @Sendable (Refusal?) -> Void)
    {
        let found = withState { state -> (log: Log, end: Offset)? in
            guard state.machine.generation == generation, state.machine.canMove,
                let end = state.log.knownEndOffset
            else { return nil }
            return (state.log, end)
        }
        guard let (log, end) = found, let notes = context.notes.first(where: { $0.holds(log) })
        else {
            return body(
                Refusal(
                    .fencedLeaderEpoch, "leader epoch \(generation.leaderEpoch) of \(id) is over"))
        }
        notes.note(generation.leaderEpoch, of: log, upTo: end) { body($0.map { Refusal($0) }) }
    }

    private func notedEpoch(of log: Log) -> LeaderEpoch {
        context.notes.first { $0.holds(log) }?.epoch(of: log) ?? .none
    }
}
