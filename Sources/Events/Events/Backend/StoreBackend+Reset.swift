internal import LogCore

extension StoreBackend {
    func requireStopped(_ stages: [StageInputs], instance: String?) async throws {
        for stage in stages where isClaimed(stage.topics + [stage.stateTopic], as: stage.name) {
            throw EventLogError(.invalidArgument, "\(stage.name) is running; stop it first")
        }
    }

    /// A cursor cannot forget one topic. If it has others, it goes back to the earliest records instead.
    func forgetPositions(_ stage: StageInputs) async throws {
        try await base.perform {
            let cursor = try base.cursor(named: stage.name)
            let read = try base.topics().filter { topic in
                try topic.partitions.contains { try cursor.position(of: $0) != nil }
            }
            let own = read.filter { stage.topics.contains($0.name) }
            if own.count == read.count { return try cursor.delete() }
            for topic in own {
                try cursor.reset(to: .earliest, in: topic)
                try cursor.forgetState(in: topic)
                try cursor.passLostRecords(in: topic)
            }
        }
    }

    func delete(_ topic: String) async throws {
        try await base.perform {
            do { try base.deleteTopic(topic) } catch LogStoreError.unknownTopic {}
        }
    }
}
