/// Whether a broker is *cut off*, so that other brokers may lead its partitions without its knowing.
///
/// That needs two things. It has had no controller for as long as the controller waits for a silent broker. And either no
/// other broker responds, or one that has a controller responds twice in a row. If the others have none either, nobody can
/// have been elected.
package struct ControllerContact: Sendable {
    enum Loss {
        case cutOff
        /// Every other broker refuses connections, so they have probably ended.
        case alone
    }

    let patienceTicks: Int
    /// What other brokers are told. It ends before this broker misses its controller, because they may miss that one at once.
    package internal(set) var hasController = false
    /// Each tick clears this, so a quorum loop that stands still counts as a missing controller.
    var wasInTouch = true
    private(set) var loss: Loss?
    private var missingTicks = 0
    private var cutOffTicks = 0
    /// Surveys in a row in which another broker had a controller.
    private var leftBehindCount = 0

    init(patienceTicks: Int) { self.patienceTicks = patienceTicks }

    /// This is a tick early, because the quorum has taken some time to notice, and so will the survey.
    var needsSurvey: Bool { missingTicks >= max(patienceTicks - 1, 1) }

    /// Its requests may arrive although it gets no response. They would then keep its session, and its partitions, alive.
    var wantsFence: Bool { loss == .cutOff && cutOffTicks >= HealingLimits.cutOffTicks }

    mutating func tick(hasPeers: Bool) {
        if wasInTouch || !hasPeers {
            missingTicks = 0
            leftBehindCount = 0
            loss = nil
        } else {
            hasController = false
            missingTicks += 1
        }
        cutOffTicks = loss == .cutOff ? cutOffTicks + 1 : 0
        wasInTouch = false
    }

    mutating func note(_ reports: PeerReports, isSelfFenced: Bool) {
        guard missingTicks > 0, !wasInTouch else { return }
        leftBehindCount = reports.peers.contains(where: \.hasController) ? leftBehindCount + 1 : 0
        let isCutOff = reports.peers.isEmpty || leftBehindCount > (isSelfFenced ? 0 : 1)
        loss = reports.allRefused ? .alone : isCutOff ? .cutOff : nil
    }
}
