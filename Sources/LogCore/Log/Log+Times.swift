internal import ApusPrimitives
internal import ApusRecordFormat

/// A segment that counts as old by its batches' headers, though its file is young.
struct DoubtfulSegment: Sendable {
    let baseOffset: Offset
    let path: String
}

extension Log {
    /// Reads the records of segments whose age is in doubt: by their batches' headers they hold
    /// nothing as late as `limit`, but their files have changed since. That is so where old records
    /// were written lately, and where headers are wrong.
    ///
    /// Goes from the segment that holds `offset` to the first that is young. Blocks for as long as
    /// reading takes; appends and reads go on. For who is within `restructure`.
    ///
    /// - Throws: `closed` when somebody waits to close or delete the log.
    func checkTimes(olderThan limit: Timestamp, from offset: Offset) throws(LogError) {
        while true {
            let (doubtful, decompressionLimit) = try withContents {
                (contents, configuration) throws(LogError) in
                (
                    try contents.doubtfulSegment(olderThan: limit, from: offset),
                    configuration.decompressionLimit
                )
            }
            guard let doubtful else { return }
            let times = readTimes(of: doubtful, decompressionLimit: decompressionLimit)
            guard let times else { throw .closed(topicPartition) }
            try withContents { (contents, _) throws(LogError) in
                guard let index = contents.segmentIndex(for: doubtful.baseOffset) else { return }
                contents.segments[index].recordTimes = times
            }
        }
    }

    /// nil when somebody waits to close or delete the log.
    private func readTimes(
        of segment: DoubtfulSegment, decompressionLimit: Int
    ) -> Segment.RecordTimes? {
        var latest = Timestamp.none
        do {
            var reader = try WholeBatchReader(segment.path, files: context.world.files)
            while !isEnding {
                switch try reader.next() {
                case .end: return .latest(latest)
                case .damage: return .unknown
                case .batch(let batch, _):
                    var records = try batch.records(decompressionLimit: decompressionLimit)
                    while let record = try records.nextPlace() {
                        latest = max(latest, record.timestamp)
                    }
                }
            }
            return nil
        } catch {
            context.world.log(
                .warn,
                "the age of \(segment.path) is taken from its file, not from its records: \(error)")
            return .unknown
        }
    }
}

extension LogContents {
    /// See `Log.checkTimes`.
    fileprivate mutating func doubtfulSegment(
        olderThan limit: Timestamp, from offset: Offset
    ) throws(LogError) -> DoubtfulSegment? {
        for index in (segmentIndex(for: offset) ?? 0)..<segments.count {
            let latest = try latestTimestamp(ofSegment: index, now: limit)
            guard segments[index].size > 0, latest < limit else { return nil }
            guard case .unread(let modified) = segments[index].recordTimes, modified >= limit else {
                continue
            }
            // A bit that flipped in an index is found without reading all records.
            try segments[index].confirmLatestMark(context)
            if try latestTimestamp(ofSegment: index, now: limit) >= limit { return nil }
            return DoubtfulSegment(
                baseOffset: segments[index].baseOffset, path: segments[index].path(.log))
        }
        return nil
    }

    /// The greatest timestamp of a segment's records; where they have none, or not all of them can
    /// be read, when its file last changed.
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

    /// Whether a segment may hold a record of `timestamp` or later: by its batches' headers, or
    /// because these may be wrong and it was written to since.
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
