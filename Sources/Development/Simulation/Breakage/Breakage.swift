/// One way in which one node is broken.
///
/// A family of faults conforms to this and adds itself to `BreakageCase.families`.
protocol Breakage: Sendable {
    /// The whole family.
    static func all(for target: BreakageTarget) throws(Violation) -> [any Breakage]

    /// Unique among all families.
    var name: String { get }

    /// Breaks the victim. The promise is checked from the moment when this returns.
    func inflict(in trial: BreakageTrial) throws(Violation)

    /// nil if the node can get over it by itself.
    var lasting: LastingBreakage? { get }
}

/// How a breakage shows that lasts until the operator repairs it.
struct LastingBreakage {
    /// The node may leave a client's request unanswered, as a silent one does.
    var silencesClients = false
    /// The node at the other end of a link, which the health check may blame instead.
    var otherEnd: Int?
    /// Of the watched topic, to let writes depend on what is broken.
    var topicSettings: [(String, String)] = []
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

    var description: String { "\(layout.rawValue) \(role.rawValue)" }
}

/// One run of the enumeration.
package struct BreakageCase: Sendable, CustomStringConvertible {
    private static let families: [any Breakage.Type] = [
        FileBreakage.self, LinkBreakage.self, ProcessBreakage.self,
    ]

    let target: BreakageTarget
    let breakage: any Breakage

    package var description: String { "\(target): \(breakage.name)" }

    /// Every breakage of every family, for every target.
    ///
    /// - Parameter texts: only the cases whose descriptions contain all of them.
    package static func all(containing texts: [String]) throws(Violation) -> [BreakageCase] {
        // Listing a target's cases takes several runs.
        let named = BreakageTarget.all.filter { target in
            texts.contains { $0.hasPrefix(target.description) }
        }
        var cases: [BreakageCase] = []
        for target in named.isEmpty ? BreakageTarget.all : named { cases += try all(for: target) }
        return cases.filter { one in texts.allSatisfy { one.description.firstRange(of: $0) != nil }
        }
    }

    static func all(for target: BreakageTarget) throws(Violation) -> [BreakageCase] {
        var cases: [BreakageCase] = []
        for family in families {
            cases += try family.all(for: target).map { BreakageCase(target: target, breakage: $0) }
        }
        return cases
    }

    /// Throws the first promise that is not kept.
    package func run(trace: (@Sendable (String) -> Void)? = nil) throws(Violation) {
        do throws(Violation) {
            let settings = breakage.lasting?.topicSettings ?? []
            let trial = try BreakageTrial(target, topicSettings: settings, trace: trace)
            try breakage.inflict(in: trial)
            if let lasting = breakage.lasting { try trial.checkPromise(during: lasting) }
            try trial.checkPromise()
        } catch {
            throw error.during(description)
        }
    }
}
