internal import ApusLogEngine
package import ApusRecordFormat

extension Partition {
    /// The gaps that lags and counts leave out. A log that cannot be read has none, and its readers
    /// report the error.
    package var offsetGaps: OffsetGaps { (try? currentLog.offsetGaps) ?? .none }
}
