import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A share group skips no job, and repeats none without a reason") struct ShareDeliveryTests {
    /// Adds a second topic to a fetch.
    private func add(_ topic: TopicID, to request: inout ShareFetchRequest) {
        request.topics.append(.init())
        (request.topics[1].topicId, request.topics[1].partitions) = (topic, [.init()])
    }

    /// Sends heartbeats for these topics until the member has so many of them.
    private func join(_ topics: [String], assigned: Int, _ client: TestClient) throws -> [TopicID] {
        var find = FindCoordinatorRequest()
        find.coordinatorKeys = ["g"]
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.subscribedTopicNames) = ("g", "a", topics)
        var ids: [TopicID]?
        try eventually {
            _ = try client.call(find)
            ids = try client.call(request).assignment?.topicPartitions.map(\.topicId)
            return ids?.count == assigned
        }
        return ids ?? []
    }

    // MARK: Where a group starts

    @Test("a fetch without room still chooses where the group starts", arguments: [0, 1])
    func busyGroup(maxRecords: Int32) throws {
        let queue = try ShareQueue([["a"], ["b"]])
        let worker = try queue.worker("1")
        #expect(try worker.fetch { $0.maxRecords = 1 }.acquired == ["0-0×1"])
        try queue.admin.createTopic("new")
        let new = try ShareWorker.initialize("new", at: -1, through: queue.admin)
        // Partitions take turns. After this fetch the old one comes first again, and takes all the room.
        #expect(try worker.fetch { $0.maxRecords = 0 }.acquired == [])
        var request = worker.request(maxWaitMs: .max)
        request.maxRecords = maxRecords
        add(new, to: &request)
        #expect(try worker.call(request).errorCode == 0)
        try eventually { try queue.storedStart(in: new) == 0 }
    }

    @Test("a new topic is read from its start although the last member has left before noticing it")
    func leavesBeforeNoticing() throws {
        let queue = try ShareQueue()
        _ = try join(["new"], assigned: 0, queue.admin)
        try queue.admin.createTopic("new")
        try queue.produce(["a", "b"], to: "new")
        var leaving = ShareGroupHeartbeatRequest()
        (leaving.groupId, leaving.memberId, leaving.memberEpoch) = ("g", "a", -1)
        try #require(try queue.admin.call(leaving).errorCode == 0)
        #expect(try queue.storedStart(in: join(["new"], assigned: 1, queue.admin)[0]) == 0)
    }

    @Test(
        "a topic that is created, or created again, after the subscription is read from its start")
    func topicAfterSubscription() throws {
        let queue = try ShareQueue()
        _ = try join(["new"], assigned: 0, queue.admin)
        var ids: [TopicID] = []
        for _ in 0..<2 {
            try queue.admin.createTopic("new")
            try queue.produce(["a", "b"], to: "new")
            let before = ids
            try eventually {
                ids = try join(["new"], assigned: 1, queue.admin)
                return ids != before
            }
            #expect(try queue.storedStart(in: ids[0]) == 0)
            var deletion = DeleteTopicsRequest()
            deletion.topics = [.init()]
            deletion.topics[0].name = "new"
            #expect(try queue.admin.call(deletion).responses[0].errorCode == 0)
        }
    }

    // MARK: Retries

    @Test("the retries of many batches come in one response, without the batches between them")
    func retriesTogether() throws {
        let queue = try ShareQueue((0..<100).map { ["\($0)"] })
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-99×1"])
        #expect(
            try worker.acknowledge(0...99, as: (0..<100).map { $0 % 10 == 0 ? 2 : 1 }) == .noError)
        let response = try worker.fetch { $0.maxRecords = 11 }
        #expect(response.acquired == stride(from: 0, to: 100, by: 10).map { "\($0)-\($0)×2" })
        #expect(try response.values().keys.sorted() == Array(stride(from: 0, to: 100, by: 10)))
    }

    @Test("aborted batches do not end a response, and are not sent")
    func abortedBetween() throws {
        let queue = try ShareQueue()
        let producer = TransactionalClient { _ in try queue.fixture.connect() }
        #expect(try producer.begin() == 0)
        for commits in [true, false, true, false, true] {
            #expect(try producer.send(["a"], to: "t") == 0)
            #expect(try producer.end(commit: commits) == 0)
        }
        // It follows the last marker.
        #expect(try producer.send(["open"], to: "t") == 0)
        let response = try queue.worker("1").fetch()
        #expect(response.acquired == ["0-0×1", "4-4×1", "8-8×1"])
        #expect(try response.values().keys.sorted() == [0, 4, 8])
    }

    @Test("a last attempt travels without the records of other partitions", arguments: [0, 1])
    func lastAttemptAlone(fetchesBefore: Int) throws {
        let queue = try ShareQueue([["bad"]])
        try queue.set("share.delivery.count.limit", "3")
        // The last attempt has to be available together with the other partition's record.
        try queue.set("share.retry.backoff.ms", "0")
        try queue.admin.createTopic("u")
        let other = try ShareWorker.initialize("u", at: 0, through: queue.admin)
        try queue.produce(["first"], to: "u")
        // This keeps the second share partition loaded.
        let holder = ShareWorker("2", try queue.fixture.connect(), topic: other)
        #expect(try holder.fetch().acquired == ["0-0×1"])
        let worker = try queue.worker("1")
        for count in 1...2 {
            #expect(try worker.fetch().acquired == ["0-0×\(count)"])
            if count == 2 {
                // The partitions take turns to come first.
                for _ in 0...fetchesBefore {
                    var request = worker.request()
                    add(other, to: &request)
                    #expect(try worker.call(request).errorCode == 0)
                }
                try queue.produce(["good"], to: "u")
                #expect(try holder.acknowledge(0...0) == .noError)
            }
            #expect(try worker.acknowledge(0...0, as: [2]) == .noError)
        }
        let counts = try worker.fetch().responses.flatMap(\.partitions).flatMap(\.acquiredRecords)
        try #require(counts.count == 1)
        let next = try worker.fetch().responses.flatMap(\.partitions).flatMap(\.acquiredRecords)
        #expect((counts + next).map(\.deliveryCount).sorted() == [1, 3])
        withExtendedLifetime(holder) {}
    }

    // MARK: The cluster changes

    @Test("locks outlast the removal of a follower")
    func followerMoves() throws {
        let cluster = try ClusterFixture(of: 3, ShareQueue.settings)
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("t", ["a", "b"])
        let admin = try cluster.connect(to: leader)
        let topic = try ShareWorker.initialize(
            "t", at: 0, through: admin, connect: cluster.connect(to:))
        let first = ShareWorker("1", try cluster.connect(to: leader), topic: topic)
        #expect(try first.fetch().acquired == ["0-1×1"])

        var move = AlterPartitionReassignmentsRequest()
        move.topics = [.init()]
        (move.topics[0].name, move.topics[0].partitions) = ("t", [.init()])
        move.topics[0].partitions[0].replicas = [Int32(leader), Int32(leader % 3 + 1)]
        #expect(try admin.call(move).errorCode == 0)
        try eventually { try admin.partitions(of: "t").first?.replicaNodes.count == 2 }
        try eventually { try admin.produce("t", batch(["c"])).errorCode == 0 }
        let second = ShareWorker("2", try cluster.connect(to: leader), topic: topic)
        #expect(try second.fetch().acquired == ["2-2×1"])
        #expect(try first.acknowledge(0...1) == .noError)
    }

    private func deletion(in topic: TopicID) -> DeleteShareGroupStateRequest {
        var request = DeleteShareGroupStateRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].topicId, request.topics[0].partitions) = (topic, [.init()])
        return request
    }

    @Test("a deletion that arrives late leaves the state of a newer group alone")
    func lateDeletion() throws {
        let queue = try ShareQueue([["a"]])
        _ = try ShareWorker.initialize("t", at: 1, stateEpoch: 5, through: queue.admin)
        for (epoch, start) in [(4, 1), (5, -1)] as [(Int32, Int64)] {
            var request = deletion(in: queue.topic)
            request.topics[0].partitions[0].stateEpoch = epoch
            #expect(try queue.admin.call(request).results[0].partitions[0].errorCode == 0)
            #expect(try queue.storedStart() == start)
        }
    }

    @Test("a group whose state is lost starts again at the earliest record")
    func lostState() throws {
        let queue = try ShareQueue([["a", "b"]])
        _ = try join(["t"], assigned: 1, queue.admin)
        #expect(
            try queue.admin.call(deletion(in: queue.topic)).results[0].partitions[0].errorCode == 0)
        // A coordinator checks at the first heartbeat after it has loaded the group.
        try queue.restart()
        _ = try join(["t"], assigned: 1, queue.admin)
        let worker = try queue.worker("1")
        try eventually { try worker.fetch().acquired == ["0-1×1"] }
        try eventually { queue.fixture.log.all.contains { $0.contains("had lost its state") } }
    }

    // MARK: Dead letters

    @Test("a dead letter that its own group rejects gets no letter")
    func noLoop() throws {
        let queue = try ShareQueue()
        try queue.createDeadLetterTopic()
        try queue.nameDeadLetterTopic()
        try queue.produce(["letter"], to: "dlq.t")
        let letters = try ShareWorker.initialize("dlq.t", at: 0, through: queue.admin)
        let worker = ShareWorker("1", try queue.fixture.connect(), topic: letters)
        #expect(try worker.fetch().acquired == ["0-0×1"])
        #expect(try worker.acknowledge(0...0, as: [3]) == .noError)
        try eventually { try queue.storedStart(in: letters) == 1 }
        #expect(try queue.admin.values("dlq.t", from: 0) == ["letter"])
    }

    @Test("of the records that retention passes, exactly those that have failed get a letter")
    func passedByRetention() throws {
        let queue = try ShareQueue(
            [["a", "b", "c", "d"], ["unread"], ["kept"]], ["metrics.listener=127.0.0.1:0"])
        try queue.createDeadLetterTopic()
        try queue.nameDeadLetterTopic()
        let worker = try queue.worker("1")
        #expect(try worker.fetch { $0.maxRecords = 1 }.acquired == ["0-3×1"])
        #expect(try worker.acknowledge(0...0, as: [2]) == .noError)
        try queue.deleteRecords(before: 5)
        #expect(try worker.fetch().acquired == ["5-5×1"])
        #expect(try worker.acknowledge(1...3, as: [1, 2, 3]) == .noError)
        try eventually { try queue.storedStart() == 5 }
        #expect(try queue.admin.values("dlq.t", from: 0).count == 3)
        let labels = ["sharegroup": "g", "reason": "deleted"]
        let dropped = "kafka_server_share_dropped_records_total"
        try eventually { try queue.fixture.scrape()[dropped, labels] != 0 }
        #expect(try queue.fixture.scrape()[dropped, labels] == 1)
    }

    @Test("pending letters are written after a restart, although nobody fetches")
    func pendingAfterRestart() throws {
        let queue = try ShareQueue([["a"]])
        try queue.nameDeadLetterTopic()
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-0×1"])
        #expect(try worker.acknowledge(0...0, as: [3], closing: true) == .noError)
        try queue.restart()
        try queue.createDeadLetterTopic()
        try eventually { try queue.storedStart() == 1 }
        #expect(try queue.admin.values("dlq.t", from: 0) == ["a"])
    }

    @Test("a record that fits only when it is compressed keeps its value")
    func compressedCopy() throws {
        let queue = try ShareQueue()
        try queue.createDeadLetterTopic([("max.message.bytes", "2000")])
        try queue.nameDeadLetterTopic()
        let values = ["a", String(repeating: "x", count: 5000), "c"]
        #expect(try queue.admin.produce("t", batch(values, compression: .gzip)).errorCode == 0)
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-2×1"])
        #expect(try worker.acknowledge(0...2, as: [3]) == .noError)
        try eventually { try queue.storedStart() == 3 }
        #expect(try queue.admin.values("dlq.t", from: 0).map(\.count) == [1, 5000, 1])
    }

    @Test("whoever names a dead-letter topic needs Write on it")
    func writePermission() throws {
        let fixture = try SecureFixture(ShareQueue.settings)
        try fixture.allow("alice", .alterConfigs, type: 3, "g")
        let alice = try fixture.connect(as: "alice", "hers")
        let name = "errors.deadletterqueue.topic.name"
        var whole = AlterConfigsRequest()
        whole.resources = [.init()]
        (whole.resources[0].resourceType, whole.resources[0].resourceName) = (32, "g")
        whole.resources[0].configs = [.init()]
        (whole.resources[0].configs[0].name, whole.resources[0].configs[0].value) = (name, "dlq.t")
        let denied = ErrorCode.topicAuthorizationFailed
        #expect(try alice.alter((32, "g"), [(name, " dlq.t ")]).code == denied)
        #expect(try alice.call(whole).responses.map(\.errorCode) == [denied.rawValue])
        for value in ["", nil] {
            #expect(try alice.alter((32, "g"), [(name, value)]).code == .noError)
        }
        try fixture.allow("alice", .write, "dlq.t")
        #expect(try alice.alter((32, "g"), [(name, " dlq.t ")]).code == .noError)
    }

    @Test("a group's trouble names its dead-letter topic only to those who may describe that")
    func hiddenTopic() throws {
        let fixture = try SecureFixture(ShareQueue.settings)
        try fixture.allow("alice", .describe, type: 3, "g")
        let setting: [(String, String?)] = [("errors.deadletterqueue.topic.name", "dlq.secret")]
        try #require(try fixture.admin.alter((32, "g"), setting).code == .noError)
        let alice = try fixture.connect(as: "alice", "hers")
        var request = ListGroupsRequest()
        request.includeTroubles = true
        func told() throws -> [Bool] {
            try alice.call(request).troubles.map {
                ($0.deadLetterTopic + $0.reason).contains("secret")
            }
        }
        try eventually { try told() == [false] }
        try fixture.allow("alice", .describe, "dlq.secret")
        try eventually { try told() == [true] }
    }

    // MARK: Metrics

    @Test("metrics have a group's lag, its dropped records and its stalls")
    func metrics() throws {
        let queue = try ShareQueue([["a", "b", "c", "d"]], ["metrics.listener=127.0.0.1:0"])
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-3×1"])
        #expect(try worker.acknowledge(1...2, as: [1, 3]) == .noError)
        let group = ["sharegroup": "g"]
        let place = group.merging(["topic": "t", "partition": "0"]) { $1 }
        let scrape = try queue.fixture.scrape()
        try #require(scrape["kafka_sharegroup_lag", place] == 2)
        #expect(scrape["kafka_sharegroup_start_offset", place] == 0)
        #expect(scrape["kafka_sharegroup_finished_records", place] == 2)
        let rejected = group.merging(["reason": "rejected"]) { $1 }
        #expect(scrape["kafka_server_share_dropped_records_total", rejected] == 1)

        try queue.nameDeadLetterTopic()
        #expect(try worker.acknowledge(0...0, as: [3]) == .noError)
        let stalled = "kafka_server_share_stalled_partitions"
        try eventually { try queue.fixture.scrape()[stalled] == 1 }
        try queue.createDeadLetterTopic()
        try eventually { try queue.fixture.scrape()[stalled] == 0 }
    }
}
