package import ApusPrimitives

/// What a leader remembers of how its followers have fetched, for all its partitions together. Performs no I/O.
///
/// Input: once a second, the ticks since each follower fetched. Outputs: who is silent, and who is on probation.
///
/// States of a follower:
/// - *heard*: it has fetched since the last tick.
/// - *silent*, until its next fetch: it has not fetched for `silenceTicks`, or its shorter pauses add up to 1.5 times that.
///   Four ticks with a fetch make up for one without.
/// - *on probation*, beside either: it went silent in an in-sync set for the second time, or by short pauses. It joins only
///   the in-sync sets that need it, and any pause makes it silent. Probation ends when it has fetched without a pause for
///   a time that doubles with each probation.
///
/// Silence outside the in-sync sets earns no probation, because a long copy looks the same. It counts as a pause, though: a
/// follower that joins and soon pauses again may have done so under an earlier leader too.
///
/// A follower is forgotten after five minutes without a pause.
package struct FollowerHistory: Sendable {
    private struct Record {
        var isSilent = false
        var wasSilent = false
        /// `pauseCost` for each second of a pause, less one for each tick with a fetch.
        var debt = 0
        var steadyTicks: Int64 = 0
        /// The steady ticks that end its probation; nil if it is not on probation.
        var probation: Int64?
        var backoff = Backoff(FollowerHistory.probationTicks)
    }

    private static let probationTicks: ClosedRange<Int64> = 5...40
    private static let memoryTicks: Int64 = 300
    private static let pauseCost = 4
    /// A follower that has fetched since the last tick counts 1.
    private static let pauseTicks = 2

    private let silenceTicks: Int
    private var records: [BrokerID: Record] = [:]
    /// Those that will be silent at the next tick, unless they fetch.
    package private(set) var fading: Set<BrokerID> = []

    package init(silenceTicks: Int) { self.silenceTicks = silenceTicks }

    package var silent: Set<BrokerID> { Set(records.filter(\.value.isSilent).keys) }
    package var onProbation: Set<BrokerID> {
        Set(records.filter { $0.value.probation != nil }.keys)
    }

    /// - Parameters:
    ///   - ticks: since each follower that should fetch did so.
    ///   - inSync: those of them that are in an in-sync set.
    package mutating func tick(_ ticks: [BrokerID: Int], inSync: Set<BrokerID>) {
        fading = []
        for id in Set(ticks.keys).union(records.keys) {
            let isInSync = inSync.contains(id)
            let count = ticks[id] ?? 0
            if count < Self.pauseTicks {
                noteFetch(by: id)
            } else if isInSync || count > Self.pauseTicks {
                // One with nothing to ask for fetches only once a second, so it may miss a tick.
                notePause(by: id, of: count, isInSync: isInSync)
                if count == silenceTicks - 1 { fading.insert(id) }
            }
        }
    }

    private mutating func noteFetch(by id: BrokerID) {
        guard var record = records[id] else { return }
        record.isSilent = false
        record.debt = max(record.debt - 1, 0)
        record.steadyTicks += 1
        if record.steadyTicks >= record.probation ?? 0 { record.probation = nil }
        records[id] = record.steadyTicks < Self.memoryTicks ? record : nil
    }

    private mutating func notePause(by id: BrokerID, of count: Int, isInSync: Bool) {
        var record = records[id] ?? Record()
        defer { records[id] = record }
        record.steadyTicks = 0
        if record.isSilent { return }
        // A pause also takes up to a second before its first tick and after its last. Both count once it spans two ticks.
        if isInSync { record.debt += Self.pauseCost * (count == Self.pauseTicks + 1 ? 3 : 1) }
        let isUnsteady = record.debt / Self.pauseCost * 2 / 3 >= silenceTicks
        guard count >= silenceTicks || isUnsteady || record.probation != nil else { return }
        (record.isSilent, record.debt) = (
            true, isInSync ? 0 : Self.pauseCost * min(count, silenceTicks)
        )
        guard isInSync, record.probation == nil else { return }
        if record.wasSilent || isUnsteady { record.probation = record.backoff.next() }
        record.wasSilent = true
    }
}
