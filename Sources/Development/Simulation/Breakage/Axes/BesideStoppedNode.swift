internal import ApusPrimitives

/// A node breaks while one of its peers is stopped, so that nobody may be left to take its place.
struct BesideStoppedNode: Breakage {
    let base: any Breakage
    let peer: Int
    let runningPeers: [Int]

    var name: String { "beside stopped node \(peer), \(base.name)" }

    var terms: BreakageTerms {
        base.terms.with {
            if base is ForgottenBreakage {
                // New connections work, so the two nodes that are left can go on.
                $0.settling = .never
                $0.otherSuspects = runningPeers
                return
            }
            $0.duration = 30_000
            $0.writes = .mayStop
            guard base is LinkBreakage else { return }
            // With two nodes left, each is as cut off as the other. Both disconnect their writers for the whole outage,
            // so a client's back-off reaches its limit.
            $0.otherSuspects = runningPeers
            $0.tolerance += ClientTimings.librdkafka.reconnect.upperBound
        }
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        // No single loop stands still, because chance decides in each run which clients it has.
        let processes: [ProcessBreakage] = [
            .disk, .space, .descriptors(bySockets: true),
            .lane(.quorum), .lane(.publication), .lane(.probing), .lane(.maintenance),
        ]
        var bases: [any Breakage] = processes + SlowBreakage.severe + [LinkBreakage.isolation]
        bases.append(ForgottenBreakage.everything)
        if trial.target.hasReplica { bases.append(RunningFileBreakage("oldest.*", .removed)) }
        // Dedicated peers differ too little to try both.
        return trial.peers.suffix(trial.target.layout == .combined ? 2 : 1).flatMap { peer in
            let others = trial.peers.filter { $0 !== peer }.map(\.id)
            return bases.map { Self(base: $0, peer: peer.id, runningPeers: others) }
        }
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let stopped = trial.peers.filter { $0.id == peer }
        trial.stoppedNode = stopped.first
        try trial.cluster.stop(stopped)
        try trial.clients.writeOnce()
        try trial.cluster.scene.pass(milliseconds: 3000)
        try base.inflict(in: trial)
    }

    func conclude(in trial: BreakageTrial) throws(Violation) { try base.conclude(in: trial) }
}
