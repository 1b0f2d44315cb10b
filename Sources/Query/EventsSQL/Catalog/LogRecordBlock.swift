internal import ApusCodecs
package import ApusSQL
package import LogCore

/// Records of a store or of an `EventLog`, for a query.
package struct LogRecordBlock: SQLRecordBlock {
    private let records: [LogRecord]
    private let isDeclared: Bool

    package init(_ records: [LogRecord], for scan: SQLScan) {
        self.records = records
        isDeclared = scan.isDeclared
    }

    package var count: Int { records.count }
    package var byteCount: Int { LogRecord.sizeInBytes(of: records) }

    package func locate(_ range: Range<Int>, into places: inout [SQLRecordPlace]) {
        for index in range {
            let record = records[index]
            // The records keep the memory that they lend, and the block keeps them.
            places.append(
                SQLRecordPlace(
                    partition: record.partition, offset: record.offset, timestamp: record.timestamp,
                    key: unsafe SQLRecordPlace.Part(record.lentKey),
                    value: unsafe SQLRecordPlace.Part(record.lentValue),
                    needsDecoding: Self.namesSchema(record)))
        }
    }

    package func record(at index: Int) -> SQLRecord {
        SQLRecord(records[index], withHeaders: isDeclared || Self.namesSchema(records[index]))
    }

    private static func namesSchema(_ record: LogRecord) -> Bool {
        record.hasHeaders && record.headers.contains { SQLRecord.schemaHeaders.contains($0.name) }
    }
}
