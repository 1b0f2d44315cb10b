/// A node works, but slowly. Times are in milliseconds.
enum SlowBreakage: Breakage {
    case syncs(Int64)
    case pauses(Int64, every: Int64)

    static let severe: [any Breakage] = [syncs(3000), pauses(3000, every: 4000)]
    /// A cluster has to put up with these, and must name no node.
    static let mild: [any Breakage] = [syncs(10), pauses(200, every: 4000)]

    private static let severeTerms = BreakageTerms(
        duration: 30_000, settling: .mostly, clearing: BreakageTerms.relapsingClearing)

    static func all(like _: BreakageTrial) -> [any Breakage] { severe + mild }

    var name: String {
        switch self {
        case .syncs(let length): "slow, syncs of \(length) ms"
        case .pauses(let length, let period): "slow, pauses of \(length) ms in \(period)"
        }
    }

    var terms: BreakageTerms {
        switch self {
        case .syncs(..<1000), .pauses(..<1000, _):
            BreakageTerms(duration: 30_000, isHarmless: true)
        case .syncs: Self.severeTerms.with { $0.hasSlowSyncs = true }
        case .pauses: Self.severeTerms
        }
    }

    func inflict(in trial: BreakageTrial) {
        switch self {
        case .syncs(let length): trial.victim.slowDisk(syncMilliseconds: length)
        case .pauses(let length, let period):
            trial.victim.pause(milliseconds: length, every: period)
        }
    }
}
