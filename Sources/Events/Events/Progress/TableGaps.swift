/// Notices that records were joined with a table at a time for which compaction has removed values.
/// It follows the backlog of one partition of the table. Performs no I/O.
struct TableGaps {
    private let end: Int64
    private var next: Int64
    private var joined = 0
    private var hasMissedOne = false
    private(set) var hasMissedValues = false

    init(from start: Int64, to end: Int64) {
        next = start
        self.end = end
    }

    /// Takes the table's next record.
    ///
    /// - Parameter joined: how many records of the other inputs have been handled before it.
    mutating func note(offset: Int64, joined: Int) {
        guard offset < end else { return }
        if offset > next, joined > self.joined {
            hasMissedOne = true
            if offset > next + 1 || next == 0 { hasMissedValues = true }
        }
        // A single offset may be a transaction's marker, unless the log ends without one.
        if hasMissedOne, offset == end - 1 { hasMissedValues = true }
        next = offset + 1
        self.joined = joined
    }
}
