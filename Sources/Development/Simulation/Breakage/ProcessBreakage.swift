internal import ApusPrimitives

/// A part of a running process stands still, or the process has used something up.
enum ProcessBreakage: Breakage {
    case loop(Int, isOfQuorum: Bool)
    case lane(BackgroundLane)
    case disk
    case descriptors(bySockets: Bool)
    case space

    var name: String {
        switch self {
        case .loop(_, isOfQuorum: true): "stall, the quorum's loop"
        case .loop(let index, _): "stall, loop \(index)"
        case .lane(let lane): "stall, lane \(lane)"
        case .disk: "stall, the disk"
        case .descriptors(let bySockets):
            "used up, \(bySockets ? "descriptors for files" : "all descriptors")"
        case .space: "used up, space"
        }
    }

    var lasting: LastingBreakage? {
        switch self {
        case .loop(_, isOfQuorum: false), .disk: LastingBreakage(silencesClients: true)
        case .lane(.durability), .lane(.syncing):
            LastingBreakage(topicSettings: [("acknowledge.after.flush", "true")])
        default: LastingBreakage()
        }
    }

    static func all(for target: BreakageTarget) throws(Violation) -> [any Breakage] {
        let trial = try BreakageTrial(target)
        let count = withExtendedLifetime(trial) { trial.victim.loopCount }
        let loops = (0..<count).map { Self.loop($0, isOfQuorum: $0 == count - 1) }
        return loops + BackgroundLane.allCases.map(Self.lane) + [
            .disk, .descriptors(bySockets: true), .descriptors(bySockets: false), .space,
        ]
    }

    func inflict(in trial: BreakageTrial) {
        switch self {
        case .loop(let index, _): trial.victim.stall(loop: index)
        case .lane(let lane): trial.victim.stall(lane: lane)
        case .disk: trial.victim.hangDisk()
        case .descriptors(let bySockets): trial.victim.useUpDescriptors(bySockets: bySockets)
        case .space: trial.victim.trouble(spare: 0, slowSyncs: nil)
        }
    }
}
