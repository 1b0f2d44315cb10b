import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A consumer fetches, without a cluster")
struct FetcherTests {
    private let first = TopicPartition("t", 0)

    private func thrown(_ rig: ConsumerRig) -> KafkaError.Kind? {
        do { try rig.poll() } catch { return (error as? KafkaError)?.kind }
        return nil
    }

    @Test("each broker has one fetch in flight, and a silent one holds up no other")
    func brokers() throws {
        let rig = ConsumerRig(reading: [1, 2, 1])
        #expect(try rig.pending(FetchRequest.self, at: 1).listed == ["0@0", "2@0"])
        try rig.fetched(.records(0..<2, of: 1), from: 2)
        #expect(try rig.pending(FetchRequest.self, at: 2).listed == ["1@2"])
        #expect(rig.calls.count == 2)
        #expect(try rig.poll() == ["1@0", "1@1"])
    }

    @Test("the lag leaves out a gap, for which the leader is asked once", arguments: [true, false])
    func lagWithGap(isAnswered: Bool) throws {
        let rig = ConsumerRig(reading: [1])
        var records = try FetchResponse.PartitionData.records(0..<2)
        records.highWatermark = OffsetGap.size + 9
        try rig.fetched(records)
        let failure: ClientError? = isAnswered ? nil : .omitted("everything")
        let request = try rig.respond(to: ListOffsetsRequest.self, failure: failure) {
            var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
            (topic.name, topic.partitions) = ("t", [.init()])
            topic.partitions[0].offsetGaps = [Offset(5)..<Offset(5 + OffsetGap.size)]
            $1.topics = [topic]
        }
        #expect(request.wantsOffsetGaps && !rig.has(ListOffsetsRequest.self))
        #expect(rig.machine.fetcher.readers[0].lag == (isAnswered ? 9 : OffsetGap.size + 9))
        #expect(try rig.pending(FetchRequest.self).listed == ["0@2"])
    }

    @Test("reading ahead stops at its budget, and goes on when the loop has made room")
    func budget() throws {
        let rig = ConsumerRig(reading: [1]) { $0.readAheadBytes = 100 }
        try rig.fetched(.records(0..<2))
        try rig.fetched(.records(2..<4))
        rig.wait(10_000)
        #expect(rig.calls.isEmpty)
        #expect(try rig.poll(3) == ["0@0", "0@1", "0@2"])
        #expect(try rig.pending(FetchRequest.self).listed == ["0@4"])
    }

    @Test("a paused partition keeps its buffer, unless that starves the others")
    func pausedBuffers() throws {
        let rig = ConsumerRig(reading: [1, 1]) { $0.readAheadBytes = 200 }
        try rig.fetched(.records(0..<2))
        rig.perform { $0.fetcher.setPaused(true, [first]) }
        #expect(try rig.poll().isEmpty)
        rig.perform { $0.fetcher.setPaused(false, [first]) }
        #expect(try rig.poll() == ["0@0", "0@1"])
        try rig.fetched()
        try rig.fetched(.records(2..<40))
        #expect(rig.calls.isEmpty)
        rig.perform { $0.fetcher.setPaused(true, [first]) }
        try rig.fetched(.records(0..<1, of: 1))
        rig.perform { $0.fetcher.setPaused(false, [first]) }
        #expect(try rig.poll() == ["1@0"])
        try rig.fetched()
        #expect(try rig.pending(FetchRequest.self).listed == ["0@2"])
    }

    @Test("without a session, each fetch names another partition first")
    func turns() throws {
        let rig = ConsumerRig(reading: [1, 1, 1])
        var firsts: [String?] = []
        for _ in 0..<3 {
            firsts.append(try rig.respond(to: FetchRequest.self).listed.first)
            rig.wait(1000)
        }
        #expect(firsts == ["0@0", "1@0", "2@0"])
    }

    @Test("a leader that has been replaced and keeps responding with nothing is left")
    func deposedLeader() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.fetched()
        (rig.leaders, rig.leaderEpoch) = ([2], 1)
        rig.wait(14_000)
        try rig.fetched()
        #expect(rig.metadataRequests == 1)
        rig.wait(1000)
        try rig.fetched()
        #expect(try rig.pending(FetchRequest.self, at: 2).listed == ["0@0"])
    }

    @Test("a partition that cannot be read costs the others no record")
    func oneFails() throws {
        let rig = ConsumerRig(reading: [1, 1])
        try rig.fetched(.error(.topicAuthorizationFailed), .records(0..<1, of: 1))
        #expect(thrown(rig) == .authorizationFailed)
        rig.perform { $0.fetcher.setPaused(true, [first]) }
        #expect(try rig.poll() == ["1@0"])
    }

    @Test("a partition without a leader holds back no other, and is read when it has one")
    func leaderless() throws {
        let rig = ConsumerRig(reading: [-1, 1])
        #expect(try rig.fetched(.records(0..<1, of: 1)).listed == ["1@0"])
        #expect(try rig.poll() == ["1@0"])
        rig.wait(10_000)
        #expect(rig.metadataRequests < 20)
        rig.leaders = [2, 1]
        rig.wait(1_100)
        #expect(try rig.pending(FetchRequest.self, at: 2).listed == ["0@0"])
    }

    @Test("an outage ends the loop only if it lasts longer than outageTimeout")
    func outage() throws {
        let rig = ConsumerRig(reading: [-1]) { $0.outageTimeout = .seconds(5) }
        rig.wait(4_000)
        #expect(thrown(rig) == nil)
        rig.wait(3_000)
        #expect(thrown(rig) == .rejected)
    }

    @Test("a deleted topic is waited for, except by apus", arguments: [false, true])
    func deleted(fails: Bool) throws {
        let rig = ConsumerRig(reading: [1]) { $0.failsOnMissingTopic = fails }
        rig.leaders = []
        try rig.fetched(.error(.unknownTopicId))
        rig.wait(50)
        #expect(thrown(rig) == (fails ? .unknownTopic : nil))
    }

    @Test("a read with an end stops there, even within a batch")
    func end() throws {
        let rig = ConsumerRig(reading: [1], until: .end)
        #expect(try rig.lookedUp(2) == -1)
        try rig.fetched(.records(0..<4))
        #expect(rig.calls.isEmpty && !rig.machine.isAtEnd)
        #expect(try rig.poll() == ["0@0", "0@1"])
        #expect(rig.machine.isAtEnd)
    }

    @Test("a time after the last record is the end that the log had before the lookup")
    func lateTime() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.perform { try $0.seek(first, to: .timestamp(77)) }
        try rig.fetched()
        #expect(try [rig.lookedUp(8), rig.lookedUp(-1)] == [-1, 77])
        #expect(try rig.pending(FetchRequest.self).listed == ["0@8"])
    }

    @Test("a response that names the new leader is followed without metadata")
    func leaderHint() throws {
        let rig = ConsumerRig(reading: [1])
        var part = FetchResponse.PartitionData.error(.notLeaderOrFollower)
        (part.currentLeader.leaderId, part.currentLeader.leaderEpoch) = (2, 1)
        try rig.fetched(part)
        #expect(try rig.pending(FetchRequest.self, at: 2).listed == ["0@0"])
        #expect(rig.metadataRequests == 1)
    }

    @Test("rule 6: old leader epochs and a briefly missing topic change nothing")
    func staleMetadata() throws {
        let rig = ConsumerRig(reading: [1])
        rig.leaderEpoch = 3
        rig.refreshMetadata()
        (rig.leaders, rig.leaderEpoch) = ([2], 2)
        rig.refreshMetadata()
        rig.leaders = []
        rig.refreshMetadata()
        try rig.fetched()
        try rig.fetched(.records(0..<1, epoch: 3), from: 1)
        #expect(try rig.poll() == ["0@0"])
    }

    @Test("rule 6: a reader of a whole topic notices added partitions")
    func addedPartitions() throws {
        let rig = ConsumerRig(reading: [1])
        rig.leaders = [1, 2]
        rig.wait(300_000)
        #expect(try rig.lookedUp(0) == -2)
        #expect(try rig.pending(FetchRequest.self, at: 2).listed == ["1@0"])
    }

    @Test("rule 6: a new topic id is a new topic, which is reported and read from its start")
    func recreated() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.fetched(.records(0..<5))
        try rig.poll(3)
        rig.topicID = TopicID(high: 7, low: 2)
        rig.refreshMetadata()
        try rig.fetched(.records(5..<6))
        try rig.lookedUp(0)
        #expect(try rig.poll().isEmpty)
        #expect(rig.losses.map(\.kind) == [.topicRecreated])
        let request = try rig.pending(FetchRequest.self)
        #expect(request.listed == ["0@0"] && request.sessionEpoch == 0)
    }

    @Test("rule 11: a seek or a pause discards the fetch in flight")
    func lateFetch() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.perform { try $0.seek(first, to: .offset(0)) }
        try rig.fetched(.records(0..<2))
        #expect(try rig.poll().isEmpty)
        rig.perform { $0.fetcher.setPaused(true, [first]) }
        try rig.fetched(.records(0..<2))
        rig.perform { $0.fetcher.setPaused(false, [first]) }
        #expect(try rig.poll().isEmpty)
        try rig.fetched(.records(0..<2))
        #expect(try rig.poll() == ["0@0", "0@1"])
    }

    @Test("rule 11: a late offset lookup does not undo a seek")
    func lateLookup() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.perform { try $0.seek(first, to: .latest) }
        try rig.fetched()
        try rig.perform { try $0.seek(first, to: .offset(7)) }
        try rig.lookedUp(90)
        #expect(try rig.pending(FetchRequest.self).listed == ["0@7"])
    }

    /// Has fetched offsets 0 to 9, and handed out `read` of them. Then broker 2 becomes the leader
    /// and says where epoch 0 ends.
    private func failover(read: Int, endOffset: Int64, epoch: Int32 = 0) throws -> ConsumerRig {
        let rig = ConsumerRig(reading: [1])
        try rig.fetched(.records(0..<10))
        try rig.poll(read)
        (rig.leaders, rig.leaderEpoch) = ([2], 1)
        rig.refreshMetadata()
        // The old leader's response comes during the validation, and must be ignored (rule 11).
        try rig.fetched(.records(10..<12), from: 1)
        while rig.has(OffsetForLeaderEpochRequest.self) {
            #expect(!rig.has(FetchRequest.self))
            try rig.respond(to: OffsetForLeaderEpochRequest.self, at: 2) { request, response in
                let asked = request.topics[0].partitions[0]
                #expect(asked.leaderEpoch == 0 && asked.currentLeaderEpoch == 1)
                var part = OffsetForLeaderEpochResponse.EpochEndOffset()
                (part.leaderEpoch, part.endOffset) = (epoch, endOffset)
                var topic = OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult()
                (topic.topic, topic.partitions) = ("t", [part])
                response.topics = [topic]
            }
        }
        return rig
    }

    @Test("rule 12: truncation below the position is reported, and reading goes on from there")
    func truncation() throws {
        let rig = try failover(read: 8, endOffset: 5)
        #expect(
            rig.losses.map { "\($0.kind == .truncated) \($0.offset) \($0.resumeOffset)" } == [
                "true 8 5"
            ])
        #expect(try rig.poll().isEmpty)
        #expect(try rig.pending(FetchRequest.self).listed == ["0@5"])
    }

    @Test("rule 12: truncated records that were only read ahead are dropped silently")
    func truncationAhead() throws {
        let rig = try failover(read: 3, endOffset: 5)
        #expect(try rig.poll().isEmpty && rig.losses.isEmpty)
        #expect(try rig.pending(FetchRequest.self).listed == ["0@3"])
    }

    @Test("rule 12: an intact log or an undefined epoch is no loss", arguments: [10, -1])
    func noTruncation(endOffset: Int64) throws {
        let rig = try failover(read: 8, endOffset: endOffset, epoch: endOffset < 0 ? -1 : 0)
        #expect(try rig.poll() == ["0@8", "0@9"] && rig.losses.isEmpty)
        #expect(try rig.pending(FetchRequest.self).listed == ["0@10"])
    }

    @Test("rule 13: an offset out of range throws, after the records before it")
    func outOfRange() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.fetched(.records(0..<2))
        try rig.fetched(.error(.offsetOutOfRange))
        #expect(try rig.poll() == ["0@0", "0@1"])
        try rig.fetched(.error(.offsetOutOfRange))
        #expect(thrown(rig) == .offsetOutOfRange)
        try rig.perform { try $0.seek(first, to: .offset(50)) }
        #expect(thrown(rig) == nil)
    }

    @Test("rule 13: a reset that was asked for is reported")
    func reset() throws {
        let rig = ConsumerRig(reading: [1]) { $0.resetsOutOfRange = true }
        try rig.fetched(.error(.offsetOutOfRange))
        rig.wait(100)
        try rig.lookedUp(40)
        #expect(rig.losses.map(\.kind) == [.outOfRange] && rig.losses[0].resumeOffset == 40)
    }

    @Test("rule 13: the closest replica is used, and out of range there means asking the leader")
    func follower() throws {
        let rig = ConsumerRig(reading: [1]) { $0.rack = "b" }
        var part = FetchResponse.PartitionData()
        part.preferredReadReplica = 2
        #expect(try rig.fetched(part, from: 1).rackId == "b")
        try rig.fetched(.records(0..<1), from: 2)
        #expect(try rig.poll() == ["0@0"])
        try rig.fetched(.error(.offsetOutOfRange), from: 2)
        rig.wait(100)
        #expect(thrown(rig) == nil && rig.losses.isEmpty)
        #expect(try rig.pending(FetchRequest.self, at: 1).listed == ["0@1"])
    }

    @Test(
        "rule 15: a session lists only changes, and errors 70 and 71 start a new one",
        arguments: [ErrorCode.fetchSessionIdNotFound, .invalidFetchSessionEpoch])
    func session(error: ErrorCode) throws {
        let rig = ConsumerRig(reading: [1, 1])
        try rig.fetched(.records(0..<2))
        let second = try rig.fetched(error: error)
        #expect(second.listed == ["0@2"] && (second.sessionId, second.sessionEpoch) == (5, 1))
        let full = try rig.pending(FetchRequest.self)
        #expect(full.listed.sorted() == ["0@2", "1@0"] && full.sessionEpoch == 0)
    }

    @Test("rule 15: removed partitions are forgotten, and closing ends the session")
    func forgetting() throws {
        let rig = ConsumerRig(reading: [1, 1])
        rig.perform { $0.fetcher.setPaused(true, [first]) }
        try rig.fetched()
        let second = try rig.pending(FetchRequest.self)
        #expect(second.forgottenTopicsData.map(\.partitions) == [[0]] && second.listed.isEmpty)
        rig.perform { $0.close() }
        try rig.fetched()
        #expect(!rig.machine.isClosed)
        let last = try rig.fetched()
        #expect((last.sessionId, last.sessionEpoch) == (5, -1) && rig.machine.isClosed)
    }

    @Test("rule 21: repeated, unknown and missing partitions cause no duplicate and no busy loop")
    func badResponses() throws {
        let rig = ConsumerRig(reading: [1])
        try rig.fetched(.records(0..<1), .records(0..<1), .records(1..<2), .records(0..<1, of: 9))
        #expect(try rig.poll() == ["0@0"])
        try rig.respond(to: FetchRequest.self)
        #expect(rig.calls.isEmpty)
        try rig.perform { try $0.seek(first, to: .earliest) }
        try rig.respond(to: ListOffsetsRequest.self)
        #expect(rig.calls.isEmpty)
        rig.wait(100)
        #expect(rig.has(ListOffsetsRequest.self))
    }
}
