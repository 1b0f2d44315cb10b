internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// What must hold in every quorum at any time. Sees all nodes, unlike each of them.
struct QuorumRules {
    private struct VoteKey: Hashable {
        let voter: QuorumReplica
        let epoch: LeaderEpoch
    }

    let judge: Judge
    private(set) var committedEnd = Offset.zero
    private var committed: [Offset: StoredBatch] = [:]
    /// Of committed batches, by their ends.
    private var epochs: [Offset: LeaderEpoch] = [:]
    private var leaders: [LeaderEpoch: BrokerID] = [:]
    private var votes: [VoteKey: QuorumReplica] = [:]
    /// By the end of what is committed.
    private var voters: [Offset: VoterSet] = [:]

    init(judge: Judge) { self.judge = judge }

    /// The first rule that was broken.
    var violation: String? { judge.violation }
    /// Batches that are committed.
    var batchCount: Int { committed.count }

    func fail(_ text: String) { judge.accuse(text) }

    /// Somebody leads, or names a leader in an answer.
    mutating func note(leader: BrokerID, of epoch: LeaderEpoch, by node: BrokerID) {
        let known = leaders[epoch] ?? leader
        leaders[epoch] = known
        if known != leader {
            fail("epoch \(epoch) has two leaders: \(known), and \(leader) according to \(node)")
        }
    }

    /// A vote leaves its voter.
    mutating func note(
        vote candidate: QuorumReplica, in epoch: LeaderEpoch, by voter: QuorumReplica
    ) {
        let key = VoteKey(voter: voter, epoch: epoch)
        let known = votes[key] ?? candidate
        votes[key] = known
        if known != candidate {
            fail("\(voter) voted for \(known) and for \(candidate) in epoch \(epoch)")
        }
    }

    /// A node takes everything below `end` for committed.
    ///
    /// - Parameter voters: the disks of those that decide; those that were lost, as they were then.
    mutating func note(committed end: Offset, on disk: QuorumDisk, voters: [QuorumDisk]) {
        for batch in disk.batches.reversed() where batch.end <= end {
            if let known = committed[batch.baseOffset] {
                if known != batch {
                    fail(
                        "\(disk.replica) has another batch than was committed at offset "
                            + "\(batch.baseOffset): epoch \(batch.epoch), not \(known.epoch)")
                }
                // What lies before was compared when this one was committed.
                break
            }
            committed[batch.baseOffset] = batch
            epochs[batch.end] = batch.epoch
        }
        guard end > committedEnd else { return }
        committedEnd = end
        let holders = voters.count { $0.syncedEnd >= end }
        if holders <= voters.count / 2 {
            fail(
                "offset \(end) is committed, but only \(holders) of \(voters.count) voters have "
                    + "synced it")
        }
    }

    /// Everywhere the same nodes vote at one place of the log.
    mutating func note(
        _ state: (kraftVersion: Int16, voters: VoterSet), below end: Offset, by node: QuorumReplica
    ) {
        let known = voters[end] ?? state.voters
        voters[end] = known
        if known != state.voters {
            fail(
                "\(node) knows \(state.voters.replicas) as voters at offset \(end), not "
                    + "\(known.replicas)")
        }
    }

    /// A node has dropped batches from the end of its log.
    func note(cut batches: [StoredBatch], from replica: QuorumReplica) {
        for batch in batches where committed[batch.baseOffset] == batch {
            fail("\(replica) dropped the committed offset \(batch.baseOffset)")
        }
    }

    /// That of the last record before an offset, if it is committed.
    func epoch(before end: Offset) -> LeaderEpoch? { epochs[end] }

    /// Compares a whole log with what was committed.
    func compare(_ disk: QuorumDisk) {
        for batch in disk.batches where batch.end <= committedEnd {
            if committed[batch.baseOffset] != batch {
                fail("\(disk.replica) differs below the high watermark, at \(batch.baseOffset)")
            }
        }
    }
}
