internal import ApusPrimitives
internal import LogCore

/// What a stage of a job keeps for one partition number. Blocks.
final class OwnedPartition {
    let number: Int
    let log: LogPartition
    let state: PartitionState
    /// Its schedules are in the order of `StreamJob.clocked`.
    let clock: PartitionClock
    /// The stage's number of partitions when this one was first written by this release or a later
    /// one; nil until then.
    private(set) var partitionsAtBirth: Int?
    /// Whether the state had nothing of the job's inputs when it was loaded.
    let isNew: Bool
    /// The shape that the next `save` writes; nil if the stored one is right.
    var unsavedShape: Bytes?
    /// The header value of the records that it has handled before they were written; see `OwnInputs`.
    @safe @exclusivity(unchecked) var mark: RecordBytes?
    /// nil unless the stage is a re-key step.
    var outbox: Outbox?
    /// What it has reported last in this assignment: the held time, and its turn in units of `turnUnit`.
    var reported: (hold: Int64?, units: Int64) = (nil, 0)
    /// The latest event time that the partition has come to.
    @safe @exclusivity(unchecked) var turn: Int64 = 0

    init(
        _ job: StreamJob, number: Int, log: LogPartition, state: PartitionState,
        _ runtime: EventRuntime
    ) throws {
        self.number = number
        self.log = log
        self.state = state
        clock = try PartitionClock(
            try job.schedules(in: state), quietAfter: job.quietAfter?.wholeMilliseconds,
            holdsDeadlines: job.holdsExpiry, in: state,
            now: runtime.now, wallTime: runtime.wallTime)
        mark = try state.get(StateKey.job(.mark)).map { RecordBytes($0) }
        partitionsAtBirth = try state.get(StateKey.job(.birth)).map { birth in
            var reader = ByteReader(birth)
            try reader.skip(8)
            return Int(clamping: try reader.readInt64())
        }
        isNew =
            try partitionsAtBirth == nil && state.get(StateKey.job(.progress)) == nil
            && job.inputs.allSatisfy {
                try state.get(StateKey.job(.position, nil, Bytes($0.topic))) == nil
            }
    }

    var isBorn: Bool { partitionsAtBirth != nil }
    var mayBeDue: Bool { clock.mayBeDue }

    /// Whether it has taken records as present that this machine's clock puts in the future. That clock
    /// is then likely to be behind, so the horizon does not apply. A record before the horizon ends this.
    func isAhead(of horizon: Int64) -> Bool {
        presentTime - JobContext.clockSkewMilliseconds > horizon
    }

    /// The latest time that it has taken as present. A step without schedules stores only its turn.
    var presentTime: Int64 { outbox != nil && clock.schedules.isEmpty ? turn : clock.plausibleTime }

    /// All changes of the round.
    ///
    /// - Parameter hasBegun: whether the partition is past offset 0 of an input. Until then, or until
    ///   it has another change, nothing is written: the topic may turn out to be the program's own.
    func takeChanges(hasBegun: Bool, among partitions: Int, at now: Int64) throws -> [NewRecord] {
        if partitionsAtBirth != partitions, hasBegun || state.changedBytes > 0 {
            try state.set(StateKey.job(.birth), to: Bytes(numbers: now, Int64(partitions)))
            partitionsAtBirth = partitions
        }
        if isBorn, let shape = unsavedShape.take() {
            try state.set(StateKey.job(.shape), to: shape)
        }
        var changes = try state.takeChanges()
        // A local copy is recognised by its last record, so the job has to know that one's time.
        if !changes.isEmpty { changes[changes.count - 1].timestamp = now }
        return changes
    }
}

extension StreamJob {
    fileprivate func schedules(in state: PartitionState) throws -> [Schedule] {
        let indexBytes = state.memory.cacheBytes / max(clocked.count { $0.join != nil }, 1)
        return try clocked.map { part in
            Schedule(
                part.name, followsInput: part.followsInput, delay: part.delay,
                try Timers(part.name, rules: part.rules, formerRules: part.formerRules, in: state),
                try part.join.map {
                    try JoinBlocks(part.name, $0.times, indexBytes: indexBytes, in: state)
                })
        }
    }
}
