import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("What the metadata log does not take")
struct MetadataBoundsTests {
    private func alteration(
        _ type: Int8, _ name: String, _ settings: [(String, String)]
    ) -> IncrementalAlterConfigsRequest {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (type, name)
        resource.configs = settings.map { name, value in
            var config = IncrementalAlterConfigsRequest.AlterableConfig()
            (config.name, config.value) = (name, value)
            return config
        }
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        return request
    }

    @Test("a value longer than a string may be is refused, and the broker goes on")
    func longValue() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t")
        for count in [32_768, 70_000_000] {
            let value = String(repeating: "1", count: count)
            let request = alteration(2, "t", [("follower.replication.throttled.replicas", value)])
            let answer = try client.call(request).responses[0]
            #expect(answer.errorCode == ErrorCode.invalidConfig.rawValue)
            #expect(answer.errorMessage?.contains("32767") == true)
        }
        try client.createTopic("u")
        try fixture.restart()
        #expect(try fixture.connect().produce("u", batch(["x"])).errorCode == 0)
    }

    @Test("a change that does not fit a batch of the metadata log is refused alone")
    func largeChange() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        let value = String(repeating: "x", count: 32_767)
        let settings = (0..<300).map { ("remote.log.manager.n\($0)", value) }
        let answer = try client.call(alteration(4, "1", settings)).responses[0]
        #expect(answer.errorCode == ErrorCode.policyViolation.rawValue)
        #expect(answer.errorMessage?.contains("8388608") == true, "\(answer.errorMessage ?? "")")
        try client.createTopic("u")
        try fixture.restart()
        #expect(try fixture.connect().produce("u", batch(["x"])).errorCode == 0)
    }

    @Test("a group's name longer than a string may be has no settings")
    func longName() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        let name = String(repeating: "g", count: 32_768)
        let request = alteration(32, name, [("consumer.session.timeout.ms", "50000")])
        #expect(
            try client.call(request).responses[0].errorCode == ErrorCode.invalidRequest.rawValue)
    }

    @Test("a topic of the brokers' own is made by who owns it, whoever asks")
    func internalTopics() throws {
        let fixture = try BrokerFixture([
            "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=2",
        ])
        let client = try fixture.connect()
        func metadata(_ name: String) throws -> MetadataResponse.MetadataResponseTopic {
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            var request = MetadataRequest()
            request.allowAutoTopicCreation = true
            request.topics = [topic]
            return try client.call(request).topics[0]
        }
        #expect(try metadata("__transaction_state").partitions.count == 2)
        #expect(try metadata("__consumer_offsets").partitions.count == 3)
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.numPartitions, topic.replicationFactor) = ("__transaction_state", 1, 1)
        var request = CreateTopicsRequest()
        request.topics = [topic]
        let refused = try client.call(request).topics[0]
        #expect(refused.errorCode == ErrorCode.topicAlreadyExists.rawValue)
        #expect(try metadata("__transaction_state").partitions.count == 2)
    }

    @Test("making a topic costs the same beside three thousand others")
    func cost() throws {
        let (crowded, empty) = (try BrokerFixture(), try BrokerFixture())
        let clients = (try crowded.connect(), try empty.connect())
        var request = CreateTopicsRequest()
        for number in 0..<3000 {
            var topic = CreateTopicsRequest.CreatableTopic()
            (topic.name, topic.numPartitions, topic.replicationFactor) = ("old\(number)", 1, 1)
            request.topics.append(topic)
        }
        #expect(try clients.0.call(request).topics.allSatisfy { $0.errorCode == 0 })
        // In turns, so that other work on the machine slows both down.
        var times: ([Int64], [Int64]) = ([], [])
        let clock = PosixClock()
        for number in 0..<21 {
            let start = clock.monotonic()
            try clients.0.createTopic("new\(number)")
            let middle = clock.monotonic()
            try clients.1.createTopic("new\(number)")
            times.0.append(middle.nanoseconds - start.nanoseconds)
            times.1.append(clock.monotonic().nanoseconds - middle.nanoseconds)
        }
        let medians = (times.0.sorted()[10], times.1.sorted()[10])
        #expect(medians.0 < medians.1 * 3, "\(medians)")
    }
}
