internal import ApusAudit
internal import ApusBrokerHarness
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusTestSupport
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
    private func commit(_ requests: [[Int64]], as client: String = "reader") async throws {
        await desk("produce orders", input: "one\n")
        await desk("consume orders --group billing")
        let cluster = try Cluster.of(desk.broker, clientID: client)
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
        let changes = try await desk.auditEvents().flatMap(\.changes)
        #expect(changes.map(\.to) == ["3", "0", "1"])
        #expect(changes.map(\.from) == ["1", "4", "2"])
    }

    @Test("each reset of an admin client leaves an event, also a forward one")
    func adminResets() async throws {
        try await commit([[3], [4]], as: "adminclient-1")
        #expect(try await desk.auditEvents().flatMap(\.changes).map(\.to) == ["3", "4"])
    }

    @Test("the reset of a share group says where it was")
    func shareReset() async throws {
        await desk("produce orders", input: "one\ntwo\n")
        for offset in [2, 1] {
            await desk(
                "group reset-offsets w --share --topic orders --to-offset \(offset) --execute")
        }
        let changes = try await desk.auditEvents().flatMap(\.changes)
        #expect(changes.map(\.from) == [nil, "2"] && changes.map(\.to) == ["2", "1"])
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

    private func report(_ lines: [Bytes], from topic: String?, asBob: Bool) async throws
        -> ErrorCode?
    {
        var settings = KafkaSettings(
            desk.broker.addresses[(asBob ? Desk.Listener.saslPlain : .plain).rawValue])
        if asBob {
            settings.security = KafkaSecurity(tls: nil, login: .plain("bob", password: "hush"))
        }
        return try await withKafka(settings) { kafka in
            let response = try await kafka.cluster.call(
                WriteAuditEventsRequest(lines, gatewayTopic: topic), at: BrokerID(1),
                for: ObjectIdentifier(kafka.cluster))
            return ErrorCode(rawValue: response.errorCode)
        }
    }

    @Test("only a node adds events as they are")
    func forgery() async throws {
        await desk("acl add --allow User:bob --operation all --topic *")
        await desk("acl add --allow User:bob --operation describe --operation alter --cluster")
        _ = try await desk.auditEvents()
        #expect(
            try await report([Bytes("forged")], from: nil, asBob: true)
                == .clusterAuthorizationFailed)
        #expect(
            try await report([Bytes("forged")], from: "_schemas", asBob: true) == .invalidRequest)
        #expect(try await report([], from: nil, asBob: false) == .invalidRequest)
        #expect(await !desk("consume __apus_audit").contains("forged"))
        #expect(try await report([Bytes("forged")], from: nil, asBob: false) == .noError)
        #expect(await desk("consume __apus_audit").contains("forged"))
        #expect(await desk.run("audit").errors.contains("is not an audit event"))
    }

    @Test(
        "a gateway needs Write on its topic, reports only its own kinds of event, and is named in them"
    )
    func gateway() async throws {
        func line(_ request: String, about type: String = "subject") -> [Bytes] {
            let alice = AuditEvent.Client(principal: "User:alice", address: "192.0.2.1", id: nil)
            var event = AuditEvent(
                request, of: alice, .success, [AuditChange("delete", type, "s")])
            event.via = "User:root"
            return [event.line]
        }
        for topic in ["orders", "_schemas"] { await desk("produce \(topic)", input: "{}\n") }
        await desk("acl add --allow User:bob --operation write --topic orders --topic _apus-none")
        for topic in ["orders", "_schemas", "_apus-none"] {
            #expect(
                try await report(line("SchemaRegistry"), from: topic, asBob: true)
                    == .clusterAuthorizationFailed)
        }
        await desk("acl add --allow User:bob --operation write --topic _schemas")
        #expect(
            try await report(line("DeleteTopics"), from: "_schemas", asBob: true) == .invalidRequest
        )
        #expect(try await report(line("SchemaRegistry"), from: "_schemas", asBob: true) == .noError)
        #expect(
            try await rows("--user alice") == [
                "User:alice via User:bob 192.0.2.1 - SchemaRegistry success delete subject s"
            ])
        #expect(
            try await report(line("Connect", about: "topic"), from: "_schemas", asBob: true)
                == .invalidRequest)
        let flood = Array(repeatElement(line("Connect"), count: 3000).joined())
        var codes: [ErrorCode?] = []
        for _ in 0..<7 { codes.append(try await report(flood, from: "_schemas", asBob: true)) }
        #expect(codes.first == .noError && codes.last == .throttlingQuotaExceeded)
    }

    @Test("the topic drops its oldest events at its size")
    func size() async throws {
        let desk = try Desk([
            Desk.auditTopic, "audit.topic.retention.bytes=8388608",
            "log.retention.check.interval.ms=50",
        ])
        _ = try await desk.auditEvents()
        let cluster = try Cluster.of(desk.broker)
        let filler = WriteAuditEventsRequest([Bytes([UInt8](repeating: 32, count: 800_000))])
        for _ in 0..<30 {
            _ = try await cluster.call(filler, at: BrokerID(1), for: ObjectIdentifier(cluster))
        }
        let partition = TopicPartition(topic: TopicName.audit, partition: PartitionIndex(0))
        try await eventually(every: .milliseconds(50)) {
            try await Admin(cluster).offsets(of: [partition], at: .earliest)[partition]?.get()
                ?? .zero > .zero
        }
        await cluster.close()
    }
}
