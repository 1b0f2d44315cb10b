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
    private static let mostGaps: Int64 = 10_000

    package static let unneeded = LeaderRecovery(logEnd: .zero, loss: nil, lastGapEnd: .zero)

    package private(set) var phase: Phase
    /// New records get no offset below it.
    package let gapEnd: Offset

    /// - Parameters:
    ///   - lastGapEnd: of the metadata. Any replica may have records up to a gap's size beyond it.
    ///   - alwaysSkips: any loss needs a gap.
    package init(logEnd: Offset, loss: Loss?, lastGapEnd: Offset, alwaysSkips: Bool = false) {
        let isNew = loss == .committed || loss != nil && alwaysSkips
        let count = Self.gapCount(from: logEnd, to: lastGapEnd) + (isNew ? 1 : 0)
        let (end, overflows) = logEnd.rawValue.addingReportingOverflow(count * OffsetGap.size)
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

    /// How many gaps have to precede the next record.
    @inline(__always) package func dueGaps(logEnd: Offset) -> Int {
        Int(Self.gapCount(from: logEnd, to: gapEnd))
    }

    mutating func fail() { if let openLoss { phase = .failed(openLoss) } }

    mutating func finish() { phase = .done }

    @inline(__always) private static func gapCount(from start: Offset, to end: Offset) -> Int64 {
        start < end ? min((end.distance(from: start) - 1) / OffsetGap.size + 1, mostGaps) : 0
    }
}
