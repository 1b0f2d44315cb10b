import ApusPrimitives
import ApusRecordFormat
import ApusServer
import ApusTestSupport
import ApusWireProtocol
import LogCore
import Testing

@Suite("A program appends to and follows partitions without a socket", .timeLimit(.minutes(5)))
struct ReplicatedPartitionTests {
    @Test("the program and Kafka clients read each other's records")
    func withClients() async throws {
        let node = try await Node.temporary(options: .patient())
        let partition = try await node.firstPartition()
        let now = PosixClock().wall().rawValue
        let first = NewRecord("a", key: "k", headers: [LogHeader("h", "v")], timestamp: now - 5000)
        #expect(try await partition.append([first, NewRecord("b")]).offsets == 0..<2)
        let client = try node.connect()
        #expect(try client.produce("t", batch(["c", "d"], compression: .zstd)).errorCode == 0)
        #expect(try await partition.append("e", acks: .leader).offset == 4)
        #expect(try client.values("t", from: 0) == ["a", "b", "c", "d", "e"])

        let expected = LogRecord(
            partition: 0, offset: 0, timestamp: now - 5000, key: "k", value: "a",
            headers: first.headers)
        #expect(try await partition.follow(from: .earliest).first { _ in true } == expected)
        #expect(try await partition.values(2, from: .offset(3)) == ["d", "e"])
        #expect(try await partition.offset(of: .time(now - 4000)) == 1)
        #expect(try await partition.offset(of: .time(.max)) == 5)
        #expect(try await partition.offset(of: .latest) == 5)
        await node.stop()
    }

    @Test("records larger than one read arrive whole and in order")
    func large() async throws {
        let node = try await Node.temporary(options: .patient())
        let partition = try await node.firstPartition()
        let values = [100_000, 100_001, 400_000, 1].map { String(repeating: "x", count: $0) }
        for value in values { try await partition.append(RecordBytes(value)) }
        #expect(try await partition.values(4).map(\.utf8.count) == values.map(\.utf8.count))
        await node.stop()
    }

    @Test("an actor's appends keep their order, also a small one after a large one")
    func order() async throws {
        actor Writer {
            var count = 0

            func append(_ copies: Int, to partition: ReplicatedPartition) async throws -> (
                Int, Int64
            ) {
                count += 1
                let number = count
                let records = Array(repeating: NewRecord("x"), count: copies)
                return (number, try await partition.append(records).offset)
            }
        }
        let node = try await Node.temporary(options: .patient())
        let (partition, writer) = (try await node.firstPartition(), Writer())
        let results = try await withThrowingTaskGroup(of: (Int, Int64).self) { calls in
            for call in 0..<100 {
                calls.addTask {
                    try await writer.append(call % 25 == 0 ? 30_000 : 1, to: partition)
                }
            }
            return try await calls.reduce(into: []) { $0.append($1) }
        }
        #expect(results.sorted { $0.1 < $1.1 }.map(\.0) == Array(1...100))
        await node.stop()
    }

    @Test("following waits for records, and ends on cancellation, deletion and stop")
    func endings() async throws {
        let node = try await Node.temporary(options: .patient())
        let (kept, deleted) = (
            try await node.firstPartition(), try await node.firstPartition(of: "u")
        )
        let seen = LockedLines()
        func follow(_ partition: ReplicatedPartition) -> Task<Void, any Error> {
            Task {
                for try await record in partition.follow(from: .offset(0)) {
                    seen.append("\(record.offset)")
                }
            }
        }
        let (cancelled, stopped, orphaned) = (follow(kept), follow(kept), follow(deleted))
        try await kept.append("a")
        try await deleted.append("a")
        try await eventually { seen.all.count == 3 }

        cancelled.cancel()
        try await cancelled.value
        var request = DeleteTopicsRequest()
        request.topicNames = ["u"]
        #expect(try node.connect().call(request, version: 5).responses.map(\.errorCode) == [0])
        #expect(await errorCode { try await orphaned.value } == .unknownPartition)
        try await node.createTopic("u")
        #expect(await errorCode { try await deleted.append("b") } == .unknownPartition)
        await node.stop()
        try await stopped.value
    }

    @Test("records of aborted transactions are left out")
    func transactions() async throws {
        let node = try await Node.temporary(options: .patient())
        let partition = try await node.firstPartition()
        let producer = TransactionalClient { _ in try node.connect() }
        #expect(try producer.begin() == 0)
        for (value, commit) in [("aborted", false), ("committed", true), ("aborted", false)] {
            #expect(try producer.send([value], to: "t") == 0)
            #expect(try producer.end(commit: commit) == 0)
        }
        try await partition.append("plain")
        #expect(try await partition.values(2) == ["committed", "plain"])
        await node.stop()
    }

    @Test("wrong arguments are errors")
    func wrongArguments() async throws {
        let node = try await Node.temporary(options: .patient())
        let partition = try await node.firstPartition(
            settings: ["cleanup.policy": "compact", "max.message.bytes": "200"])
        let long = RecordBytes(String(repeating: "x", count: 300))
        #expect(await errorCode { try await partition.append([]) } == .invalidRecords)
        #expect(await errorCode { try await partition.append("no key") } == .invalidRecords)
        #expect(await errorCode { try await partition.append(long, key: "k") } == .invalidRecords)
        for offset: Int64 in [-1, 1] {
            let code = await errorCode { try await partition.values(1, from: .offset(offset)) }
            #expect(code == .offsetOutOfRange)
        }
        for (index, topic) in [(1, "t"), (-1, "t"), (.max, "t"), (0, "missing"), (0, "/")] {
            let code = await errorCode { try await node.partition(index, of: topic) }
            #expect(code == .unknownPartition)
        }
        for name in ["a/b", "", "__consumer_offsets"] {
            #expect(await errorCode { try await node.createTopic(name) } == .rejected)
        }
        let codes = [
            await errorCode { try await node.createTopic("u", partitions: -1) },
            await errorCode { try await node.createTopic("u", replicationFactor: 2) },
            await errorCode { try await node.createTopic("u", settings: ["retention.ms": "x"]) },
        ]
        #expect(codes.allSatisfy { $0 == .invalidSettings })
        await node.stop()
    }

    @Test("ACLs apply to clients, and not to the program")
    func withoutRights() async throws {
        let node = try await Node.temporary(
            ["authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"],
            options: .patient())
        let partition = try await node.firstPartition()
        try await partition.append("a")
        #expect(try await partition.values(1) == ["a"])
        let denied = try node.connect().produce("t", batch(["b"])).errorCode
        #expect(denied == ErrorCode.topicAuthorizationFailed.rawValue)
        await node.stop()
    }

    @Test("every replica follows, through the loss and the return of the leader")
    func failover() async throws {
        let cluster = try await TemporaryCluster.start(
            settings: ["broker.session.timeout.ms": "600000"], options: .patient())
        #expect(cluster.bootstrapServers.split(separator: ",").count == 3)
        try await cluster.nodes[0].createTopic("t")
        let leader = try await cluster.append("a")
        let follower = try await cluster.nodes[leader.id % 3].partition(0, of: "t")
        // Beyond the follower's end, which is no error there.
        let ahead = Task { try await follower.values(1, from: .offset(2)) }
        let all = Task {
            try await follower.follow(from: .earliest).prefix { $0.value != "end" }
                .reduce(into: Set<String?>()) { $0.insert($1.value?.string) }
        }
        try await eventually { try await follower.offset(of: .latest) > 0 }
        let error = await #expect(throws: NodeError.self) { try await follower.append("refused") }
        #expect(error?.code == .notLeader && error?.leader == leader.id)
        for _ in 0..<2 { try await cluster.append("a") }
        #expect(try await ahead.value == ["a"])

        await leader.stop()
        #expect(try await cluster.append("b").id != leader.id)
        let returned = try await cluster.restart(leader).partition(0, of: "t")
        try await cluster.append("end")
        #expect(try await all.value == ["a", "b"])
        #expect(try await returned.follow(from: .earliest).contains { $0.value == "end" })
        await cluster.stop()
    }
}
