package import ApusPrimitives
internal import ApusRecordFormat

/// Keeps an offset in the metadata that the partition's records have not reached. Performs no I/O.
///
/// After a loss of committed records, the next leader skips the offsets up to this *ceiling*. So the gap covers all that readers have
/// seen, and is not much larger: some programs list every offset that they miss.
///
/// No write waits for it. The leader asks for a new one while half of the room is left.
package struct OffsetCeiling: Sendable {
    /// The room lasts so long at the present rate of writes, unless that is less than a gap's unit.
    private static let roomSeconds: Int64 = 20
    /// The rate is measured, and a lost request repeated, so many times within the room.
    private static let checksPerRoom: Int64 = 8

    /// Until the log ends there, nothing has to be done.
    package private(set) var nextCheck: Offset
    private var last: (logEnd: Offset, time: MonotonicTime)

    package init(logEnd: Offset, at now: MonotonicTime) {
        nextCheck = Offset(OffsetGap.unit / 2)
        last = (logEnd, now)
    }

    /// Returns the ceiling to ask for; nil if the present one is far enough.
    package mutating func check(logEnd: Offset, present: Offset, at now: MonotonicTime) -> Offset? {
        let seconds = max(now.milliseconds(since: last.time) / 1000, 1)
        let rate = min(logEnd.distance(from: last.logEnd) / seconds, OffsetGap.size)
        let room = min(max(rate * Self.roomSeconds, OffsetGap.unit), .max - logEnd.rawValue)
        last = (logEnd, now)
        nextCheck = logEnd.advanced(by: room / Self.checksPerRoom)
        return present.distance(from: logEnd) <= room / 2 ? logEnd.advanced(by: room) : nil
    }
}
