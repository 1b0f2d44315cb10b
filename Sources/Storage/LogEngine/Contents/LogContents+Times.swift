internal import ApusPrimitives

/// A segment whose batch headers say that it is old, although its file has changed recently.
struct DoubtfulSegment: Sendable {
    let baseOffset: Offset
    let path: String
}

extension LogContents {
    /// See `Log.checkTimes`.
    mutating func doubtfulSegment(
        olderThan limit: Timestamp, from offset: Offset
    ) throws(LogError) -> DoubtfulSegment? {
        for index in (segmentIndex(for: offset) ?? 0)..<segments.count {
            let latest = try latestTimestamp(ofSegment: index, now: limit)
            guard segments[index].size > 0, latest < limit else { return nil }
            guard case .unread(let modified) = segments[index].recordTimes, modified >= limit else {
                continue
            }
            // This finds a flipped bit in the index without reading all records.
            try segments[index].confirmLatestMark(context)
            if try latestTimestamp(ofSegment: index, now: limit) >= limit { return nil }
            return DoubtfulSegment(
                baseOffset: segments[index].baseOffset, path: segments[index].path(.log))
        }
        return nil
    }

    /// The greatest timestamp of a segment's records. If they have none, or some cannot be read, the
    /// file's modification time counts too.
    mutating func latestTimestamp(
        ofSegment index: Int, now: Timestamp
    ) throws(LogError) -> Timestamp {
        var latest = try segments[index].latestMark(context).timestamp
        if case .latest(let time) = segments[index].recordTimes { latest = max(latest, time) }
        if latest >= Timestamp(0), segments[index].recordTimes != .unknown { return latest }
        return max(latest, try modified(ofSegment: index, now: now))
    }

    /// When a segment's file last changed.
    func modified(ofSegment index: Int, now: Timestamp) throws(LogError) -> Timestamp {
        let path = segments[index].path(.log)
        return try context.reading { () throws(FileError) in
            try files.attributes(path)?.modified ?? now
        }
    }

    /// Whether a segment may hold a record of `timestamp` or later. If its headers may be wrong, the
    /// file's modification time counts too.
    mutating func mayHold(
        _ timestamp: Timestamp, inSegment index: Int
    ) throws(LogError) -> Bool {
        if try segments[index].latestMark(context).timestamp >= timestamp { return true }
        switch segments[index].recordTimes {
        case .asInHeaders: return false
        case .latest(let time), .unread(modified: let time): return time >= timestamp
        case .unknown: return try modified(ofSegment: index, now: timestamp) >= timestamp
        }
    }
}
