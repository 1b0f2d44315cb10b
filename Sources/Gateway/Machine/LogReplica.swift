/// One instance's copy of the topic: the state, and how far it has read the committed records.
struct LogReplica: Sendable {
    /// Changes with every record, and when reading starts again.
    struct Revision: Sendable, Equatable {
        fileprivate(set) var reading = 0
        fileprivate var records = 0
    }

    private(set) var state = RegistryState()
    /// The next offset to read. Markers and aborted records move it too.
    var position: Int64 = 0
    private(set) var revision = Revision()
    /// The offsets of the newest records, as runs without a gap.
    private var runs: [Range<Int64>] = []

    /// An empty replica, for reading a topic again that has lost records. It gives out none of the ids
    /// that this one has seen.
    var restarted: LogReplica {
        var new = LogReplica()
        new.revision.reading = revision.reading + 1
        new.state.highestIDs = state.highestIDs
        return new
    }

    /// - Precondition: `offset` is not below `position`.
    mutating func replay(_ record: StoredRecord, at offset: Int64, ignoresMisplaced: Bool = false)
        -> SkippedRecord?
    {
        precondition(offset >= position, "a record was replayed out of order")
        position = offset < .max ? offset + 1 : offset
        revision.records += 1
        let start = runs.last?.upperBound == offset ? runs.removeLast().lowerBound : offset
        if runs.count == 64 { runs.removeFirst() }
        runs.append(start..<position)
        return state.replay(record, at: offset, ignoresMisplaced: ignoresMisplaced)
    }

    /// Whether a committed record was read at this offset. False for one that was read long ago.
    func hasReplayed(_ offset: Int64) -> Bool { runs.contains { $0.contains(offset) } }
}
