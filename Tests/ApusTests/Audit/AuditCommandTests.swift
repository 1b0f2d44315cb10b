internal import ApusAudit
internal import ApusBrokerHarness
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import Testing

@testable internal import ApusClient
@testable internal import apus

@Suite("apus audit, and who may touch the audit topic") struct AuditCommandTests {
    private let desk: Desk
    /// The option by which a command runs as bob.
    private let asBob: String

    init() throws {
        desk = try Desk.secure([Desk.auditTopic])
        asBob = "-F \(try desk.file(.saslSSL, Desk.bob + ["client.id=cleanup"]))"
    }

    /// The rows of `apus audit`, without their times.
    private func rows(_ options: String) async throws -> [String] {
        _ = try await desk.auditEvents()
        return await desk("audit \(options)").dropFirst().map {
            String($0.drop { $0 != " " }.dropFirst())
        }
    }

    @Test("one command finds who deleted a topic, and who allowed it")
    func deleter() async throws {
        #expect(await desk.run("audit").errors.contains("the cluster has no __apus_audit"))
        await desk("produce orders", input: "one\n")
        await desk("topic create payments")
        await desk("acl add --allow User:bob --operation all --topic *")
        await desk("topic delete orders --execute \(asBob)")
        #expect(
            try await rows("--topic orders --since 1d") == [
                "User:ANONYMOUS 127.0.0.1 apus CreateAcls success add-acl topic *, literal: allow all for User:bob from *",
                "User:bob 127.0.0.1 cleanup DeleteTopics success delete topic orders",
            ])
        #expect(try await rows("--user bob --topic payments").isEmpty)
        #expect(try await rows("--since 2999-01-01").isEmpty)
    }

    @Test(
        "a denied request and a failed login leave one event each, and a name that is no user's is not shown"
    )
    func refusals() async throws {
        let wrong = try desk.file(.saslSSL, Desk.bob + ["sasl.password=wrong"])
        let swapped = try desk.file(
            .saslSSL, Desk.bob + ["sasl.username=hush", "sasl.password=bob"])
        for _ in 0..<3 {
            for line in [
                "topic create orders \(asBob)", "topic list -F \(wrong)",
                "topic list -F \(swapped)",
            ] {
                #expect(await desk.run(line).code != .success)
            }
        }
        #expect(
            try await rows("--denied") == [
                "User:bob 127.0.0.1 cleanup CreateTopics denied create topic orders",
                "User:bob 127.0.0.1 - Login denied log-in listener SASL_SSL",
                "- 127.0.0.1 - Login denied log-in listener SASL_SSL",
            ])
    }

    @Test("the first change of a setting says what the topic had inherited")
    func inherited() async throws {
        await desk("produce orders", input: "one\n")
        await desk("config set --topic orders segment.ms=70000")
        #expect(try await desk.auditEvents().flatMap(\.changes).map(\.from) == ["604800000"])
    }

    /// Commits these offsets of `orders-0` on one connection, without a member.
    private func commit(_ requests: [[Int64]]) async throws {
        await desk("produce orders", input: "one\n")
        await desk("consume orders --group billing")
        let cluster = try Cluster.of(desk.broker)
        let id = try await cluster.describe(topics: ["orders"]).topic("orders").id
        for offsets in requests {
            var request = OffsetCommitRequest()
            request.groupId = "billing"
            let parts = offsets.map { offset in
                OffsetCommitRequest.OffsetCommitRequestPartition.with {
                    $0.committedOffset = offset
                }
            }
            request.topics = [
                .with { ($0.name, $0.topicId, $0.partitions) = ("orders", id, parts) }
            ]
            _ = try await cluster.call(request, at: BrokerID(1), for: ObjectIdentifier(cluster))
        }
        await cluster.close()
    }

    @Test("a consumer's progress leaves no event, and each reset on its connection does")
    func resets() async throws {
        try await commit([[3], [4], [4], [0], [2], [1]])
        #expect(try await desk.auditEvents().flatMap(\.changes).map(\.to) == ["3", "0", "1"])
    }

    @Test("a reader cannot fill the topic with commits")
    func commitFlood() async throws {
        try await commit(Array(repeating: (0..<9000).reversed(), count: 4))
        let events = try await desk.auditEvents()
        #expect(events.flatMap(\.changes).count == 18_001 && events.last?.omittedCount == 9000)
    }

    @Test("a user without rights cannot fill it with failures, and each denied topic is named")
    func failureFlood() async throws {
        var settings = KafkaSettings(desk.broker.addresses[Desk.Listener.saslPlain.rawValue])
        settings.security = KafkaSecurity(tls: nil, login: .plain("bob", password: "hush"))
        try await withKafka(settings) { kafka in
            func delete(_ topics: [DeleteTopicsRequest.DeleteTopicState]) async throws {
                let request = DeleteTopicsRequest.with {
                    ($0.topics, $0.timeoutMs) = (topics, 60_000)
                }
                _ = try await kafka.cluster.call(
                    request, at: BrokerID(1), for: ObjectIdentifier(kafka.cluster))
            }
            for _ in 0..<50 {
                try await delete([.with { ($0.name, $0.topicId) = (nil, .random(PosixRandom())) }])
            }
            try await delete(["orders", "payments"].map { name in .with { $0.name = name } })
        }
        let events = try await desk.auditEvents()
        #expect(events.count { $0.outcome == .failure } == RefusalTally.kindLimit)
        #expect(events.last?.changes.map(\.name) == ["orders", "payments"])
    }

    @Test("no event has a password, even of a setting that is refused or misspelt")
    func secrets() async throws {
        await desk("user set alice", input: "s3cret\n")
        for setting in [
            "listener.name.ssl.ssl.key.password=s3cret", "ssl.key.pasword=s3cret",
            "console.password=s3cret",
            "console.sql.url=http://me:s3cret@127.0.0.1",
            "console.schema.registry.url=http://127.0.0.1/?key=s3cret",
        ] {
            _ = await desk.run("config set --broker 1 \(setting)")
        }
        let changes = try await desk.auditEvents().flatMap(\.changes)
        #expect(changes.count { $0.type == "broker" } == 5)
        #expect(changes.allSatisfy { $0.to == AuditChange.hidden })
        #expect(await !desk.run("audit --json").output.contains("s3cret"))
    }

    @Test("an ACL for all topics neither shows it nor opens it, without Describe on the cluster")
    func reading() async throws {
        await desk("acl add --allow User:bob --operation all --topic *")
        _ = try await desk.auditEvents()
        #expect(await desk("topic list --internal --names \(asBob)").isEmpty)
        #expect(await desk.run("audit \(asBob)").errors.contains("Describe on the cluster"))
        await desk("acl add --allow User:bob --operation describe --cluster")
        #expect(await desk("audit \(asBob)").contains { $0.contains("CreateAcls") })
    }

    @Test("not even a super user can write to it, shorten it or delete it")
    func protection() async throws {
        // It gets its own settings, whoever creates it.
        await desk("topic create __apus_audit --partitions 3 --config retention.ms=1")
        let settings = await desk("config get --topic __apus_audit").joined(separator: "\n")
        #expect(
            settings.contains("retention.ms -1") && settings.contains("retention.bytes 268435456"))
        for line in [
            "topic delete __apus_audit --execute", "topic alter __apus_audit --partitions 2",
            "topic delete-records __apus_audit --before latest --execute",
            "topic create __apus.audit",
            "config set --topic __apus_audit retention.ms=1",
            "config set --topic __apus_audit retention.bytes=1",
            "config set --topic __apus_audit retention.bytes=-1",
            "config unset --topic __apus_audit retention.ms",
            "config set --topic __apus_audit cleanup.policy=compact", "produce __apus_audit",
        ] {
            let outcome = await desk.run(line, input: "forged\n")
            #expect(
                outcome.code != .success && outcome.code != .usage, "\(line): \(outcome.errors)")
        }
        await desk("config set --topic __apus_audit retention.bytes=1000000000")
        #expect(try await desk.auditEvents().first?.request == "CreateTopics")
    }

    @Test("the request by which brokers send events needs a node's client id and ClusterAction")
    func forgery() async throws {
        await desk("acl add --allow User:bob --operation all --topic *")
        await desk("acl add --allow User:bob --operation describe --cluster")
        _ = try await desk.auditEvents()
        var builder = RecordBatchBuilder()
        builder.append(timestamp: Timestamp(0), key: nil, value: Bytes("forged"), headers: [])
        let batch = try builder.build()
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.transactionalId) = (-2, 60_000, nil)
        request.topicData = [
            .with {
                ($0.name, $0.partitionData) = (
                    "__apus_audit", [.with { $0.records = .bytes(batch) }]
                )
            }
        ]
        func send(as clientID: String, isBob: Bool) async throws -> Int16? {
            var settings = KafkaSettings(
                desk.broker.addresses[(isBob ? Desk.Listener.saslPlain : .plain).rawValue])
            settings.clientID = clientID
            if isBob {
                settings.security = KafkaSecurity(tls: nil, login: .plain("bob", password: "hush"))
            }
            return try await withKafka(settings) { [request] kafka in
                let connection = try await kafka.cluster.connection(
                    to: BrokerID(1), by: kafka.cluster.deadline)
                let response = try await connection.call(
                    request, atMost: 12, by: kafka.cluster.deadline)
                return response.responses.first?.partitionResponses.first?.errorCode
            }
        }
        #expect(
            try await send(as: "apus-audit-2", isBob: true)
                == ErrorCode.topicAuthorizationFailed.rawValue)
        #expect(try await send(as: "mine", isBob: false) == ErrorCode.invalidRequiredAcks.rawValue)
        #expect(await !desk("consume __apus_audit").contains("forged"))
        #expect(try await send(as: "apus-audit-2", isBob: false) == 0)
        #expect(await desk("consume __apus_audit").contains("forged"))
        #expect(await desk.run("audit").errors.contains("is not an audit event"))
    }
}
