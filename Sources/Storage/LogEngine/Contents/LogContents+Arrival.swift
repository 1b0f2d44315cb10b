internal import ApusPrimitives

/// See `Log+Arrival.swift`.
extension LogContents {
    /// A time by which all records of a segment had arrived.
    ///
    /// Later segments count too. Otherwise one that was touched, or written under a clock that was ahead, would keep
    /// all those after it.
    ///
    /// - Parameter limit: any time before it is good enough.
    func arrival(
        ofSegment index: Int, before limit: Timestamp = .none, now: Timestamp
    ) throws(LogError) -> Timestamp {
        var earliest = Timestamp(.max)
        for later in index..<segments.count where earliest >= limit {
            earliest = min(earliest, try modified(ofSegment: later, now: now))
        }
        return earliest
    }

    /// A failure only keeps the records longer.
    func backdate(segment index: Int, to time: Timestamp) {
        guard time > .none, time < context.world.clock.wall() else { return }
        try? files.setModified(segments[index].path(.log), to: time)
    }
}
