import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("Metadata without brokers says nothing about a cluster")
struct StartingBrokerTests {
    /// The broker's first responses list no brokers and know no topic. Then it has the topic t.
    private func cluster(startingFor responses: Int) throws -> ScriptedCluster {
        let (fake, left) = (try ScriptedCluster(), Shared(responses))
        fake.setTopic("t", leaders: [0, 0])
        fake.script { _, request in
            if request.key == .listGroups {
                var response = ListGroupsResponse()
                response.groups = [.init()]
                return request.reply(response)
            }
            guard request.key == .metadata, left.now > 0 else { return nil }
            left.change { $0 -= 1 }
            var response = FakeBroker.metadata([])
            response.topics = (try request.read(MetadataRequest.self).topics ?? []).map { asked in
                var topic = ScriptedCluster.Topic()
                topic.name = asked.name
                topic.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
                return topic
            }
            return request.reply(response)
        }
        return fake
    }

    enum Call: CaseIterable { case describeTopic, listTopics, describeCluster, listGroups, read }

    @Test("a call waits until the broker has started", arguments: Call.allCases)
    func waits(call: Call) async throws {
        let fake = try cluster(startingFor: 3)
        try await withKafka(fake.settings) { kafka async throws in
            switch call {
            case .describeTopic:
                #expect(try await kafka.admin.describeTopic("t").partitions.count == 2)
            case .listTopics: #expect(try await kafka.admin.listTopics().map(\.name) == ["t"])
            case .describeCluster:
                #expect(try await kafka.admin.describeCluster().brokers.count == 1)
            case .listGroups: #expect(try await Admin(kafka.cluster).listGroups().groups.count == 1)
            case .read:
                let count = try await kafka.read(KafkaTopic("t")) { $0.consumer.assignment.count }
                #expect(count == 2)
            }
        }
        #expect(fake.count(.metadata) > 3)
    }

    @Test("if it never starts, the error says so, and not that the topic is missing")
    func neverStarts() async throws {
        let fake = try cluster(startingFor: .max)
        try await withKafka(fake.settings) { kafka in
            let error = await #expect(throws: ClientError.self) {
                try await kafka.cluster.metadata(of: ["t"], by: kafka.cluster.deadline)
            }
            #expect(error?.isUnreachable == true && error?.isRetriable == true)
            #expect(error?.description.contains("lists no brokers") == true)
        }
        #expect(fake.count(.metadata) == 1)
    }

    @Test("a cluster whose brokers are all fenced still describes its topics")
    func allFenced() async throws {
        let fake = try ScriptedCluster()
        fake.setTopic("t", leaders: [-1])
        fake.state.change { $0.brokers = [] }
        let topics = try await withKafka(fake.settings) { try await $0.admin.listTopics() }
        #expect(topics.map(\.name) == ["t"] && fake.count(.metadata) == 1)
    }
}
