internal import ApusPrimitives
internal import LogCore

extension EventLog {
    /// Resets a job that is not running, so that its next run begins at the earliest records with an empty
    /// state.
    ///
    /// It deletes the job's positions, its state, all topics and positions of its re-key steps, and the
    /// copies in `stateDirectory`. That includes inputs and steps which the job had earlier, if it has
    /// state. Its output, its late records and its dead letters stay, so the next run appends them again.
    ///
    /// If the call fails, call it again. Until then a job with state refuses to run, unless nothing has
    /// been deleted yet.
    ///
    /// - Throws: `invalidArgument` while an instance runs. On a cluster, one that was killed or has
    ///   another `instance` name counts as running until `session.timeout.ms` has passed. One with
    ///   this log's name that is busy for seconds shows only if it has this log's `stateDirectory` too.
    public func reset(_ job: StreamJob) async throws {
        for action in try await resetActions(for: job) {
            try Task.checkCancellation()
            try await action()
        }
    }

    /// What `reset` does, in order. It may end after any of them.
    ///
    /// The job's own state is marked first and deleted last. So it refuses every run in between, and it
    /// still names the removed steps for the next attempt.
    package func resetActions(for job: StreamJob) async throws
        -> [@Sendable () async throws -> Void]
    {
        _ = try Self.checked(job.name)
        guard job.status.phase == .stopped else {
            throw EventLogError(.invalidArgument, "\(job.name) is running; stop it first")
        }
        try await backend.requireReachable(for: job.name)
        let owned = try await JobBelongings(job, backend)
        let (last, steps, stages) = (owned.stages[0], owned.stages.dropFirst(), owned.stages)
        let requireStopped: @Sendable () async throws -> Void = {
            try await backend.requireStopped(stages, instance: instance)
        }
        var actions = [requireStopped]
        actions.append { try await CopyStore.removeAll(of: stages.map(\.name), in: self) }
        if let partitions = owned.statePartitions[last.name] {
            let mark = NewRecord(
                RecordBytes(UnfinishedReset.encode(steps: owned.stepTopics)),
                key: RecordBytes(StateKey.job(.shape)))
            actions.append {
                var output = EventOutput()
                for number in 0..<partitions {
                    output.append([mark], to: Place(last.stateTopic, number))
                }
                // On a cluster, a transaction would need an ACL for an id that is not the job's.
                guard backend.store != nil else { return try await backend.append(output) }
                try await backend.commit(output, instance: nil)
            }
            // An instance that has started meanwhile may have loaded its state without the mark.
            actions.append(requireStopped)
        }
        func clear(_ stage: StageInputs) {
            actions.append { try await backend.forgetPositions(stage) }
            guard owned.statePartitions[stage.name] != nil else { return }
            actions.append { try await backend.delete(stage.stateTopic) }
        }
        steps.forEach(clear)
        for topic in owned.stepTopics { actions.append { try await backend.delete(topic) } }
        clear(last)
        return actions
    }
}
