package import ApusPrimitives

/// A kind of harm to a log. Each has its own remedies.
package enum LogDefect: Sendable, CaseIterable {
    /// Some bytes are not the batch that was written there.
    case badBatch
    /// Records below the log's end are missing, and another replica may have them.
    case gap
    /// The log is interrupted, and may have lost its newest records.
    case lostEnd
    /// The log cannot be opened.
    case unreadable
}

/// The offsets that a replica says it has.
package struct ReplicaHoldings: Sendable, Equatable {
    package let offsets: Range<Offset>
    /// Lost offsets among them, ascending.
    package let gaps: [Range<Offset>]

    package init(_ offsets: Range<Offset>, gaps: [Range<Offset>] = []) {
        (self.offsets, self.gaps) = (offsets, gaps)
    }

    /// The first offsets from `offset` on that it has without a gap; nil if it has none.
    package func run(from offset: Offset) -> Range<Offset>? {
        var start = max(offset, offsets.lowerBound)
        for gap in gaps where gap.contains(start) { start = gap.upperBound }
        let end = min(
            gaps.first { $0.lowerBound > start }?.lowerBound ?? Offset(.max), offsets.upperBound)
        return start < end ? start..<end : nil
    }
}

/// Decides what one attempt does about a defect of a log. It does no I/O.
///
/// Inputs: what each other replica has, and why a copy from it has failed. Effects: `Step`.
///
/// A bad batch is overwritten from any replica that has the same bytes. A log that is unreadable or has lost its end
/// drops records only if nobody relies on them. These rules hold for the beginning of a log's first gap:
/// - Offsets are given up only if the leader has deleted them, or if every replica says that it lacks them.
/// - A copy that is certain to fit the log comes first, from any replica.
/// - Otherwise the whole log is copied again, if the leader has no gap and the partition can do without this replica.
/// - A doubtful copy comes next, once nothing better can be expected.
/// - A replica whose history cannot be compared comes last, once every other replica has said that it cannot help.
///   After an unclean election it may have other records at these offsets.
package struct RefillPlan: Sendable {
    package struct Peer: Sendable, Equatable {
        package enum Role: Sendable { case leader, inSync, outOfSync }

        package let id: BrokerID
        package let role: Role
        /// nil if it has not responded.
        package let holdings: ReplicaHoldings?

        package init(_ id: BrokerID, _ role: Role, _ holdings: ReplicaHoldings?) {
            (self.id, self.role, self.holdings) = (id, role, holdings)
        }
    }

    package struct Circumstances: Sendable {
        /// Compaction or tiering can make two sound replicas differ.
        package var mayDiffer = false
        /// The archive may have the lost records, and readers would skip them if they were given up.
        package var isArchived = false
        /// Another broker leads, and enough others are in sync.
        package var isDispensable = false
        /// Another broker leads, and this replica is neither in sync nor eligible to lead.
        package var canRefill: Bool
        /// The partition has no other replica.
        package var isSole = false
        /// There has been time for another replica to take over the leadership, or for a proposal to arrive.
        package var hasWaited = false

        package init(canRefill: Bool = false) { self.canRefill = canRefill }
    }

    package enum Step: Sendable, Equatable {
        case forgetDeleted(below: Offset)
        case acceptLoss(below: Offset)
        case copy(Range<Offset>, from: Peer, acceptsDoubt: Bool)
        case overwrite(from: BrokerID)
        /// The log ends earlier, and fetches its newest records again.
        case refetchEnd
        /// The log goes on after the offsets of its newest records.
        case skipEnd
        case replaceLog
        case wait
    }

    package enum Failure: Sendable {
        /// It may work later.
        case passing
        /// As `GapFill.Failure.doubtful`.
        case doubtful
        /// It is out of sync, and has no record in common with this log.
        case incomparable
        /// Its log has another history, or this broker may not read it as a consumer.
        case lasting
    }

    private let defect: LogDefect
    private let gap: Range<Offset>
    private let peers: [Peer]
    private let circumstances: Circumstances
    private var failures: [BrokerID: Failure] = [:]

    /// - Parameter peers: all other replicas, in the order in which to try them.
    package init(
        _ defect: LogDefect, at gap: Range<Offset> = Offset.zero..<Offset.zero, peers: [Peer] = [],
        _ circumstances: Circumstances
    ) {
        self.defect = defect
        self.gap = gap
        self.peers = peers
        self.circumstances = circumstances
    }

    package mutating func note(_ failure: Failure, of broker: BrokerID) {
        failures[broker] = failure
    }

    package var step: Step {
        switch defect {
        case .badBatch:
            peers.first { failures[$0.id] == nil }.map { .overwrite(from: $0.id) } ?? .wait
        case .gap: stepForGap
        // Only a start compares a log with its archive.
        case .lostEnd where circumstances.isSole: circumstances.isArchived ? .wait : .skipEnd
        case .lostEnd: circumstances.canRefill && circumstances.hasWaited ? .refetchEnd : .wait
        case .unreadable: circumstances.canRefill ? .replaceLog : .wait
        }
    }

    private var stepForGap: Step {
        let leader = peers.first { $0.role == .leader }
        if let start = leader?.holdings?.offsets.lowerBound, start > gap.lowerBound {
            return .forgetDeleted(below: min(start, gap.upperBound))
        }
        let runs = peers.compactMap { peer in
            peer.holdings?.run(from: gap.lowerBound).map { (peer: peer, offsets: $0) }
        }
        let sources = runs.filter { $0.offsets.lowerBound == gap.lowerBound }
        let haveAllResponded = peers.allSatisfy { $0.holdings != nil }
        if sources.isEmpty {
            guard haveAllResponded, !circumstances.isArchived else { return .wait }
            return .acceptLoss(below: runs.map(\.offsets.lowerBound).reduce(gap.upperBound, min))
        }
        if let (peer, offsets) = sources.first(where: { failures[$0.peer.id] == nil }) {
            return .copy(offsets.clamped(to: gap), from: peer, acceptsDoubt: false)
        }
        if let leader, mayCopyWholeLog(from: leader) { return .replaceLog }
        let isFinal = haveAllResponded && !failures.values.contains(.passing)
        guard circumstances.mayDiffer ? circumstances.hasWaited : isFinal,
            let (peer, offsets) = sources.first(where: { failures[$0.peer.id] == .doubtful })
                ?? sources.first(where: { isFinal && failures[$0.peer.id] == .incomparable })
        else { return .wait }
        return .copy(offsets.clamped(to: gap), from: peer, acceptsDoubt: true)
    }

    private func mayCopyWholeLog(from leader: Peer) -> Bool {
        guard circumstances.isDispensable, leader.holdings?.gaps.isEmpty == true else {
            return false
        }
        return failures[leader.id] == .lasting
            || failures[leader.id] == .doubtful && circumstances.mayDiffer
    }
}
