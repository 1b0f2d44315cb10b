package import ApusPrimitives

/// What opening a log directory found and did. Each finding has also been logged.
package struct RecoveryReport: Sendable {
    /// A log that has lost records, or is damaged.
    package struct Finding: Sendable, CustomStringConvertible {
        package enum Kind: Sendable {
            /// A torn end of a file was truncated. `isPartial` means that the file ended inside the
            /// batch, as when a process dies during a write.
            case cut(file: String, position: Int, bytes: Int, reason: String, isPartial: Bool)
            /// A segment after a truncation was removed.
            case removedSegment(file: String, bytes: Int)
            /// The log ends below its recovery point, so the disk has lost records.
            case endsBelowRecoveryPoint(end: Offset, recoveryPoint: Offset)
            /// Flushed records are missing before a segment of a log that was never cleaned. The log
            /// has a gap there, and nothing was truncated.
            case missing(file: String, from: Offset, to: Offset)
            /// Flushed records are damaged. Nothing was truncated, and every call to the log throws
            /// this error.
            case damaged(LogError)
            /// The log's files could not be read or written. Its first use tries again.
            case unchecked(LogError)
        }

        package let partition: TopicPartition
        package let kind: Kind

        /// Whether the death of a process can explain it.
        var isPartialWrite: Bool {
            if case .cut(_, _, _, _, let isPartial) = kind { isPartial } else { false }
        }

        package var description: String {
            switch kind {
            case .cut(let file, let position, let bytes, let reason, _):
                "log \(partition): \(file) truncated at \(position), \(bytes) bytes lost: \(reason)"
            case .removedSegment(let file, let bytes):
                "log \(partition): \(file) of \(bytes) bytes removed, because it follows a truncation"
            case .endsBelowRecoveryPoint(let end, let point):
                "log \(partition): ends at \(end), though it had been flushed up to \(point)"
            case .missing(let file, let first, let end):
                "log \(partition): offsets \(first) to \(end.advanced(by: -1)) are missing before "
                    + "\(file), which had been flushed"
            case .damaged(let error): "log \(partition): \(error)"
            case .unchecked(let error): "log \(partition) could not be checked yet: \(error)"
            }
        }
    }

    /// The last owner stopped cleanly, so nothing was scanned.
    package internal(set) var wasCleanStop: Bool
    /// The directory had no owner before, and has no log.
    package internal(set) var isNew = false
    /// The broker epoch in the clean-shutdown marker (KIP-966).
    package internal(set) var brokerEpoch = BrokerEpoch.none
    package internal(set) var logCount = 0
    package internal(set) var findings: [Finding] = []
    /// Set if this opening could not replay the whole journal.
    package internal(set) var keptJournal: KeptJournal?

    /// How far recovery has come.
    package struct Progress: Sendable, Equatable {
        package internal(set) var logsDone = 0
        package let logCount: Int
        /// Bytes of segments that were checked.
        package internal(set) var bytesDone = 0
        /// The size of the segments from the recovery points on.
        package let byteCount: Int
        /// The log that was worked on last.
        package internal(set) var partition: TopicPartition?
    }
}

extension RecoveryReport.Finding.Kind {
    /// Whether it concerns only records that were not known to be on disk.
    var isTornEnd: Bool {
        switch self {
        case .cut, .removedSegment: true
        case .endsBelowRecoveryPoint, .missing, .damaged, .unchecked: false
        }
    }
}
