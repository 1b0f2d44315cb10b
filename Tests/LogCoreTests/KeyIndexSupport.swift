import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusLogEngine
@testable import LogCore

extension TopicSettings {
    /// Small segments make the index write a run every few records.
    static func keyed(segmentBytes: Int = 4096, _ cleanup: Cleanup = .delete) -> TopicSettings {
        var settings = TopicSettings()
        settings.indexesKeys = true
        settings.segmentBytes = segmentBytes
        settings.cleanup = cleanup
        return settings
    }
}

extension LogPartition {
    /// What a reader gets.
    var allRecords: [LogRecord] {
        get throws {
            var (reader, records): (LogReader, [LogRecord]) = (reader(), [])
            while let record = try reader.next() { records.append(record) }
            return records
        }
    }

    /// The paths of the key index's files.
    var keyRuns: [String] {
        get throws { try KeyIndexContents.paths(in: core.log) }
    }

    /// Appends `count` records for the keys `k0` to `k6` in turn, five to a batch.
    func fill(_ count: Int, label: String = "v") throws {
        for first in stride(from: 0, to: count, by: 5) {
            try append(
                (first..<min(first + 5, count)).map {
                    NewRecord("\(label)\($0)", key: "k\($0 % 7)", timestamp: 1_700_000_000_000)
                })
        }
    }

    /// Expects of each of those keys, and of one without records, what a reader finds.
    func expectHistoriesMatchLog(sourceLocation: SourceLocation = #_sourceLocation) throws {
        let all = try allRecords
        for number in 0...7 {
            let key: RecordBytes = "k\(number)"
            let expected = all.filter { $0.key == key }
            let history = try history(forKey: key)
            #expect(history.records == expected, "\(key)", sourceLocation: sourceLocation)
            #expect(
                history.version == KeyVersion(key: key, after: expected.last),
                sourceLocation: sourceLocation)
            #expect(try newestRecord(forKey: key) == expected.last, sourceLocation: sourceLocation)
        }
    }

    /// Leaves a record of an aborted transaction, or of one that is still open.
    func appendUncommitted(_ record: NewRecord, isAborted: Bool = true) throws {
        _ = try core.write(core.batch([record], topic.settings, isTransactional: true))
        if isAborted { try core.storeLog.endTransaction(.abort) }
    }
}
