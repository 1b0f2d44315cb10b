extension EventLog {
    /// The names of all topics, sorted. Those of jobs are included, and those that begin with `__` are not.
    public func topics() async throws -> [String] {
        try await backend.topicNames().filter { EventLogError(checking: $0) == nil }.sorted()
    }

    /// Deletes a topic with its records and its consumers' positions. A missing topic is not an error.
    ///
    /// - Throws: `invalidArgument` for a topic that holds a job's state or its re-keyed records. `reset`
    ///   deletes those, together with the job's positions.
    public func deleteTopic(_ name: String) async throws {
        if let error = EventLogError(checking: name) { throw error }
        if let job = try await job(owning: name) {
            throw EventLogError(
                .invalidArgument,
                "\(name) belongs to the job \(job); to delete all that the job keeps, stop it and call "
                    + "log.reset(StreamJob(\"\(job)\"))")
        }
        try await backend.delete(name)
    }

    private func job(owning topic: String) async throws -> String? {
        let suffix = StateLogs.topic(of: "")
        let stage = topic.hasSuffix(suffix) ? String(topic.dropLast(suffix.count)) : topic
        for name in StreamJob.possibleNames(ofStage: stage)
        where name != topic && EventLogError(checking: name, limit: 200) == nil {
            let owned = try await JobBelongings(StreamJob(name), backend)
            let states = owned.statePartitions.keys.map { StateLogs.topic(of: $0) }
            if (states + owned.stepTopics).contains(topic) { return name }
        }
        return nil
    }
}

extension StreamJob {
    /// The jobs that may have a stage of this name, the shortest name first. The last is the stage's own.
    package static func possibleNames(ofStage stage: String) -> [String] {
        stage.indices.filter { stage[$0...].hasPrefix("-rekey-") }.map { String(stage[..<$0]) } + [
            stage
        ]
    }
}
