internal import ApusPrimitives

/// What is due in one partition for one declaration: windows, a join, timers, or a state with a time to
/// live. Only the `PartitionClock` moves its time.
final class Schedule {
    /// The partition's plausible time, and its own `wanted`, when it was last given a record.
    struct LastRecord {
        let partitionTime: Int64
        let streamTime: Int64
    }

    let name: String
    /// Whether each record moves its time. Windows and joins move only with the records that they are given.
    let followsInput: Bool
    let timers: Timers
    /// nil unless it belongs to a join.
    let blocks: JoinBlocks?
    /// nil if nothing that is due has a result.
    let delay: ResultDelay?
    /// Its stream time.
    @safe @exclusivity(unchecked) var now: Int64
    /// The stream time that windows or a join would have if no time were held.
    @safe @exclusivity(unchecked) var wanted: Int64
    /// The schedules whose closures have given it something. All are declared after it, so there is no cycle.
    @safe @exclusivity(unchecked) var feeders: [Schedule] = []
    @safe @exclusivity(unchecked) var last: LastRecord?
    /// The end of the input has moved its stream time this far. That may be in the future, and it stays.
    var closedTime: Int64 = 0
    /// What it had before the call with this number changed it.
    @safe @exclusivity(unchecked) private var saved:
        (call: Int, now: Int64, wanted: Int64, last: LastRecord?) = (
            -1, 0, 0, nil
        )

    init(
        _ name: String, followsInput: Bool, delay: ResultDelay?, _ timers: Timers,
        _ blocks: JoinBlocks?
    ) {
        self.name = name
        self.followsInput = followsInput
        self.timers = timers
        self.blocks = blocks
        self.delay = delay
        now = timers.storedTime
        wanted = timers.storedTime
    }

    /// Nothing is due before this time. It costs less than `nextTime`, and may be used during a call.
    var earliestTime: Int64 { min(timers.earliestTime, blocks?.earliestTime ?? .max) }

    /// When the next thing is due; `.max` if nothing is.
    var nextTime: Int64 { min(timers.nextTime ?? .max, blocks?.nextTime ?? .max) }

    /// Whether what expires has a result. An inner join only forgets its records.
    var givesResults: Bool { !followsInput && blocks?.rules.outerSides != 0 }

    func willChange(inCall call: Int) {
        if saved.call == call { return }
        saved = (call, now, wanted, last)
        blocks?.takeSavepoint()
    }

    func undo(call: Int) {
        guard saved.call == call else { return }
        now = saved.now
        wanted = saved.wanted
        last = saved.last
        saved.call = -1
        blocks?.undo()
    }

    func save() throws {
        try blocks?.save()
        try timers.save(streamTime: now)
    }
}
