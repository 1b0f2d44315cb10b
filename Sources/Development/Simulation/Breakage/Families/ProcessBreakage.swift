internal import ApusPrimitives

/// A part of a running process stands still, the process has used something up, or it is killed.
enum ProcessBreakage: Breakage {
    case loop(Int, isOfQuorum: Bool)
    case lane(BackgroundLane)
    case disk
    case descriptors(bySockets: Bool)
    case space
    case killed

    var name: String {
        switch self {
        case .loop(_, isOfQuorum: true): "stall, the quorum's loop"
        case .loop(let index, _): "stall, loop \(index)"
        case .lane(let lane): "stall, lane \(lane)"
        case .disk: "stall, the disk"
        case .descriptors(let bySockets):
            "used up, \(bySockets ? "descriptors for files" : "all descriptors")"
        case .space: "used up, space"
        case .killed: "killed"
        }
    }

    var terms: BreakageTerms {
        switch self {
        case .loop(_, isOfQuorum: false), .disk: BreakageTerms(writes: .goOnAfterTimeout)
        case .lane(.durability), .lane(.syncing):
            BreakageTerms(topicSettings: [BreakageTerms.syncedTopic])
        // No event loop compresses at that level.
        case .lane(.producing):
            BreakageTerms(topicSettings: [
                ("compression.type", "lz4"), ("compression.lz4.level", "10"),
            ])
        default: BreakageTerms()
        }
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        let count = trial.victim.loopCount
        let loops = (0..<count).map { Self.loop($0, isOfQuorum: $0 == count - 1) }
        return loops + BackgroundLane.allCases.map(Self.lane) + [
            .disk, .descriptors(bySockets: true), .descriptors(bySockets: false), .space, .killed,
        ]
    }

    func inflict(in trial: BreakageTrial) {
        switch self {
        case .loop(let index, _): trial.victim.stall(loop: index)
        case .lane(let lane): trial.victim.stall(lane: lane)
        case .disk: trial.victim.hangDisk()
        case .descriptors(let bySockets): trial.victim.useUpDescriptors(bySockets: bySockets)
        case .space: trial.victim.trouble(spare: 0, slowSyncs: nil)
        case .killed:
            trial.victim.kill()
            trial.isVictimHalted = true
        }
    }
}
