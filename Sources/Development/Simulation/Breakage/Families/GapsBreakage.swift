/// Every replica loses a segment. If each loses another one, they can make each other whole.
struct GapsBreakage: Breakage {
    /// Which of its segments the victim loses, and then each other replica. The oldest is 0.
    let segments: [Int]
    let areRunning: Bool
    let brokers: [Int]

    var name: String {
        "gaps, the \(areRunning ? "running" : "stopped") replicas lose their segments \(segments)"
    }

    var terms: BreakageTerms {
        let isHopeless = Set(segments).count == 1
        return BreakageTerms(
            duration: 30_000, writes: isHopeless ? .mayStop : .goOn, mayBeNamed: false,
            otherSuspects: brokers, destroysRecords: isHopeless)
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.role == .leader else { return [] }
        let brokers = trial.cluster.brokers.map(\.id)
        return [[0, 1, 2], [1, 2, 0], [2, 0, 1], [3, 2, 1], [1, 1, 2], [2, 1, 1], [1, 1, 1]].flatMap
        {
            segments in
            [true, false].map { Self(segments: segments, areRunning: $0, brokers: brokers) }
        }
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let nodes = [trial.victim] + trial.peers
        for node in nodes.reversed() where !areRunning { try trial.cluster.stop([node]) }
        for (node, index) in zip(nodes, segments) {
            node.change { disk in
                let stem = disk.segments(in: WatchedTopic.directory)[index].dropLast("log".count)
                for path in disk.paths where path.hasPrefix(stem) { disk.remove(path) }
            }
        }
        for node in nodes { node.start() }
    }
}
