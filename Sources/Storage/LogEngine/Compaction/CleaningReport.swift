package import ApusPrimitives

/// The memory and bandwidth that a cleaning round may use. Nothing is kept between rounds.
package struct CleaningResources: Sendable {
    /// Memory for the offset map (`log.cleaner.dedupe.buffer.size`); 24 bytes a slot.
    package var mapBytes = 134_217_728
    /// The share of the map's slots that may be in use.
    package var mapLoadFactor = 0.9
    /// Bytes that are read or written at a time, unless a batch is larger.
    package var bufferBytes = 262_144
    package var throttle = CleaningThrottle()
    /// Polled during a round. If it returns true, the round stops and discards its unfinished work.
    package var isCancelled: @Sendable () -> Bool = { false }
    /// Whether a replica of the partition may lack committed records. Tombstones and markers then stay
    /// past their horizon, because that replica may still have the records that they delete or abort.
    package var hasLaggingReplica: @Sendable (TopicPartition) -> Bool = { _ in false }

    package init() {}
}

/// What a round of cleaning did.
package struct CleaningReport: Sendable, Equatable {
    package let partition: TopicPartition
    /// The start of the dirty part.
    package let firstDirty: Offset
    /// Where the round stopped, and the next one starts.
    package internal(set) var end: Offset
    /// The number of keys in the map. `mapUsage` is the fraction of the map that they filled.
    package internal(set) var keys = 0
    package internal(set) var mapUsage = 0.0
    /// The map filled up before the end of the dirty part, so another round is due at once.
    package internal(set) var isMapFull = false
    /// Bytes that were read to fill the map.
    package internal(set) var mapBytesRead = 0
    package internal(set) var bytesRead = 0
    package internal(set) var bytesKept = 0
    package internal(set) var recordsRead = 0
    package internal(set) var recordsKept = 0
    /// Dropped because they had no key.
    package internal(set) var recordsWithoutKey = 0
    package internal(set) var segmentsRead = 0
    package internal(set) var segmentsWritten = 0
    package internal(set) var milliseconds: Int64 = 0

    init(partition: TopicPartition, firstDirty: Offset) {
        self.partition = partition
        self.firstDirty = firstDirty
        end = firstDirty
    }

    /// One line for the operator.
    package var summary: String {
        "log \(partition) cleaned from \(firstDirty) to \(end): \(bytesRead) bytes of"
            + " \(recordsRead) records in \(segmentsRead) segments became \(bytesKept) bytes of"
            + " \(recordsKept) records in \(segmentsWritten), in \(milliseconds) ms"
            + (isMapFull ? "; the offset map was full with \(keys) keys" : "")
            + (recordsWithoutKey > 0 ? "; \(recordsWithoutKey) records had no key" : "")
    }
}

/// How far a round has come.
package struct CleaningProgress: Sendable, Equatable {
    /// Bytes read so far. The dirty part counts twice: once for the map, and once for the copy.
    package internal(set) var bytesDone = 0
    package internal(set) var bytesInAll = 0
}

/// What cleaning is doing with a log.
package enum CleaningState: Sendable {
    case resting
    case running(CleaningProgress)
    /// A round has met damage or unreadable files. It is logged once, and not retried until the log is
    /// repaired or the process restarts.
    case uncleanable(LogError)
}

/// The cleaning state of a log. At most one round runs at a time.
struct CleaningRecord: Sendable {
    var state = CleaningState.resting
    var last: CleaningReport?
}
