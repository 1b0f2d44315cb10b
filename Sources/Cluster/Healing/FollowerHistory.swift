package import ApusPrimitives

/// What a leader remembers of how its followers have fetched, for all its partitions together.
///
/// States of a follower:
/// - *heard*: it has fetched since the last tick.
/// - *receiving*: it has only said that a large response is arriving. After `silenceTicks` of that it is *trailing*.
///   While the other in-sync followers keep up, that time counts as a pause too, but makes it trailing and not silent.
/// - *silent*, until its next fetch: it has not fetched for `silenceTicks`, or its shorter pauses add up to 1.5 times that.
/// - *on probation*, beside either: it went silent in an in-sync set for the second time, or by short pauses. It joins only
///   the in-sync sets that need it, and any pause makes it silent. That ends with its `Suspicion`.
///
/// Silence outside the in-sync sets earns no probation, because a long copy looks the same. It counts as a pause, though: a
/// follower that joins and soon pauses again may have done so under an earlier leader too.
package struct FollowerHistory: Sendable {
    private struct Record {
        var isSilent = false
        var wasSilent = false
        /// Each second of a pause adds `pauseCost`, and each tick with a fetch takes one away.
        var debt = 0
        var probation = HealingLimits.probation
    }

    /// What has come from a follower that should fetch. One that has fetched since the last tick counts 1 at the next.
    struct Signs {
        var ticksSinceAny = 0
        var ticksSinceFetch = 0
    }

    let silenceTicks: Int
    private var trailing: Set<BrokerID> = []
    /// These fetch, and have not been receiving lately.
    private(set) var keepingUp: Set<BrokerID> = []
    /// For those that were receiving lately, the ticks until that is forgotten.
    private var receiving: [BrokerID: Int] = [:]
    private var records: [BrokerID: Record] = [:]
    /// These will be silent at the next tick, unless they fetch.
    private(set) var fading: Set<BrokerID> = []
    /// If several followers are on probation and still in sync, the health check is told that their links are down.
    package private(set) var unsteady: Set<BrokerID> = []
    private var reportTicksLeft = 0

    init(silenceTicks: Int) { self.silenceTicks = silenceTicks }

    /// Only partitions with one of these need an action.
    package var overdue: Set<BrokerID> { silent.union(trailing) }
    package var silent: Set<BrokerID> {
        Set(records.filter(\.value.isSilent).keys).subtracting(trailing)
    }
    package var onProbation: Set<BrokerID> { Set(records.keys.filter(isOnProbation)) }

    func isOnProbation(_ id: BrokerID) -> Bool { records[id]?.probation.isRaised == true }

    mutating func tick(_ signs: [BrokerID: Signs], inSync: Set<BrokerID>) {
        fading = []
        let pause = HealingLimits.pauseTicks
        let arriving = signs.filter { $1.ticksSinceAny < pause && $1.ticksSinceFetch >= pause }
        receiving = receiving.filter { $0.value > 1 }.mapValues { $0 - 1 }
        for id in arriving.keys { receiving[id] = silenceTicks }
        keepingUp = Set(signs.filter { $1.ticksSinceFetch < pause && receiving[$0] == nil }.keys)
        for id in Set(signs.keys).union(records.keys) {
            let count = signs[id]?.ticksSinceAny ?? 0
            if let ticks = arriving[id]?.ticksSinceFetch, !inSync.isDisjoint(with: keepingUp),
                !inSync.contains(where: { $0 != id && receiving[$0] != nil })
            {
                notePause(by: id, of: ticks, isInSync: inSync.contains(id))
            } else if count < pause {
                noteFetch(by: id)
            } else if inSync.contains(id) || count > pause {
                // One with nothing to ask for fetches only once a second, so it may miss a tick.
                notePause(by: id, of: count, isInSync: inSync.contains(id))
                if count == silenceTicks - 1 { fading.insert(id) }
            }
        }
        trailing = Set(receiving.keys).filter { id in
            guard let sign = signs[id], sign.ticksSinceAny < silenceTicks else { return false }
            return sign.ticksSinceFetch >= silenceTicks || records[id]?.isSilent == true
        }
        let members = onProbation.intersection(inSync)
        reportTicksLeft =
            members.count > 1 ? HealingLimits.reportTicks : max(reportTicksLeft - 1, 0)
        unsteady = members.count > 1 ? members : reportTicksLeft > 0 ? unsteady : []
    }

    private mutating func noteFetch(by id: BrokerID) {
        guard var record = records[id] else { return }
        record.isSilent = false
        record.debt = max(record.debt - 1, 0)
        record.probation.relax()
        records[id] = record.probation.isForgotten ? nil : record
    }

    private mutating func notePause(by id: BrokerID, of count: Int, isInSync: Bool) {
        var record = records[id] ?? Record()
        defer { records[id] = record }
        record.probation.prolong()
        if record.isSilent { return }
        let cost = HealingLimits.pauseCost
        // A pause also takes up to a second before its first tick and after its last. Both count once it spans two ticks.
        if isInSync { record.debt += cost * (count == HealingLimits.pauseTicks + 1 ? 3 : 1) }
        let isUnsteady = record.debt / cost * 2 / 3 >= silenceTicks
        guard count >= silenceTicks || isUnsteady || record.probation.isRaised else { return }
        record.isSilent = true
        record.debt = isInSync ? 0 : cost * min(count, silenceTicks)
        guard isInSync, !record.probation.isRaised else { return }
        if record.wasSilent || isUnsteady { record.probation.raise() }
        record.wasSilent = true
    }
}
