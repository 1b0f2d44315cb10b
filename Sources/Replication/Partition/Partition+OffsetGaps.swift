internal import ApusLogEngine
internal import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

extension Partition {
    /// The gaps that lags and counts leave out. A log that cannot be read has none, and its readers
    /// report the error.
    package var offsetGaps: OffsetGaps {
        let (log, gapEnd) = withState {
            ($0.log, max(self.gapEnd(&$0), $0.machine.leadership.recovery.gapEnd))
        }
        // This spares a closed log from being opened.
        if gapEnd == .zero, let end = try? log.extent.endOffset, end.rawValue < OffsetGap.size {
            return .none
        }
        return (try? log.offsetGaps(gapEnd: gapEnd)) ?? .none
    }
}
