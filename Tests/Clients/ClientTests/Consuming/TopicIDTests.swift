import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A consumer's offsets belong to a topic id, without a cluster")
struct TopicIDTests {
    private func recreate(_ rig: ConsumerRig) {
        rig.topicID = TopicID(high: 7, low: 2)
        rig.refreshMetadata()
    }

    @Test("a commit names the topic id, and its refusal makes the member look for the new topic")
    func refusedCommit() throws {
        let rig = try ConsumerRig.reading { $0.commitMode = .manual }
        try rig.commit(1, waiter: 1)
        #expect(try rig.pending(OffsetCommitRequest.self).topics[0].topicId == rig.topicID)
        rig.topicID = TopicID(high: 7, low: 2)
        try rig.committed(.unknownTopicId)
        rig.wait(100)
        #expect(rig.commits == [1: .unknownTopic])
        try rig.fetched()
        try rig.lookedUp(0)
        #expect(rig.losses.map(\.kind) == [.topicRecreated])
    }

    @Test("an offset made by hand belongs to the topic whose records the loop holds")
    func heldRecords() throws {
        let rig = try ConsumerRig.reading { $0.commitMode = .manual }
        try rig.poll()
        recreate(rig)
        #expect(throws: ConsumerFailure.self) { try rig.commit(3, waiter: 1) }
        try rig.poll()
        try rig.commit(0, waiter: 2)
        #expect(try rig.committed() == [0: 0])
    }

    @Test("a committed offset that arrives after its topic was replaced is not used")
    func lateCommittedOffset() throws {
        let rig = ConsumerRig(member: 1) { $0.start = .latest }
        try rig.heartbeat(assigning: [0])
        recreate(rig)
        try rig.foundCommitted(7)
        #expect(try rig.foundCommitted(-1).groups[0].topics?[0].topicId == rig.topicID)
        #expect(try rig.lookedUp(0) == -2)
    }

    @Test("a member that gave up the old topic reports the loss, and reads the new one whole")
    func reassigned() throws {
        let rig = try ConsumerRig.reading { ($0.start, $0.commitMode) = (.latest, .manual) }
        try rig.poll(2)
        rig.wait(1_000)
        try rig.heartbeat(epoch: 2, assigning: [])
        try rig.poll()
        try rig.fetched()
        rig.topicID = TopicID(high: 7, low: 2)
        try rig.heartbeat(epoch: 3, assigning: [0])
        rig.wait(200)
        try rig.foundCommitted(-1)
        #expect(try rig.lookedUp(0) == -2)
        #expect(rig.losses.map(\.offset) == [2] && rig.losses.map(\.kind) == [.topicRecreated])
    }

    @Test("a reader whose metadata goes back to an earlier id does not read that topic again")
    func returningID() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.fetched(.records(0..<3))
        #expect(try rig.poll().count == 3)
        let first = rig.topicID
        recreate(rig)
        rig.topicID = first
        rig.refreshMetadata()
        #expect(rig.machine.fetcher.readers.map(\.position?.offset) == [Offset(3)])
    }

    @Test(
        "a member goes on after the records that it holds, or else from its commit",
        arguments: [true, false])
    func returningIDInGroup(holdsRecords: Bool) throws {
        let rig = try ConsumerRig.reading { $0.commitMode = .manual }
        try rig.poll()
        let first = rig.topicID
        recreate(rig)
        if !holdsRecords { try rig.poll() }
        rig.topicID = first
        rig.refreshMetadata()
        #expect(rig.machine.fetcher.readers[0].position?.offset == (holdsRecords ? Offset(3) : nil))
        #expect(rig.has(OffsetFetchRequest.self) == !holdsRecords)
    }

    @Test("a read with an end waits neither for the old topic's end nor for its partitions")
    func ends() throws {
        let ends = [KafkaPartition("t", 0): Int64(50), KafkaPartition("t", 1): 50]
        let rig = ConsumerRig(reading: [1, 1], until: .offsets(ends))
        rig.leaders = [1]
        recreate(rig)
        try rig.fetched()
        #expect(try [rig.lookedUp(2), rig.lookedUp(0)] == [-1, -2])
        try rig.fetched(.records(0..<2))
        #expect(try rig.poll() == ["0@0", "0@1"])
        #expect(rig.machine.isAtEnd && rig.losses.count == 2)
    }
}
