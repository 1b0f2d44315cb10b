/// The victim loses its link to one peer, and some time later that to the other.
struct Staggered: Breakage {
    let first: LinkBreakage
    let second: LinkBreakage
    let seconds: Int64

    var name: String { "staggered by \(seconds) s, \(first.name), then node \(second.peer ?? 0)" }

    var terms: BreakageTerms { BreakageTerms(duration: 1000 * seconds + WatchedCluster.promise) }

    /// The second link goes before the cluster has noticed the first, while it reacts, and afterwards.
    static func all(like trial: BreakageTrial) -> [any Breakage] {
        let cuts: [LinkBreakage.Cut] = [
            .connections([.broker], inbound: true, outbound: false),
            .connections([.controller], inbound: true, outbound: true),
            LinkBreakage.isolation.cut, .packets(inbound: true),
        ]
        var found: [any Breakage] = []
        for cut in cuts {
            let links = trial.peers.map { LinkBreakage(cut: cut, peer: $0.id) }
            for (first, second) in zip(links, links.reversed()) where first.cutsAnything(in: trial)
            {
                found += [1, 3, 5, 8].map { Self(first: first, second: second, seconds: $0) }
            }
        }
        return found
    }

    func inflict(in trial: BreakageTrial) {
        first.inflict(in: trial)
        trial.after(milliseconds: 1000 * seconds) { second.inflict(in: $0) }
    }
}
