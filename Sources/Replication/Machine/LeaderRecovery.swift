package import ApusPrimitives
internal import ApusRecordFormat

/// What a new leader owes to readers who may have seen records that it lacks. Performs no I/O.
///
/// The leader reserves a gap, and tells the controller where that will end. The gap is *due* on any leader whose log ends
/// below that offset, and is written together with the next record. So it stays due until it is committed.
package struct LeaderRecovery: Sendable, Equatable {
    package enum Loss: Sendable {
        /// At most what no replica had on disk, as after a power cut. Offsets go on as in Kafka.
        case unflushed
        /// Committed records may be missing, and with them the markers of transactions.
        case committed
    }

    package enum Phase: Sendable, Equatable {
        case unneeded
        /// Nobody joins and no record is taken.
        case due(Loss)
        /// The same, and the operator has been told that the disk does not take what is due.
        case failed(Loss)
        /// The controller has to learn of it, or has.
        case done
    }

    /// In one recovery, whatever the metadata says.
    private static let mostOffsets = 10_000 * OffsetGap.size

    package static let unneeded = LeaderRecovery(logEnd: .zero, loss: nil, lastGapEnd: .zero)

    package private(set) var phase: Phase
    /// New records get no offset below it.
    package let gapEnd: Offset

    /// - Parameters:
    ///   - lastGapEnd: of the metadata.
    ///   - ceiling: no replica has had records from there on. Without one beyond the log's end, any replica may have had some up
    ///     to a full gap beyond `lastGapEnd` or that end.
    ///   - alwaysSkips: any loss needs a full gap.
    package init(
        logEnd: Offset, loss: Loss?, lastGapEnd: Offset, ceiling: Offset = .zero,
        alwaysSkips: Bool = false
    ) {
        let isNew = loss == .committed || loss != nil && alwaysSkips
        let count =
            if alwaysSkips || isNew && ceiling <= logEnd {
                Self.distance(from: logEnd, to: lastGapEnd, in: OffsetGap.size)
                    + (isNew ? OffsetGap.size : 0)
            } else {
                Self.distance(
                    from: logEnd, to: isNew ? max(ceiling, lastGapEnd) : lastGapEnd,
                    in: OffsetGap.unit)
            }
        let (end, overflows) = logEnd.rawValue.addingReportingOverflow(count)
        gapEnd = count == 0 || overflows ? lastGapEnd : Offset(end)
        phase = loss.map { .due($0) } ?? (gapEnd == lastGapEnd ? .unneeded : .due(.unflushed))
    }

    /// nil unless the leader has yet to recover.
    package var openLoss: Loss? {
        switch phase {
        case .due(let loss), .failed(let loss): loss
        case .unneeded, .done: nil
        }
    }

    /// The sizes of the gaps that have to precede the next record.
    package func dueGaps(logEnd: Offset) -> [Int64] {
        let count = Self.distance(from: logEnd, to: gapEnd, in: OffsetGap.unit)
        return stride(from: count, to: 0, by: -Int(OffsetGap.size)).map { min($0, OffsetGap.size) }
    }

    mutating func fail() { if let openLoss { phase = .failed(openLoss) } }

    mutating func finish() { phase = .done }

    /// Rounded up to a multiple of `step`.
    private static func distance(from start: Offset, to end: Offset, in step: Int64) -> Int64 {
        start < end ? ((min(end.distance(from: start), mostOffsets) - 1) / step + 1) * step : 0
    }
}
