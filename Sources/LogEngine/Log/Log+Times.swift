internal import ApusPrimitives
internal import ApusRecordFormat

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
            var reader = try BatchReader(segment.path, files: context.world.files)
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
