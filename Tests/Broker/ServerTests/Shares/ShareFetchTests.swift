import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("ShareFetch and ShareAcknowledge, over the wire") struct ShareFetchTests {
    private typealias Queue = ShareQueue
    private static let settings = ShareQueue.settings

    @Test(
        "workers share a partition, and what they accepted survives a restart", arguments: [1, 2])
    func sharing(version: Int16) throws {
        let queue = try Queue([["a", "b"], ["c", "d"], ["e"]])
        let (first, second) = (try queue.worker("1"), try queue.worker("2"))
        (first.version, second.version) = (version, version)
        let response = try first.fetch { $0.maxRecords = 1 }
        #expect(response.acquired == ["0-1×1"] && response.acquisitionLockTimeoutMs == 30_000)
        #expect(try response.onlyPartition?.records?.count == batch(["a", "b"]).count)
        #expect(try second.fetch().acquired == ["2-4×1"])
        #expect(try first.acknowledge(2...2) == .invalidRecordState)
        #expect(try second.acknowledge(2...4) == .noError)

        let again = try first.call(
            first.request(maxWaitMs: .max, acknowledging: 0...1, as: [1, 2]))
        #expect(again.acquired == ["1-1×2"] && again.onlyPartition?.acknowledgeErrorCode == 0)
        try queue.fixture.restart()
        #expect(try queue.worker("3").fetch().acquired == ["1-1×2"])
    }

    @Test("version 2 limits records exactly and renews locks")
    func secondVersion() throws {
        let queue = try Queue([["a", "b", "c"]])
        let worker = try queue.worker("1")
        #expect(
            try worker.fetch { ($0.maxRecords, $0.shareAcquireMode) = (2, 1) }.acquired == ["0-1×1"]
        )
        var renewal = worker.request(acknowledging: 0...1, as: [4])
        renewal.isRenewAck = true
        #expect(try worker.call(renewal).errorCode == ErrorCode.invalidRequest.rawValue)
        (renewal.maxBytes, renewal.minBytes, renewal.maxRecords) = (0, 0, 0)
        let data = try #require(try worker.call(renewal).onlyPartition)
        #expect(data.acknowledgeErrorCode == 0 && data.records?.count == 0)
        try queue.set("share.renew.acknowledge.enable", "false")
        try eventually { try worker.acknowledge(0...0, as: [4]) == .invalidRecordState }
    }

    @Test("sessions have epochs and a limit, and closing one releases its records")
    func sessions() throws {
        let queue = try Queue(
            [["a", "b"]], ["group.share.max.share.sessions=1", "group.share.max.size=1"])
        let (first, second) = (try queue.worker("1"), try queue.worker("2"))
        #expect(try first.acknowledge(0...0) == .invalidShareSessionEpoch)
        #expect(try first.acknowledge(0...0, closing: true) == .shareSessionNotFound)
        #expect(try first.fetch().acquired == ["0-1×1"])
        first.epoch = 7
        #expect(try first.acknowledge(0...0) == .invalidShareSessionEpoch)
        let refused = try second.call(second.request(maxWaitMs: 1))
        #expect(refused.errorCode == ErrorCode.shareSessionLimitReached.rawValue)
        #expect(try first.acknowledge(0...0, closing: true) == .noError)
        second.epoch = 0
        #expect(try second.fetch().acquired == ["1-1×2"])
    }

    @Test("each waiting fetch gets its turn, at new records and at those of a closed connection")
    func waiting() throws {
        let queue = try Queue()
        let workers = try (0..<3).map { try queue.worker("\($0)") }
        // The optimiser frees an array after its last use, which would close all three connections.
        defer { withExtendedLifetime(workers) {} }
        for worker in workers { #expect(try worker.call(worker.request()).acquired == []) }
        let correlations = try workers.map { worker in
            var request = worker.request(maxWaitMs: .max)
            (request.maxRecords, request.shareAcquireMode) = (1, 1)
            return try worker.client.send(request, version: 2)
        }
        try queue.produce(["a", "b", "c"])
        let acquired = try zip(workers, correlations).map {
            try $0.client.receive(ShareFetchRequest.self, version: 2, correlation: $1).acquired[0]
        }
        #expect(acquired.sorted() == ["0-0×1", "1-1×1", "2-2×1"])
        let receive = try queue.worker("3").park()
        workers[0].client.reset()
        #expect(try receive().acquired == [acquired[0].dropLast() + "2"])
    }

    @Test("a fetch that waits for MinBytes acquires nothing, and holds up no other")
    func minBytes() throws {
        let queue = try Queue()
        let patient = try queue.worker("1")
        var request = patient.request(maxWaitMs: .max)
        request.minBytes = 1000
        let correlation = try patient.client.send(request, version: 2)
        let receive = try queue.worker("2").park()
        try queue.produce(["a"])
        #expect(try receive().acquired == ["0-0×1"])
        try queue.produce([String(repeating: "x", count: 1000)])
        let response = try patient.client.receive(
            ShareFetchRequest.self, version: 2, correlation: correlation)
        #expect(response.acquired == ["1-1×1"])
    }

    @Test("the end of a member's old connection does not close its new session (KAFKA-19950)")
    func oldConnection() throws {
        let queue = try Queue([["a"], ["b"]])
        let old = try queue.worker("1")
        #expect(try old.fetch { $0.maxRecords = 1 }.acquired == ["0-0×1"])
        // Its record returns when the broker has seen the connection end.
        #expect(
            try ShareWorker("witness", old.client, topic: queue.topic).fetch().acquired == ["1-1×1"]
        )
        let new = try queue.worker("1")
        #expect(try new.call(new.request()).errorCode == 0)
        old.client.reset()
        #expect(try new.fetch().acquired == ["1-1×2"])
        #expect(try new.acknowledge(0...1) == .noError)
    }

    @Test("a response may lead straight to the same share partition again (KAFKA-20505)")
    func noDeadlock() throws {
        let queue = try Queue([["a"]])
        // As in Kafka, so that the record returns in the same turn.
        try queue.set("share.retry.backoff.ms", "0")
        try queue.set("share.keep.failed.records", "false")
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-0×1"])
        for count in 2...5 {
            let request = worker.request(maxWaitMs: .max, acknowledging: 0...0, as: [2])
            #expect(try worker.call(request).acquired == ["0-0×\(count)"])
        }
        #expect(try worker.acknowledge(0...0, as: [2]) == .noError)
        #expect(try queue.storedStart() == 1)
    }

    @Test("a topic that is deleted during a fetch gives the partition's error (KAFKA-20533)")
    func deletedTopic() throws {
        let queue = try Queue()
        let worker = try queue.worker("1")
        let receive = try worker.park()
        var request = DeleteTopicsRequest()
        request.topics = [.init()]
        request.topics[0].name = "t"
        #expect(try queue.admin.call(request).responses[0].errorCode == 0)
        // A fetch that arrives after the replica has retired, but before the new view, finds no leader.
        let expected: [ErrorCode] = [
            .unknownTopicOrPartition, .unknownTopicId, .notLeaderOrFollower,
        ]
        let code = try #require(try receive().onlyPartition).errorCode
        #expect(expected.map(\.rawValue).contains(code))
        try eventually {
            try worker.fetch().onlyPartition?.errorCode == ErrorCode.unknownTopicId.rawValue
        }
    }

    @Test("the offset reset is stored at once, and altered offsets are not served from memory")
    func offsets() throws {
        let queue = try Queue([["a"], ["b"]], start: -1)
        try queue.set("share.auto.offset.reset", "latest")
        let worker = try queue.worker("1")
        let receive = try worker.park()
        try eventually { try queue.storedStart() == 2 }
        try queue.produce(["c"])
        #expect(try receive().acquired == ["2-2×1"])
        _ = try ShareWorker.initialize("t", at: 1, stateEpoch: 2, through: queue.admin)
        #expect(try queue.worker("2").fetch().acquired == ["1-2×1"])
    }

    @Test("a new group takes the records that wait for it")
    func newGroup() throws {
        let queue = try Queue([["a"], ["b"]], start: -1)
        #expect(try queue.worker("1").fetch().acquired == ["0-1×1"])
    }

    @Test("a group that has started at the end keeps its position under earliest")
    func startedGroup() throws {
        let queue = try Queue([["a"], ["b"]], start: -1)
        try queue.set("share.auto.offset.reset", "latest")
        let worker = try queue.worker("1")
        #expect(try worker.call(worker.request()).acquired == [])
        try eventually { try queue.storedStart() == 2 }
        try queue.set("share.auto.offset.reset", "earliest")
        try queue.restart()
        try queue.produce(["c"])
        #expect(try queue.worker("2").fetch().acquired == ["2-2×1"])
    }

    @Test("read_uncommitted delivers the records of an open transaction")
    func uncommitted() throws {
        let queue = try Queue()
        try queue.set("share.isolation.level", "read_uncommitted")
        let producer = TransactionalClient { _ in try queue.fixture.connect() }
        #expect(try producer.begin() == 0 && producer.send(["open"], to: "t") == 0)
        #expect(try queue.worker("1").fetch().acquired == ["0-0×1"])
    }

    @Test("by_duration starts at the first record that is recent enough")
    func byDuration() throws {
        let queue = try Queue(start: -1)
        try queue.set("share.auto.offset.reset", "by_duration:PT1H")
        let earlier = Timestamp(PosixClock().wall().rawValue - 7_200_000)
        #expect(try queue.admin.produce("t", batch(["old"], timestamp: earlier)).errorCode == 0)
        try queue.produce(["new"])
        #expect(try queue.worker("1").fetch().acquired == ["1-1×1"])
    }

    @Test("damaged records are neither acquired nor sent")
    func damage() throws {
        let queue = try Queue([["a"], ["b"], ["c"]], ["log.check.interval.ms=-1"])
        let position = try 2 * batch(["a"]).count - 2
        try queue.fixture.restart { path in
            let file = try PosixFileSystem().open(
                "\(path)/t-0/00000000000000000000.log", .readWrite)
            try file.write(Bytes([file.read(count: 1, at: position)[0] ^ 1]), at: position)
        }
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-0×1"])
        let response = try worker.fetch()
        #expect(response.onlyPartition?.errorCode == ErrorCode.corruptMessage.rawValue)
        #expect(response.acquired == [])
    }

    @Test(
        "metrics count sessions and acknowledgements, and a share partition goes with its last session"
    )
    func metrics() throws {
        let queue = try Queue([["a", "b", "c"]], ["metrics.listener=127.0.0.1:0"])
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-2×1"])
        #expect(try worker.acknowledge(0...2, as: [1, 1, 3]) == .noError)
        func shown() throws -> [Double?] {
            let (scrape, prefix) = (try queue.fixture.scrape(), "kafka_server_share_")
            return [scrape[prefix + "sessions"], scrape[prefix + "partitions"]]
                + ["accept", "reject"].map {
                    scrape[prefix + "acknowledgements_total", ["type": $0]]
                }
        }
        try eventually { try shown() == [1, 1, 2, 1] }
        worker.client.reset()
        try eventually { try shown() == [0, 0, 2, 1] }
    }

    @Test("a follower names the leader, and the next leader lends only what was not accepted")
    func leaderChange() throws {
        let cluster = try ClusterFixture(of: 3, Self.settings)
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("t", ["a", "b"])
        let topic = try ShareWorker.initialize(
            "t", at: 0, through: cluster.connect(to: leader), connect: cluster.connect(to:))
        let first = ShareWorker("1", try cluster.connect(to: leader), topic: topic)
        #expect(try first.fetch().acquired == ["0-1×1"])
        try eventually { try first.acknowledge(0...0) == .noError }

        let follower = leader % 3 + 1
        func fetch(from node: Int) throws -> ShareFetchResponse {
            try ShareWorker("2", cluster.connect(to: node), topic: topic).fetch()
        }
        try eventually {
            let response = try fetch(from: follower)
            return response.onlyPartition?.currentLeader.leaderId == Int32(leader)
                && response.nodeEndpoints.map(\.nodeId) == [Int32(leader)]
        }
        try eventually {
            try cluster.connect(to: follower).partitions(of: "__share_group_state").first?.isrNodes
                .count == 3
        }
        cluster.stop(leader)
        var acquired: [String] = []
        try eventually {
            acquired = try (1...3).filter { $0 != leader }.flatMap { try fetch(from: $0).acquired }
            return !acquired.isEmpty
        }
        #expect(acquired == ["1-1×1"])
    }

    @Test("the start offset follows the log's start")
    func deletedRecords() throws {
        let queue = try Queue([["a", "b", "c"]])
        try queue.deleteRecords(before: 2)
        #expect(try queue.worker("1").fetch().acquired == ["2-2×1"])
    }

    @Test("read_committed skips aborted records, and markers leave no lag")
    func committed() throws {
        let queue = try Queue()
        try queue.set("share.isolation.level", "read_committed")
        let producer = TransactionalClient { _ in try queue.fixture.connect() }
        #expect(try producer.begin() == 0)
        for commits in [false, true] {
            #expect(try producer.send(["a", "b"], to: "t") == 0)
            #expect(try producer.end(commit: commits) == 0)
        }
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["3-4×1"])
        #expect(try worker.acknowledge(3...4) == .noError)
        try eventually {
            try worker.call(worker.request()).acquired == [] && queue.storedStart() == 6
        }
    }

    @Test("a rejected record waits until its dead letter can be written")
    func deadLetter() throws {
        let queue = try Queue([["a"]])
        try queue.set("errors.deadletterqueue.topic.name", "dlq.t")
        try queue.set("errors.deadletterqueue.copy.record.enable", "true")
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-0×1"])
        #expect(try worker.acknowledge(0...0, as: [3], closing: true) == .noError)
        try eventually {
            queue.fixture.log.all.contains { $0.contains("cannot write 1 dead letters") }
        }
        #expect(try queue.storedStart() == 0)
        try queue.admin.createTopic(
            "dlq.t", settings: [("errors.deadletterqueue.group.enable", "true")])
        try eventually { try queue.storedStart() == 1 }
        #expect(try queue.admin.values("dlq.t", from: 0) == ["a"])
    }

    @Test("a dead letter that keeps failing does not repeat those before it")
    func deadLetterProgress() throws {
        // Each letter is a batch. The second has no copy, and so no key, which compaction needs.
        let values = [500, 900].map { String(repeating: "x", count: $0) }
        let queue = try Queue([values])
        try queue.admin.createTopic(
            "dlq.t",
            settings: [
                ("errors.deadletterqueue.group.enable", "true"), ("cleanup.policy", "compact"),
                ("max.message.bytes", "1000"),
            ])
        try queue.set("errors.deadletterqueue.topic.name", "dlq.t")
        try queue.set("errors.deadletterqueue.copy.record.enable", "true")
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-1×1"])
        #expect(try worker.acknowledge(0...1, as: [3]) == .noError)
        try eventually { queue.fixture.log.all.count { $0.contains("dead letters for") } >= 2 }
        #expect(try queue.admin.values("dlq.t", from: 0).map { $0 == values[0] } == [true])
    }

    @Test("the acknowledgements of a partition that is named twice still fail together")
    func namedTwice() throws {
        let queue = try Queue([["a", "b"]])
        let worker = try queue.worker("1")
        #expect(try worker.fetch().acquired == ["0-1×1"])
        func code(_ first: Int64, _ second: Int64) throws -> Int16? {
            var request = worker.request(acknowledging: first...first)
            request.topics += request.topics
            request.topics[1].partitions[0].acknowledgementBatches[0].firstOffset = second
            request.topics[1].partitions[0].acknowledgementBatches[0].lastOffset = second
            return try worker.call(request).onlyPartition?.acknowledgeErrorCode
        }
        #expect(try code(0, 9) == ErrorCode.invalidRequest.rawValue && queue.storedStart() == 0)
        #expect(try code(0, 1) == 0 && queue.storedStart() == 2)
    }

    @Test("ACLs and the fetch quota are checked before records are acquired")
    func checkedFirst() throws {
        let fixture = try SecureFixture(Self.settings)
        let admin = fixture.admin
        try admin.createTopic("t")
        let topic = try ShareWorker.initialize("t", at: 0, through: admin)
        for _ in 0..<2 {
            #expect(
                try admin.produce("t", batch([String(repeating: "x", count: 100_000)])).errorCode
                    == 0)
        }
        func alice(_ member: String) throws -> ShareWorker {
            ShareWorker(member, try fixture.connect(as: "alice", "hers"), topic: topic)
        }
        #expect(try alice("1").fetch().errorCode == ErrorCode.groupAuthorizationFailed.rawValue)
        try fixture.allow("alice", .read, type: 3, "g")
        let worker = try alice("1")
        let denied = ErrorCode.topicAuthorizationFailed
        #expect(try worker.fetch().onlyPartition?.errorCode == denied.rawValue)
        #expect(try worker.fetch { $0.topics = [] }.onlyPartition?.errorCode == denied.rawValue)
        #expect(try worker.acknowledge(0...0) == denied)
        try fixture.allow("alice", .read, "t")

        var quota = AlterClientQuotasRequest()
        quota.entries = [.init()]
        (quota.entries[0].entity, quota.entries[0].ops) = ([.init()], [.init()])
        (quota.entries[0].entity[0].entityType, quota.entries[0].entity[0].entityName) = (
            "user", "alice"
        )
        (quota.entries[0].ops[0].key, quota.entries[0].ops[0].value) = ("consumer_byte_rate", 100)
        #expect(try admin.call(quota).entries.map(\.errorCode) == [0])
        #expect(try worker.fetch().acquired == ["0-0×1"])
        let throttled = try alice("2").fetch()
        #expect(throttled.acquired == [] && throttled.throttleTimeMs > 0)
        #expect(try ShareWorker("3", admin, topic: topic).fetch().acquired == ["1-1×1"])
        withExtendedLifetime(worker) {}
    }
}
