internal import ApusClient

extension KafkaBackend {
    package func topicNames() async throws -> [String] {
        try await translating { try await session.kafka.admin.listTopics().map(\.name) }
    }
}
