internal import LogCore

extension StoreBackend {
    func topicNames() async throws -> [String] {
        try await base.perform {
            // A lookup throws if the store has been closed, and the list does not.
            do { _ = try base.topic("") } catch LogStoreError.unknownTopic {}
            return base.topics().map(\.name)
        }
    }
}
