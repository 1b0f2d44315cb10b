internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A quorum that is broken on purpose, for `QuorumRules` to find out. Each variant breaks one promise of
/// the machine from outside: a disk that lies, or a change of what goes in or comes out.
package enum QuorumSabotage: String, CaseIterable, Sendable {
    case none
    /// A vote does not survive its process.
    case forgottenVote
    /// A sync is over when it begins.
    case unsyncedCommit
    /// A record of an older epoch counts as committed when a majority has it.
    case countedCommit
    /// Everyone gets a vote who asks.
    case secondVote
    /// A node cuts more from its log than the leader asked for.
    case deepCut
    /// A disk is replaced, and goes on under the old directory id.
    case forgottenDisk
    /// A static voter with a new disk votes before it has caught up.
    case skippedCatchUp
    /// A node that does not lead any more answers as if it did.
    case staleLeader
    /// Snapshots do not say who votes.
    case votelessSnapshot
    /// A record in the log changes while the process is down.
    case changedRecord
    /// No election is won after the first ones.
    case hungElection

    /// What the rules say of it, once they find out.
    package var crime: String {
        switch self {
        case .none: ""
        case .forgottenVote: "voted for"
        case .unsyncedCommit: "voters have synced it"
        case .countedCommit, .secondVote, .deepCut: "the committed offset"
        case .staleLeader: "two leaders"
        case .votelessSnapshot: "as voters at offset"
        case .forgottenDisk, .changedRecord: "than was committed"
        case .skippedCatchUp: "wants this one to cut its log"
        case .hungElection: "no leader after all faults ended"
        }
    }

    var tampering: QuorumTampering {
        var result = QuorumTampering()
        switch self {
        case .none: break
        case .forgottenVote, .forgottenDisk, .changedRecord: result.disk = changed
        case .skippedCatchUp:
            result.replacedDisk = { disk in
                var disk = disk
                if disk.election == nil { disk.election = .init(epoch: .zero, catchUp: .waived) }
                return disk
            }
        case .unsyncedCommit:
            result.effect = { effect, _ in
                if case .flush(let id) = effect { return [.step(.flushed(id))] }
                return [.perform(effect)]
            }
        case .countedCommit: result.addition = Self.commitByCount
        case .secondVote: result.effect = Self.grantVote
        case .deepCut: result.event = Self.cutDeeper
        case .staleLeader: result.effect = Self.answerAsLeader
        case .votelessSnapshot:
            result.snapshot = { snapshot in
                var snapshot = snapshot
                snapshot.controls = []
                return snapshot
            }
        case .hungElection: result.event = Self.refuseVote
        }
        return result
    }

    /// What the next process finds.
    private func changed(_ disk: QuorumDisk) -> QuorumDisk {
        var disk = disk
        switch self {
        case .forgottenVote: disk.election?.vote = nil
        case .forgottenDisk where disk.end > Offset(20) && disk.end.rawValue % 3 == 0:
            return QuorumDisk(replica: disk.replica, founding: disk.startControls)
        case .changedRecord where disk.end.rawValue % 8 == 0: disk.changeLastBatch()
        default: break
        }
        return disk
    }
}

// MARK: Answers and events that are not what they were

extension QuorumSabotage {
    private static func grantVote(
        _ effect: QuorumEffect, _: QuorumMachine
    ) -> [QuorumTampering.Reaction] {
        guard case .answer(let ticket, var answer) = effect,
            case .vote(isGranted: false) = answer.result
        else { return [.perform(effect)] }
        answer.result = .vote(isGranted: true)
        return [.perform(.answer(ticket, answer))]
    }

    private static func refuseVote(_ event: QuorumEvent, _: QuorumMachine) -> QuorumEvent {
        guard case .answered(let id, var answer) = event, answer.epoch > LeaderEpoch(3),
            case .vote(isGranted: true) = answer.result
        else { return event }
        answer.result = .vote(isGranted: false)
        return .answered(id, answer)
    }

    private static func cutDeeper(_ event: QuorumEvent, _ machine: QuorumMachine) -> QuorumEvent {
        // Later the machine knows what is committed, and refuses.
        guard machine.highWatermark == nil, case .answered(let id, var answer) = event,
            case .diverges(let end, let committed) = answer.result
        else { return event }
        let lower = QuorumEpochEnd(
            epoch: end.epoch, offset: max(.zero, end.offset.advanced(by: -6)))
        answer.result = .diverges(lower, highWatermark: committed)
        return .answered(id, answer)
    }

    private static func answerAsLeader(
        _ effect: QuorumEffect, _ machine: QuorumMachine
    ) -> [QuorumTampering.Reaction] {
        guard case .answer(let ticket, var answer) = effect,
            answer.error == .notLeaderOrFollower, case .follower = machine.role
        else { return [.perform(effect)] }
        answer.error = .noError
        answer.leader = QuorumPeer(id: machine.settings.replica.id)
        answer.result = .records(.stored(from: .zero), highWatermark: nil)
        return [.perform(.answer(ticket, answer))]
    }

    /// Takes for committed what a majority has, of whatever epoch.
    private static func commitByCount(_ machine: QuorumMachine) -> [QuorumEffect] {
        guard case .leader(let leader) = machine.role else { return [] }
        let others = machine.voters.replicas.compactMap { leader.replicas[$0]?.end }
        let ends = (others + [machine.log.flushedEnd]).sorted(by: >)
        guard ends.count >= machine.voters.majority else { return [] }
        let end = ends[machine.voters.majority - 1]
        return end > machine.highWatermark ?? .zero ? [.committed(end)] : []
    }
}
