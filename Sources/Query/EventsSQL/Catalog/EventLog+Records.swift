internal import ApusCodecs
package import ApusEvents
internal import ApusPrimitives
package import ApusSQL
package import LogCore

extension SQLRecord {
    package init(_ record: LogRecord, withHeaders: Bool) {
        self.init(
            partition: record.partition, offset: record.offset, timestamp: record.timestamp,
            key: record.key?.bytes,
            value: record.value?.bytes)
        if withHeaders, record.hasHeaders {
            headers = record.headers.map { ($0.name, $0.value?.bytes) }
        }
    }
}

/// An `EventLog` reads whole topics, so of a scan's bounds only the time narrows the read.
package struct LogTopics: SQLTopics {
    private let log: EventLog

    package init(_ log: EventLog) { self.log = log }

    package func names() -> [String]? { nil }

    package nonisolated(nonsending) func size(of topic: String) async throws -> Int64? {
        try await zip(
            log.backend.offsets(of: topic, at: .earliest),
            log.backend.offsets(of: topic, at: .latest)
        ).reduce(0) { $0 &+ max($1.1 &- $1.0, 0) }
    }

    package nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws {
        let start: ReadPosition? =
            scan.startsAtEnd ? .latest : scan.firstTime.map(ReadPosition.time)
        let offsets =
            if let start { try await log.backend.offsets(of: scan.topic, at: start) } else {
                [Int64]()
            }
        try await log.readBatches(
            of: scan.topic, from: offsets, until: scan.follows ? .cancelled : .end
        ) { records in
            try await take(LogRecordBlock(records, for: scan))
        }
    }
}
