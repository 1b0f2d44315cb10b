/// A reader whose position was out of range, until it knows where to go on.
struct Astray {
    let position: Int64
    /// A loss may have taken the records before its position.
    fileprivate let mayBeBeyondEnd: Bool
    fileprivate let life: Int
}

/// Where the log begins.
extension PartitionHistory {
    /// A reader was told that its position is out of range.
    ///
    /// - Parameter era: the one in which it reached that position.
    func strays(_ reader: String, from offset: Int64, reachedIn era: Int) -> Astray {
        let mayBeBeyondEnd = losses.mayEnd(before: Int(offset), since: era)
        judge.require(
            offset < start.limit || judge.excuse(.beyondEnd, if: mayBeBeyondEnd),
            "\(reader): offset \(offset) of \(name) is out of range, though nothing before it was "
                + "lost, and nothing deleted beyond \(start.limit)")
        return Astray(position: offset, mayBeBeyondEnd: mayBeBeyondEnd, life: judge.life)
    }

    /// Such a reader was told where the log begins, and goes on there.
    func returns(_ reader: String, astray: Astray, at offset: Int64, asked: Moment) {
        told(reader, start: offset, asked: asked)
        judge.require(
            astray.life != judge.life || offset > astray.position
                || judge.excuse(.beyondEnd, if: astray.mayBeBeyondEnd),
            "\(reader): offset \(astray.position) of \(name) was out of range, though the log "
                + "begins at \(offset)")
    }

    /// Somebody was told where the log begins.
    func told(_ reader: String, start offset: Int64, asked: Moment) {
        if let wrong = start.told(offset, asked: asked.start, before: judge) {
            judge.accuse("\(reader): \(name) \(wrong)")
        }
        served()
        if asked.era == era { startOfEra = startOfEra ?? offset }
    }

    /// What is known of the start outlives a crash.
    func startIsKept() { start.isKept(in: judge.life) }
}
