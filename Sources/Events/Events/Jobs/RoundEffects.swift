internal import ApusPrimitives
internal import LogCore

/// What the steps of a round have done. A *step* is one record or one timer.
///
/// Until `settle`, a step's effects can be undone: its output, its changes to the state, its timers, and
/// the stream times that it has moved.
final class RoundEffects {
    struct Savepoint {
        fileprivate let changes: Int
        fileprivate let appended: Int
        fileprivate let rekeyed: Int
        fileprivate let timers: Int
        fileprivate let advances: Int
        fileprivate let counts: JobBoard.Counts
    }

    var output = EventOutput()
    private(set) var rekeyed: [RekeyedRecord] = []
    /// It may count records that were undone.
    private var rekeyedBytes = 0
    var counts = JobBoard.Counts()
    let undoLog = StateUndoLog()
    /// Where in `output` the records since the last `settle` are.
    private(set) var appended: [(part: Int, index: Int)] = []
    private var newTimers: [(timers: Timers, key: Bytes, time: Int64)] = []
    private var advances: [(timers: Timers, before: Int64)] = []

    /// A round that has thrown leaves entries in the log, and their states refer to the log.
    deinit { undoLog.clear() }

    var bytes: Int { output.bytes + rekeyedBytes }

    var savepoint: Savepoint {
        Savepoint(
            changes: undoLog.count, appended: appended.count, rekeyed: rekeyed.count,
            timers: newTimers.count, advances: advances.count, counts: counts)
    }

    func append(_ record: NewRecord, to topic: String, partition: Int? = nil) {
        let part = output.append(record, to: topic, partition: partition)
        appended.append((part, output.parts[part].records.count - 1))
    }

    func append(_ record: RekeyedRecord) {
        rekeyed.append(record)
        rekeyedBytes += record.record.approximateSize
    }

    func schedule(_ key: Bytes, at time: Int64, in timers: Timers) {
        newTimers.append((timers, key, time))
    }

    func advance(_ timers: Timers, to time: Int64) {
        guard time > timers.now else { return }
        advances.append((timers, timers.now))
        timers.advance(to: time)
    }

    func undo(to point: Savepoint) {
        undoLog.undo(to: point.changes)
        while appended.count > point.appended { output.removeLast(of: appended.removeLast().part) }
        rekeyed.removeLast(rekeyed.count - point.rekeyed)
        newTimers.removeLast(newTimers.count - point.timers)
        while advances.count > point.advances {
            let (timers, before) = advances.removeLast()
            timers.goBack(to: before)
        }
        counts = point.counts
    }

    /// Ends a step.
    func settle() throws {
        undoLog.clear()
        if !appended.isEmpty { appended.removeAll(keepingCapacity: true) }
        if !advances.isEmpty { advances.removeAll(keepingCapacity: true) }
        if newTimers.isEmpty { return }
        defer { newTimers.removeAll(keepingCapacity: true) }
        for (timers, key, time) in newTimers { try timers.add(key, at: time) }
    }

    func takeRekeyed() -> [RekeyedRecord] {
        rekeyedBytes = 0
        return exchange(&rekeyed, with: [])
    }
}
