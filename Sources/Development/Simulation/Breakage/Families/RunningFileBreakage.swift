/// A file of a partition is harmed while its node runs. The node is restarted in the end, so that it cannot make up for
/// the file with what it has in memory.
struct RunningFileBreakage: Breakage {
    let kind: FileKind
    let harm: FileBreakage.Harm

    /// Of the watched partition.
    init(_ name: String, _ harm: FileBreakage.Harm) {
        self.init(kind: FileKind("\(WatchedTopic.directory)/\(name)"), harm: harm)
    }

    private init(kind: FileKind, harm: FileBreakage.Harm) { (self.kind, self.harm) = (kind, harm) }

    var name: String { "running, \(kind) \(harm.rawValue)" }

    var terms: BreakageTerms { BreakageTerms(duration: 30_000, mayBeNamed: false) }

    /// What `rm` and `truncate` do.
    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.layout == .combined, trial.target.role != .controller else { return [] }
        let disk = trial.victim.content
        return FileKind.all(on: disk).flatMap { kind, paths -> [any Breakage] in
            guard kind.description.hasPrefix(WatchedTopic.directory) else { return [] }
            let hasContent = paths.contains { disk.size($0) != 0 }
            let harms: [FileBreakage.Harm] =
                hasContent ? [.removed, .emptied, .shortened] : [.removed]
            return harms.map { Self(kind: kind, harm: $0) }
        }
    }

    func inflict(in trial: BreakageTrial) { trial.victim.change { kind.suffer(harm, on: &$0) } }

    func conclude(in trial: BreakageTrial) throws(Violation) {
        try trial.cluster.stop([trial.victim])
        trial.victim.start()
    }
}
