internal import ApusPrimitives
internal import LogCore

/// What the calls of a round have done. A *call* handles one record, or one thing that is due.
///
/// Until `settle`, a call's effects can be undone: its output, its changes to the state, its timers, and
/// the stream times that it has moved. A savepoint within a call must come before the program's closure.
final class RoundEffects {
    struct Savepoint {
        fileprivate let changes: Int
        fileprivate let appended: Int
        fileprivate let rekeyed: Int
        fileprivate let timers: Int
        fileprivate let counts: JobBoard.Counts
    }

    @safe @exclusivity(unchecked) var output = EventOutput()
    @safe @exclusivity(unchecked) var rekeyed = RekeyedRecords()
    @safe @exclusivity(unchecked) var counts = JobBoard.Counts()
    /// Where in `output` the records since the last `settle` are.
    @safe @exclusivity(unchecked) private(set) var appended: [(part: Int, index: Int)] = []
    @safe @exclusivity(unchecked) private var newTimers:
        [(schedule: Schedule, key: Bytes, time: Int64)] = []

    var bytes: Int { output.bytes + rekeyed.bytes }

    @inline(__always) func savepoint(in owned: OwnedPartition?) -> Savepoint {
        Savepoint(
            changes: owned?.state.savepoint ?? 0, appended: appended.count,
            rekeyed: rekeyed.entries.count,
            timers: newTimers.count, counts: counts)
    }

    func append(_ record: NewRecord, to topic: String, partition: Int? = nil) {
        let part = output.append(record, to: topic, partition: partition)
        appended.append((part, output.parts[part].records.count - 1))
    }

    func schedule(_ key: Bytes, at time: Int64, in schedule: Schedule) {
        newTimers.append((schedule, key, time))
    }

    func undo(to point: Savepoint, in owned: OwnedPartition?) {
        owned?.state.undo(to: point.changes)
        owned?.clock.undoCall()
        while appended.count > point.appended { output.removeLast(of: appended.removeLast().part) }
        rekeyed.truncate(to: point.rekeyed)
        newTimers.removeLast(newTimers.count - point.timers)
        counts = point.counts
    }

    /// Ends a call.
    @inline(__always) func settle(in owned: OwnedPartition?) throws {
        if !appended.isEmpty { appended.removeAll(keepingCapacity: true) }
        guard let owned else { return }
        owned.state.endCall()
        owned.clock.endCall()
        if !newTimers.isEmpty { try addTimers(to: owned) }
    }

    private func addTimers(to owned: OwnedPartition) throws {
        defer { newTimers.removeAll(keepingCapacity: true) }
        for (schedule, key, time) in newTimers {
            try schedule.timers.add(key, at: time)
            owned.clock.didAdd(to: schedule)
        }
    }
}
