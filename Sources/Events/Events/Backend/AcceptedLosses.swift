internal import LogCore

/// The records that `LogStore.acceptLoss` has given up. Readers pass them without an error, so a job has to ask.
/// A cluster has none.
extension EventBackend {
    /// The partitions of a topic that have lost records.
    func placesWithAcceptedLoss(in topic: String) async throws -> [Place] {
        try await places(in: topic) { try $0.hasAcceptedLoss }
    }

    /// Whether a topic has lost records that retention would still have kept.
    func hasAcceptedLossAfterStart(in topic: String) async throws -> Bool {
        try await !places(in: topic) { try $0.hasAcceptedLossAfterStart }.isEmpty
    }

    /// The partitions that have lost records which the name had not read, and has not agreed to skip.
    func placesWithAcceptedLoss(in topic: String, aheadOf name: String) async throws -> [Place] {
        try await places(in: topic) {
            try $0.topic.store.cursor(named: name).hasLostRecordsAhead(in: $0)
        }
    }

    func skipAcceptedLosses(in topic: String, for name: String) async throws {
        guard let store else { return }
        try await store.perform {
            try store.cursor(named: name).passLostRecords(in: try store.programTopic(topic))
        }
    }

    private func places(
        in topic: String, where isWanted: @escaping @Sendable (LogPartition) throws -> Bool
    ) async throws -> [Place] {
        guard let store else { return [] }
        return try await store.perform {
            try store.programTopic(topic).partitions.filter(isWanted).map { Place(topic, $0.index) }
        }
    }
}
