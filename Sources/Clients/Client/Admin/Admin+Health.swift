package import ApusHealth
package import ApusPrimitives
internal import ApusWireProtocol

// The questions of `HealthSurvey` that go to each broker.

extension Admin {
    /// Milliseconds. A broker that is down must not hold up a command that has done its work.
    private static let troublePatience: Int64 = 5000

    /// The share groups that are stalled or about to stall, as far as brokers respond and this user may see them.
    package func groupTroubles() async -> [GroupTrouble] {
        let deadline = min(
            self.deadline, cluster.clock.monotonic().adding(milliseconds: Self.troublePatience))
        let found = try? await survey(by: deadline) { _ in HealthSurvey.groupTroubles }
        return GroupTrouble.merged(found?.flatMap(\.groupTroubles) ?? [])
    }

    /// How far the clock of each broker that tells its time is ahead of this machine's, in milliseconds.
    package func clocks() async throws -> [(broker: BrokerID, ahead: ClosedRange<Int64>)] {
        let clock = cluster.clock
        return try await survey(by: deadline, retries: true) {
            HealthSurvey.clock(of: $0, against: clock)
        }.flatMap(\.clocks)
    }

    /// The partitions of the group and transaction coordinators that their leaders have not loaded.
    ///
    /// Brokers that do not respond, and ids that this user may not describe, are left out.
    package func unloadedCoordinators(
        in metadata: ClusterMetadata
    ) async throws -> [(broker: BrokerID, partition: TopicPartition)] {
        let groups = try await survey(HealthSurvey.groupCoordinators, metadata)
        let transactions = try await survey(HealthSurvey.transactionCoordinators, metadata)
        return (groups + transactions).flatMap(\.unloaded)
    }

    private func survey<Request>(_ probe: CoordinatorProbe<Request>, _ metadata: ClusterMetadata)
        async throws -> [ClusterFacts]
    {
        guard let partitions = try? metadata.topic(probe.topic).partitions, !partitions.isEmpty
        else {
            return []
        }
        let questions = probe.questions(for: partitions.map { ($0.index, $0.leader) })
        return try await survey(by: deadline) { questions[$0] }
    }

    /// What each broker responds to its question, if it has one.
    ///
    /// - Parameter retries: whether a request that fails is sent again.
    private func survey<Request>(
        by deadline: MonotonicTime, retries: Bool = false,
        _ question: @escaping @Sendable (BrokerID) -> HealthQuestion<Request>?
    ) async throws -> [ClusterFacts] {
        try await askBrokers(by: deadline) { share -> Outcome<[ClusterFacts]> in
            guard let question = question(share.broker) else { return .success([]) }
            var facts = ClusterFacts()
            do {
                let response = try await share.connection.call(question.request, by: deadline)
                question.record(response, &facts)
            } catch {
                if retries { throw error }
            }
            return .success([facts])
        }.elements
    }
}
