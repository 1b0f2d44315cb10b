import ApusMetadata
import ApusPrimitives
import ApusWireProtocol

@testable import ApusSimulation

/// One script for each race that is too rare for seeds.
extension RaceScript {
    func play(_ race: Sabotage) throws {
        switch race {
        case .quietPartition: try quietPartition()
        case .decisionAfterLeadership: try decisionAfterLeadership()
        case .lateProposalResponse: try lateProposalResponse()
        case .epochOutsideLock: try epochOutsideLock()
        case .releaseAfterReopening: try releaseAfterReopening()
        default: throw Violation("\(race) has no script")
        }
    }

    /// A broker is elected for a partition just after a follower's session has read it.
    private func quietPartition() throws {
        try createTopic(replicas: [[1, 2], [2, 1]])
        mute(2, at: 1)
        try scene.pass(milliseconds: 600)

        // The session finds that node 1 leads partition 0 only, and is held as it parks there.
        let follower = try connect(to: 1, onLoop: 0)
        var opening = FetchRequest(by: 2, partitions: [0, 1], from: 0)
        opening.sessionEpoch = 0
        let reading = hold(1) { next, last in
            next.isIn("FollowerSession.swift") && last?.rank == .partition
        }
        let opened = send(opening, version: 12, over: follower)
        try wait(for: reading)

        try elect(1, insteadOf: 2, for: 1)
        reading.release()
        let session = try response(to: opened).sessionId
        try require(session != 0, "the follower has a session")

        // The follower has nothing new to say, so its next request names no partition.
        try produce(to: 1, over: field.caller(1), acks: 1)
        var next = FetchRequest(by: 2, partitions: [], from: 0)
        (next.sessionId, next.sessionEpoch) = (session, 1)
        let news = try call(next, version: 12, over: follower).responses.flatMap(\.partitions)
        try check(
            news.contains { $0.partitionIndex == 1 && $0.hasRecords },
            otherwise: "the follower does not get the record of partition 1")
    }

    /// A controller decides on a request after its time as leader is up, and before its timer says so.
    private func decisionAfterLeadership() throws {
        let active = try field.activeController()
        let other = field.others(than: active)[0]

        // The quorum's loop is held in the middle of a turn, and its node is cut off.
        let loop = field.node(active).loops.last
        let turn = hold(active) { _, _ in loop?.isCurrent == true }
        try wait(for: turn)
        scene.isolate(field.node(active), milliseconds: 4500)

        // The turn lasts longer than a leader may go without fetches. It ends by passing the request on,
        // so the next turn decides before it runs its timers.
        let request = CreateTopicsRequest(Self.topic, partitions: 1)
        let creation = send(request, version: 5, over: field.caller(active))
        try scene.pass(milliseconds: 4000)
        turn.release()
        try scene.pass(milliseconds: 1000)

        // The next controller commits other records at the offsets that the decision had.
        let filler = CreateTopicsRequest("other", partitions: 8)
        _ = try call(filler, version: 5, over: field.caller(other))
        try require(response(to: creation).topics.first?.errorCode == 0, "the request succeeds")
        try field.settle()
        try check(partition(at: active) != nil, otherwise: "an acknowledged topic does not exist")
    }

    /// The response to an AlterPartition reaches the leader after the metadata, and after its next proposal.
    private func lateProposalResponse() throws {
        try createTopic(replicas: [[1, 2, 3]])
        // One at a time, because a leader that loses all followers at once hands its partition over.
        for follower in [2, 3] {
            mute(follower, at: 1)
            try produce(over: field.caller(1), acks: 1)
            try wait(until: "node \(follower) leaves the ISR") { !inSync(at: 1).contains(follower) }
        }
        let followers = try connect(to: 1, onLoop: 1)
        let (leader, proposing) = (field.node(1), 0)

        // Node 2 catches up. Loop 0 hands the proposal to the quorum's loop, and stalls before the response.
        leader.stall(loop: leader.loopCount - 1)
        _ = try call(FetchRequest(by: 2, partitions: [0], from: 2), version: 12, over: followers)
        try scene.pass(milliseconds: 10)
        leader.repair()
        leader.stall(loop: proposing)
        try wait(until: "the metadata has node 2 in sync") { inSync(at: 1) == [1, 2] }
        try scene.pass(milliseconds: 50)

        // Node 3 catches up and is proposed. Only then does the response arrive.
        _ = try call(FetchRequest(by: 3, partitions: [0], from: 2), version: 12, over: followers)
        leader.repair()
        try scene.pass(milliseconds: 500)
        try check(inSync(at: 1) == [1, 2, 3], otherwise: "the proposal of node 3 is dropped")
    }

    /// A follower is elected just before it takes the lock under which it appends a fetched record.
    private func epochOutsideLock() throws {
        // The first record shows which lock that is.
        try createTopic(replicas: [[1, 2]])
        try produce(over: field.caller(1), acks: -1)
        let lock = try appendLock(of: 2)
        try scene.pass(milliseconds: 100)

        let append = hold(2) { next, _ in next.description == lock.description }
        try produce(over: field.caller(1), acks: 1)
        try wait(for: append)
        // A preferred election would be refused, because node 2 lags. A reassignment goes on.
        let move = AlterPartitionReassignmentsRequest(Self.topic, [0], replicas: [2])
        _ = try field.caller(1).call(move, version: 0)
        try wait(until: "node 2 knows that it leads") { partition(at: 2)?.leader == BrokerID(2) }
        append.release()
        try scene.pass(milliseconds: 500)

        let end = StoredLog(of: "\(Self.topic)-0", on: field.node(2).content).end
        try require(end >= 1, "node 2 has the first record")
        try check(end == 1, otherwise: "a leader appends a record of the former leader")
    }

    /// A member acquires a record in a new share session, between the removal of its old one and the release.
    private func releaseAfterReopening() throws {
        try createTopic(replicas: [[1]])
        let topic = try joinShareGroup()
        // Loop 0 must not be held, because it reads the share state for each new session.
        let (old, new) = (try connect(to: 1, onLoop: 1), try connect(to: 1, onLoop: 0))
        let opening = ShareFetchRequest(opening: topic)
        _ = try call(opening, version: 1, over: old)
        try produce(over: old, acks: 1)

        // The old session is held as it ends, when the table of sessions no longer has it.
        let ending = hold(1) { next, last in
            next.isIn("ShareSessions.swift") && last?.isIn("ShareLeader.swift") == true
        }
        let closing = send(ShareAcknowledgeRequest(epoch: -1), version: 1, over: old)
        try wait(for: ending)

        let fetched = try call(opening, version: 1, over: new).responses.flatMap(\.partitions)
        try require(
            fetched.flatMap(\.acquiredRecords).map(\.firstOffset) == [0],
            "the new session acquires the record")
        ending.release()
        try require(response(to: closing).errorCode == 0, "the old session is closed")

        let acceptance = ShareAcknowledgeRequest(epoch: 1, accepting: 0, of: topic)
        let results = try call(acceptance, version: 1, over: new).responses.flatMap(\.partitions)
        try require(results.count == 1, "the acknowledgement has a result")
        try check(
            results[0].errorCode == 0, otherwise: "a record is released while its member has it")
    }
}
