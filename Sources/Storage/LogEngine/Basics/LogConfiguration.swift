package import ApusPrimitives
package import ApusRecordFormat

/// A topic's settings for its logs. The names and defaults are Kafka 4's.
///
/// Times are in milliseconds, and sizes in bytes. -1 means "no limit" for `retentionBytes` and
/// `retentionMilliseconds`.
package struct LogConfiguration: Sendable, Equatable {
    /// `cleanup.policy`. Both options may be set.
    package struct Cleanup: OptionSet, Sendable, Equatable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }
        package static let delete = Cleanup(rawValue: 1)
        package static let compact = Cleanup(rawValue: 2)
    }

    package var segmentBytes = 1_073_741_824
    package var segmentMilliseconds: Int64 = 604_800_000
    package var segmentJitterMilliseconds: Int64 = 0
    package var segmentIndexBytes = 10_485_760
    package var indexIntervalBytes = 4096
    package var retentionBytes: Int64 = -1
    package var retentionMilliseconds: Int64 = 604_800_000
    /// Retention takes a record to be no older than its arrival, whatever its timestamp says.
    package var agesFromArrival = false
    /// Retention takes no record to be older than this.
    package var retentionStart = Timestamp.none
    /// An append flushes once this many records are unflushed.
    package var flushMessages = Int64.max
    /// Age of the oldest unflushed record at which housekeeping flushes.
    package var flushMilliseconds = Int64.max
    package var fileDeleteDelayMilliseconds: Int64 = 60_000
    /// The largest batch that a leader accepts.
    package var maxMessageBytes = 1_048_588
    package var cleanup: Cleanup = .delete
    package var timestampType: TimestampType = .createTime
    /// The dirty share of a compacted log above which it is cleaned.
    package var minCleanableDirtyRatio = 0.5
    /// The minimum age of a record before cleaning may remove it.
    package var minCompactionLagMilliseconds: Int64 = 0
    /// A log with a dirty record of this age is cleaned, whatever its dirty ratio.
    package var maxCompactionLagMilliseconds = Int64.max
    /// How long tombstones and transaction markers stay once cleaning has seen them.
    package var deleteRetentionMilliseconds: Int64 = 86_400_000
    /// `producer.id.expiration.ms`: how long a silent idempotent producer is remembered.
    package var producerExpirationMilliseconds: Int64 = 86_400_000
    /// The most idempotent producers that are remembered. Beyond it, the least recently active are
    /// forgotten.
    package var maximumProducers = 65_536
    /// The most bytes that one batch may decompress to.
    package var decompressionLimit = LogConfiguration.defaultDecompressionLimit

    /// If true, a log that has lost flushed records logs a warning and goes on. If false, it throws
    /// `corrupt`.
    package var toleratesLoss = true

    package static let defaultDecompressionLimit = 134_217_728

    package init() {}

    /// The size at which a segment is rolled. An index holds positions of 32 bits.
    var largestSegmentSize: Int { min(segmentBytes, Int(Int32.max)) }

    /// The age at which a segment is rolled. The active segment is never cleaned, so a compacted log
    /// rolls no later than its maximum compaction lag.
    var largestSegmentAge: Int64 {
        cleanup.contains(.compact)
            ? min(segmentMilliseconds, max(maxCompactionLagMilliseconds, 1)) : segmentMilliseconds
    }

    /// Retention deletes records older than this; nil if none can be too old, or the time is unconfirmed.
    package func oldestKept(at now: ClusterTime) -> Timestamp? {
        if retentionMilliseconds < 0 || !cleanup.contains(.delete) || !now.isConfirmed {
            return nil
        }
        let (oldest, overflow) = now.earliest.rawValue.subtractingReportingOverflow(
            retentionMilliseconds)
        if overflow || retentionStart > .none && retentionStart.rawValue >= oldest { return nil }
        return Timestamp(oldest)
    }

    /// Cleaning keeps records younger than this; nil if age does not count.
    func youngestCleanable(at now: ClusterTime) -> Timestamp? {
        if minCompactionLagMilliseconds <= 0 { return nil }
        return now.earliest.later(by: -minCompactionLagMilliseconds)
    }
}
