import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite(
    "Produce requests of a transaction that follow each other on one connection", .needsOptimiser)
struct SharedVerificationTests {
    /// Three nodes, one of which leads all partitions. The transaction has all but the last one.
    private struct Field {
        static let outside: Int32 = 8

        let script: RaceScript
        let (coordinator, leader): (Int, Int)
        let producer: InitProducerIdResponse

        var caller: Caller { script.field.caller(leader) }

        /// - Parameter addsPartitions: false for a client that leaves that to the leader (KIP-890).
        init(leaderCoordinates: Bool = false, addsPartitions: Bool = true) throws {
            script = try RaceScript(sabotage: .none)
            (coordinator, producer) = try Self.initProducer(in: script)
            leader = leaderCoordinates ? coordinator : coordinator % 3 + 1
            try script.createTopic(
                replicas: Array(repeating: [leader], count: Int(Self.outside) + 1))
            if addsPartitions { try addPartitions() }
        }

        private static func initProducer(in script: RaceScript) throws
            -> (Int, InitProducerIdResponse)
        {
            let lookup = FindCoordinatorRequest.with { ($0.key, $0.keyType) = ("id", 1) }
            var request = InitProducerIdRequest()
            (request.transactionalId, request.transactionTimeoutMs) = ("id", 600_000)
            for _ in 0..<50 {
                try script.scene.pass(milliseconds: 200)
                let found = try script.call(lookup, version: 3, over: script.field.caller(1))
                guard found.errorCode == 0 else { continue }
                let node = Int(found.nodeId)
                let response = try script.call(request, version: 4, over: script.field.caller(node))
                if response.errorCode == 0 { return (node, response) }
            }
            throw Violation("InitProducerId fails")
        }

        private func addPartitions() throws {
            var request = AddPartitionsToTxnRequest()
            request.v3AndBelowTransactionalId = "id"
            request.v3AndBelowProducerId = producer.producerId
            request.v3AndBelowProducerEpoch = producer.producerEpoch
            request.v3AndBelowTopics = [
                .with { ($0.name, $0.partitions) = (RaceScript.topic, Array(0..<Self.outside)) }
            ]
            let response = try script.call(
                request, version: 3, over: script.field.caller(coordinator))
            let code = response.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode
            try script.require(code == 0, "the partitions are added")
        }

        /// One record. A long one is too much work for an event loop.
        func request(
            to partition: Int32, sequence: Int32 = 0, epochsAhead: Int16 = 0, isLong: Bool = false
        ) throws -> ProduceRequest {
            var builder = RecordBatchBuilder(
                compression: isLong ? .gzip : .none,
                producer: .init(
                    id: ProducerID(producer.producerId),
                    epoch: ProducerEpoch(producer.producerEpoch + epochsAhead),
                    baseSequence: sequence), isTransactional: true)
            builder.append(
                timestamp: script.scene.agenda.clock.wall(), key: nil,
                value: Bytes(Array(repeating: 0, count: isLong ? 600_000 : 1)))
            var request = ProduceRequest(
                try builder.build(), to: RaceScript.topic, partitions: partition..<partition + 1)
            request.transactionalId = "id"
            return request
        }

        /// Sends the requests at once. Returns the offset of each, or its error.
        func produce(_ requests: [ProduceRequest], version: Int16 = 9) throws -> [String] {
            try caller.call(requests, version: version).map { response in
                let part = try #require(response).responses[0].partitionResponses[0]
                let code = try #require(ErrorCode(rawValue: part.errorCode))
                return code == .noError ? "\(part.baseOffset)" : "\(code)"
            }
        }

        var producers: DescribeProducersRequest {
            .with {
                $0.topics = [
                    .with {
                        ($0.name, $0.partitionIndexes) = (RaceScript.topic, Array(0..<Self.outside))
                    }
                ]
            }
        }

        func setRoundTrip(milliseconds: Int64) {
            script.scene.fabric.weather.latency = milliseconds * 500...milliseconds * 500
        }
    }

    private func writtenPartitions(_ response: DescribeProducersResponse) -> [Int32] {
        response.topics[0].partitions.filter { !$0.activeProducers.isEmpty }.map(\.partitionIndex)
    }

    @Test("wait for the coordinator twice at most", arguments: [9, 12] as [Int16])
    func roundTrips(version: Int16) throws {
        let field = try Field(addsPartitions: version < 12)
        // This opens the connection to the coordinator.
        #expect(try field.produce([field.request(to: 0)], version: version) == ["0"])
        field.setRoundTrip(milliseconds: 40)
        let (script, start) = (field.script, field.script.scene.agenda.now)
        let pending = try (1..<Field.outside).map { partition in
            try script.scene.pass(milliseconds: 1)
            return script.send(
                try field.request(to: partition), version: version, over: field.caller)
        }
        for one in pending {
            #expect(try script.response(to: one).responses[0].partitionResponses[0].errorCode == 0)
        }
        // The client's own round trip counts too. A coordinator that adds waits for its followers.
        let roundTrips = script.scene.agenda.now.milliseconds(since: start) / 40
        #expect(roundTrips == (version < 12 ? 3 : 5))
    }

    @Test("get the responses that they would have got alone", arguments: [false, true])
    func responses(leaderCoordinates: Bool) throws {
        let field = try Field(leaderCoordinates: leaderCoordinates)
        let plain = ProduceRequest(
            RecordBatchBuilder.batch([(nil, .empty)], at: field.script.scene.agenda.clock.wall()),
            to: RaceScript.topic, partitions: 1..<2)
        let cases: [(ProduceRequest, String)] = try [
            (field.request(to: 0), "0"),
            (field.request(to: Field.outside), "\(ErrorCode.invalidTxnState)"),
            (field.request(to: 1), "0"),
            (plain, "1"),
            (field.request(to: 1), "0"),
            (field.request(to: 0, sequence: 1), "1"),
            (field.request(to: 2), "0"),
            (field.request(to: 3, epochsAhead: 1), "\(ErrorCode.invalidProducerEpoch)"),
            (field.request(to: 4), "0"),
            (field.request(to: 0, sequence: 2), "2"),
        ]
        #expect(try field.produce(cases.map(\.0)) == cases.map(\.1))
    }

    @Test("keep their order if one goes to the background", arguments: [false, true])
    func background(leaderCoordinates: Bool) throws {
        let field = try Field(leaderCoordinates: leaderCoordinates)
        #expect(try field.produce([field.request(to: 0)]) == ["0"])
        let requests = try [
            field.request(to: 1, isLong: true), field.request(to: 0, sequence: 1, isLong: true),
            field.request(to: 0, sequence: 2), field.request(to: 1, sequence: 1),
        ]
        #expect(try field.produce(requests) == ["0", "1", "2", "1"])
    }

    @Test("keep their order if they are more than can wait together")
    func many() throws {
        let field = try Field()
        #expect(try field.produce([field.request(to: 0)]) == ["0"])
        let requests =
            try [field.request(to: 1)] + (1..<100).map { try field.request(to: 0, sequence: $0) }
        #expect(try field.produce(requests) == (0..<100).map { "\($0)" })
    }

    @Test("are in their logs before the next request of another kind", arguments: [false, true])
    func beforeOthers(leaderCoordinates: Bool) throws {
        let field = try Field(leaderCoordinates: leaderCoordinates)
        for partition: Int32 in 0..<3 {
            field.caller.send(try field.request(to: partition, isLong: partition == 2), version: 9)
        }
        let described = field.script.send(field.producers, version: 0, over: field.caller)
        field.caller.send(try field.request(to: 3), version: 9)
        #expect(try writtenPartitions(field.script.response(to: described)) == [0, 1, 2])
    }

    @Test("are dropped with their connection, unless the coordinator has been asked about them")
    func closed() throws {
        let field = try Field()
        let script = field.script
        #expect(try field.produce([field.request(to: 0)]) == ["0"])
        script.mute(field.leader, at: field.coordinator)
        for partition: Int32 in 1...2 {
            field.caller.send(try field.request(to: partition), version: 9)
            try script.scene.pass(milliseconds: 20)
        }
        // The broker closes the connection of a client that names a partition twice.
        var twice = try field.request(to: 3)
        twice.topicData += twice.topicData
        field.caller.send(twice, version: 9)
        try script.scene.pass(milliseconds: 20)
        script.scene.fabric.openAll()
        try script.scene.pass(milliseconds: 100)
        let described = try #require(try field.caller.call(field.producers, version: 0))
        #expect(writtenPartitions(described) == [0, 1])
    }

    @Test("are not confirmed by a response from before their transaction ended")
    func afterTheEnd() throws {
        let field = try Field()
        let (script, coordinator) = (field.script, field.script.field.caller(field.coordinator))
        #expect(try field.produce([field.request(to: 0)]) == ["0"])
        var end = EndTxnRequest()
        (end.transactionalId, end.producerId) = ("id", field.producer.producerId)
        end.producerEpoch = field.producer.producerEpoch
        // The coordinator's response, and then its markers, stay on their way.
        script.scene.fabric.close(
            from: script.field.node(field.coordinator).host,
            to: script.field.node(field.leader).host)
        let early = script.send(try field.request(to: 1), version: 9, over: field.caller)
        try script.scene.pass(milliseconds: 20)
        coordinator.send(end, version: 3)
        try script.scene.pass(milliseconds: 20)
        let late = script.send(try field.request(to: 2), version: 9, over: field.caller)
        try script.scene.pass(milliseconds: 20)
        script.scene.fabric.openAll()
        _ = try script.response(to: early)
        #expect(try script.response(to: late).responses[0].partitionResponses[0].errorCode != 0)
    }
}
