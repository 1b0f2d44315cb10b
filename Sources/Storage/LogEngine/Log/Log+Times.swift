internal import ApusPrimitives
internal import ApusRecordFormat

extension Log {
    /// Reads the records of segments whose headers are all older than `limit`, but whose files are
    /// newer. Either old records were written recently, or the headers are wrong.
    ///
    /// It starts at the segment that holds `offset`, and stops at the first one that is new enough. It
    /// blocks while it reads, but appends and reads go on.
    ///
    /// - Precondition: `restructuring` is held.
    /// - Throws: `closed` if a close or a deletion is waiting.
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

    /// Returns nil if a close or a deletion is waiting.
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
