internal import ApusPrimitives

/// What a breakage has cost, for the first oracle: with self-healing, no more is lost and writes return no later than
/// without.
///
/// All records are written with acks=all. With acks=1, any change of leader may lose some.
struct BreakageOutcome {
    /// Each producer's longest wait for one record, in milliseconds.
    var waits: [String: Int64] = [:]
    /// Acknowledged records that are on no disk.
    var lostCount = 0
    /// See `BreakageTerms.tolerance`.
    var tolerance: Int64 = 0
    /// Milliseconds from the breakage until the repair, and until the producers stopped.
    var repair: Int64 = 0
    var end: Int64 = 0
    /// The victim's event loops that served the producers before the breakage.
    var loops: [Int?] = []

    static let harmless = BreakageOutcome()

    /// How this run was worse than one without self-healing; nil if it was not.
    func excess(over unhealed: Self) -> String? {
        if lostCount > unhealed.lostCount {
            return "\(lostCount) records are lost, and \(unhealed.lostCount) without self-healing"
        }
        for (name, wait) in waits.sorted(by: { $0.key < $1.key }) {
            let other = unhealed.waits[name] ?? 0
            if wait > other + tolerance {
                return "\(name) waits \(wait) ms for a write, and \(other) ms without self-healing"
            }
        }
        return nil
    }

    /// Takes a broken cluster through the same times. It ends early once the waits there have been as long.
    func repeated(in trial: BreakageTrial) throws(Violation) -> Self {
        let scene = trial.cluster.scene
        let start = scene.agenda.now
        trial.clients.startWriting()
        var other = Self()
        while lostCount > 0 || excess(over: other) != nil {
            let elapsed = scene.agenda.now.milliseconds(since: start)
            if elapsed >= repair { trial.repair() }
            if elapsed >= end { trial.clients.stopWriting() }
            if elapsed >= end + (trial.clients.isIdle ? 0 : WatchedCluster.patience) { break }
            try scene.pass(milliseconds: 100)
            other.waits = trial.clients.longestWaits
        }
        other.lostCount = trial.lostCount
        return other
    }
}
