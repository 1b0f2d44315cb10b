internal import ApusClient
package import ApusEvents
internal import ApusPrimitives
internal import ApusWireProtocol
internal import LogCore

extension KafkaBackend {
    /// A named instance stays in its group when it stops, and nothing tells it from one that runs. So
    /// the log's own is removed, and one that runs comes back after its next heartbeat.
    package func requireStopped(_ stages: [StageInputs], instance: String?) async throws {
        let kafka = try session.kafka
        var found = try await members(of: stages, instance: instance)
        if found.isEmpty { return }
        if found.allSatisfy({ $0.ownID != nil || !$0.isCertain }) {
            for member in found {
                guard let id = member.ownID else { continue }
                try await translating {
                    try await kafka.remove(instances: [id], from: member.group)
                }
            }
            let heartbeat = min(kafka.settings.consumer.heartbeatInterval, .seconds(3600))
            try await runtime.sleep(milliseconds: heartbeat.wholeMilliseconds + 1000)
            found = try await members(of: stages, instance: instance)
        }
        guard let running = found.first(where: { $0.ownID == nil }) ?? found.first else { return }
        throw EventLogError(
            .invalidArgument,
            "\(running.group) is running, as the member \(running.id); stop all instances first. One "
                + "that was killed, or has a name, counts until session.timeout.ms has passed")
    }

    private struct Member {
        let group: String
        let id: String
        /// Its instance id, if it is this log's.
        let ownID: String?
        /// False in a group that is rebalancing, where it may be a consumer of other topics.
        let isCertain: Bool
    }

    private func members(of stages: [StageInputs], instance: String?) async throws -> [Member] {
        let kafka = try session.kafka
        var found: [Member] = []
        for stage in stages {
            let described = try await translating { try await kafka.describe(group: stage.name) }
            guard let group = described else { continue }
            for member in group.members
            where group.isRebalancing || ShapeGate.shape(member) != nil
                || member.topics?.contains(where: stage.topics.contains) == true
            {
                found.append(
                    Member(
                        group: stage.name, id: member.id,
                        ownID: member.id(ofInstance: instance, reading: stage.topics),
                        isCertain: !group.isRebalancing))
            }
        }
        return found
    }

    package func forgetPositions(_ stage: StageInputs) async throws {
        let (kafka, name) = (try session.kafka, stage.name)
        try await translating {
            let stored = try await kafka.offsetMetadata(of: name)
            let topics = Set(stage.topics + StateMark.partitions(in: stored).map(\.topic))
            let own = stored.keys.filter { topics.contains($0.topic) }.sorted()
            if own.count == stored.count {
                do { return try await kafka.admin.deleteGroup(name) } catch let error as KafkaError
                {
                    if error.kind == .notFound { return }
                    // A consumer of the same name is running, and has not committed anything yet.
                    guard error.code == ErrorCode.nonEmptyGroup.rawValue else { throw error }
                }
            }
            if !own.isEmpty { try await kafka.deleteOffsets(of: name, in: own) }
        }
    }

    package func delete(_ topic: String) async throws {
        let session = try session
        do {
            try await translating { try await session.kafka.admin.deleteTopic(topic) }
        } catch let error as EventLogError where error.kind == .unknownTopic {}
        session.memory.update { _ = $0.existing.remove(topic) }
        // A job that starts next must not find the old topic at a broker that does not know yet.
        for _ in 0..<100 {
            guard (try? await session.kafka.admin.describeTopic(topic)) != nil else { return }
            try await runtime.sleep(milliseconds: 50)
        }
    }
}
