/// One way in which a node is broken.
///
/// A family of faults conforms to this and adds itself to `BreakageCase.families`. An axis is a family that wraps the
/// breakages of others.
protocol Breakage: Sendable {
    /// The whole family.
    ///
    /// - Parameter trial: shows the nodes and their files. It must stay unharmed.
    static func all(like trial: BreakageTrial) throws(Violation) -> [any Breakage]

    /// Unique among all families.
    var name: String { get }

    var terms: BreakageTerms { get }

    /// Breaks the victim. The promise is checked from the moment when this returns.
    func inflict(in trial: BreakageTrial) throws(Violation)

    /// Steps and checks of its own, after the repair and before the checks that all cases have.
    func conclude(in trial: BreakageTrial) throws(Violation)
}

extension Breakage {
    func conclude(in _: BreakageTrial) throws(Violation) {}
}

/// What a breakage needs, and what the cluster promises while it lasts.
struct BreakageTerms {
    enum Writes {
        /// Within 15 s.
        case goOn
        /// The node may leave a request unanswered, so a client also waits for its own timeout.
        case goOnAfterTimeout
        /// More than one node is broken. Only the comparison with a run without self-healing judges writes.
        case mayStop
    }

    /// How well writes go at the end of `duration`.
    enum Settling {
        /// None takes more than 3 s, even after a preferred election.
        case fully
        /// The node may try to return now and then, so clients suffer for a quarter of the time at most.
        case mostly
        case never
    }

    /// When the health check has to name one of the suspects.
    enum Naming {
        /// Clients suffer, or a copy is missing.
        case afterHarm
        /// The fault lasts, whether or not it does harm.
        case always
        /// No single node is at fault, so it need not name any.
        case optional
    }

    /// Milliseconds until the operator repairs it; zero if the node has to get over it at once.
    var duration = WatchedCluster.promise
    var writes = Writes.goOn
    var settling = Settling.fully
    var naming = Naming.afterHarm
    /// The node fails work that other clients may ask for, so the health check may name it although none here suffers.
    var mayBeNamed = true
    /// The health check must find no problem at any time.
    var isHarmless = false
    /// Milliseconds within which the health check is content again.
    var clearing = WatchedCluster.patience
    /// Milliseconds that self-healing may add to a wait. It may move the leadership where staying would have done: a
    /// client then needs a second of back-off and a new connection, and the watches look once a second.
    var tolerance: Int64 = 3000
    /// Nodes that the health check may blame instead of the victim.
    var otherSuspects: [Int] = []
    /// A single broker may be named for saying that it cannot reach the victim.
    var mayNameWitness = false
    /// Some records are gone from every disk.
    var destroysRecords = false
    /// Syncs take so long that it matters what other threads do meanwhile.
    var hasSlowSyncs = false
    /// The clients include a `BulkProducer`, and bytes cost the nodes no more time than on real machines.
    var hasBulkProducer = false
    /// Each broker has a rack of its own, and consumers that name a rack read there.
    var hasRacks = false
    /// Of the watched topic, to let writes depend on what is broken.
    var topicSettings: [(String, String)] = []

    /// Milliseconds for a fault that comes and goes, and for the back-off that follows it.
    static let (relapsingDuration, relapsingClearing): (Int64, Int64) = (45_000, 60_000)
    static let syncedTopic = ("acknowledge.after.flush", "true")

    func with(_ change: (inout Self) -> Void) -> Self {
        var terms = self
        change(&terms)
        return terms
    }
}

/// Which node of which cluster is broken.
struct BreakageTarget: Sendable, CustomStringConvertible {
    /// In a combined cluster, these are three different nodes.
    enum Role: String, CaseIterable, Sendable {
        case leader, follower, controller
    }

    let layout: WatchedCluster.Layout
    let role: Role

    static let all = WatchedCluster.Layout.allCases.flatMap { layout in
        Role.allCases.map { BreakageTarget(layout: layout, role: $0) }
    }

    var hasReplica: Bool { layout == .combined || role != .controller }

    var description: String { "\(layout.rawValue) \(role.rawValue)" }
}
