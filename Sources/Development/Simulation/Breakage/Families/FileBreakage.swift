internal import ApusPrimitives

/// A file of a node is harmed while the node is down.
///
/// The kinds of files are not listed here. They are whatever the victim's disk holds in a run without harm.
struct FileBreakage: Breakage {
    enum Harm: String, CaseIterable, Sendable {
        case removed, emptied, shortened, zeroed, older
    }

    enum Ending: String, CaseIterable, Sendable {
        case stop, kill
    }

    /// Who is down.
    enum Outage: String, CaseIterable, Sendable {
        /// The peers go on.
        case alone
        /// So are the peers, and the victim starts first. Nobody can tell it what it lacks.
        case all
    }

    let ending: Ending
    let outage: Outage
    let kind: FileKind
    let harm: Harm

    var name: String { "\(ending.rawValue) \(outage.rawValue), \(kind) \(harm.rawValue)" }

    var terms: BreakageTerms { BreakageTerms(duration: 0, mayBeNamed: false) }

    /// Those that change something.
    static func all(like model: BreakageTrial) throws(Violation) -> [any Breakage] {
        var found: [any Breakage] = []
        for ending in Ending.allCases {
            for outage in Outage.allCases {
                let trial = try BreakageTrial(model.target)
                try takeDown(in: trial, ending, outage)
                let disk = trial.victim.content
                for (kind, paths) in FileKind.all(on: disk) {
                    for harm in Harm.allCases
                    where paths.contains(where: {
                        harm.result(for: $0, on: disk, trial.earlierDisk) != disk.content($0)
                    }) {
                        found.append(Self(ending: ending, outage: outage, kind: kind, harm: harm))
                    }
                }
            }
        }
        return found
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        try Self.takeDown(in: trial, ending, outage)
        trial.victim.change { kind.suffer(harm, on: &$0, earlier: trial.earlierDisk) }
        trial.victim.start()
        trial.victim.expectToGiveUp { [weak victim = trial.victim] in victim?.stop() }
        for peer in trial.peers where peer.isDown {
            try trial.cluster.scene.pass(milliseconds: 300)
            peer.start()
        }
    }

    /// A zeroed segment keeps its size, so only a reader or the weekly check can find it.
    func conclude(in trial: BreakageTrial) throws(Violation) {
        guard harm == .zeroed, kind.description.hasPrefix(WatchedTopic.directory) else { return }
        try trial.topic.requireRecords(on: trial.victim)
    }

    private static func takeDown(
        in trial: BreakageTrial, _ ending: Ending, _ outage: Outage
    ) throws(Violation) {
        let (victim, peers) = (trial.victim, outage == .all ? trial.peers : [])
        guard ending == .stop else {
            for node in [victim] + peers { node.kill() }
            return
        }
        // The leader stays in sync to the end, and the follower stays eligible.
        let steps: [[SimulatedNode]] =
            switch trial.target.role {
            case _ where peers.isEmpty: [[victim]]
            case .leader: [[peers[0]], [peers[1]], [victim]]
            case .follower: [[peers[0]], [victim], [peers[1]]]
            case .controller: [[victim] + peers]
            }
        for nodes in steps { try trial.cluster.stop(nodes) }
    }
}

extension FileBreakage.Harm {
    /// What the file holds afterwards; nil if it is gone.
    func result(for path: String, on disk: DiskState, _ earlier: DiskState) -> [UInt8]? {
        let content = disk.content(path) ?? []
        switch self {
        case .removed: return nil
        case .emptied: return []
        case .shortened: return Array(content.prefix(content.count / 2))
        case .zeroed: return [UInt8](repeating: 0, count: content.count)
        case .older: return earlier.content(path) ?? content
        }
    }
}

/// Files that play the same part on every disk, such as the oldest segment of a log.
struct FileKind: Hashable, Sendable, CustomStringConvertible {
    /// A path in which an offset is replaced by `oldest`, `middle` or `newest`. A last `*` stands for all files of a
    /// segment or a directory.
    let description: String

    init(_ description: String) { self.description = description }

    /// With the paths of their files.
    static func all(on disk: DiskState) -> [(kind: FileKind, paths: [String])] {
        var paths: [FileKind: [String]] = [:]
        for file in classify(disk) {
            for kind in file.kinds { paths[kind, default: []].append(file.path) }
        }
        return paths.sorted { $0.key.description < $1.key.description }.map { ($0, $1) }
    }

    func suffer(
        _ harm: FileBreakage.Harm, on disk: inout DiskState, earlier: DiskState = DiskState()
    ) {
        for path in Self.all(on: disk).first(where: { $0.kind == self })?.paths ?? [] {
            if let content = harm.result(for: path, on: disk, earlier) {
                disk.replace(path, with: content)
            } else {
                disk.remove(path)
            }
        }
        if harm == .removed, description.hasSuffix("/*") {
            disk.remove(String(description.dropLast(2)))
        }
    }

    private static func classify(_ disk: DiskState) -> [(path: String, kinds: [FileKind])] {
        let paths = disk.paths
        return paths.map { path in
            let components = DiskState.components(path)
            let directory = "/" + components.dropLast().joined(separator: "/") + "/"
            let name = components.last ?? ""
            let whole = components.count > 2 ? [FileKind(directory + "*")] : []
            guard name.first?.isNumber == true, let dot = name.firstIndex(of: ".") else {
                return (path, [FileKind(path)] + whole)
            }
            let ending = String(name[dot...])
            let alike = paths.filter { $0.hasPrefix(directory) && $0.hasSuffix(ending) }
            let places = [("newest", alike.count - 1), ("oldest", 0), ("middle", alike.count / 2)]
            guard let place = places.first(where: { alike[$0.1] == path })?.0 else {
                return (path, whole)
            }
            let isOfSegment = [".log", ".index", ".timeindex"].contains(ending)
            let segment = isOfSegment ? [FileKind(directory + place + ".*")] : []
            return (path, [FileKind(directory + place + ending)] + segment + whole)
        }
    }
}
