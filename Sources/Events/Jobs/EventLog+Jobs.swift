extension EventLog {
    /// Runs a job. Its output, its state and its positions commit together, so each input record takes
    /// effect exactly once.
    ///
    /// On a cluster, instances that run the same job share its partitions, and the state moves with them.
    /// On a store, one runs it and the others wait for it to end. A new job begins at the earliest records.
    ///
    /// - Parameter stop: `.end` includes what the job appends to its own inputs.
    /// - Throws: the error of a handler, or an `EventLogError`, such as `partitionsDiffer`. Outages of
    ///   a cluster are waited out once the job has started. Whatever the error, a later call goes on
    ///   without losing or repeating anything.
    public func run(_ job: StreamJob, until stop: StopPoint = .cancelled) async throws {
        let (name, topics) = (try Self.checked(job.name), job.inputs.map(\.topic))
        if let mistake = job.mistake ?? (topics.isEmpty ? "it has no input" : nil) {
            throw EventLogError(.invalidArgument, "the job \(name) cannot run: \(mistake)")
        }
        var facts: [TopicFacts] = []
        for topic in topics { facts.append(try await backend.describe(topic)) }
        let partitions = facts[0].partitions
        guard facts.allSatisfy({ $0.partitions == partitions }) else {
            let counts = zip(topics, facts).map { "\($0) has \($1.partitions)" }
            throw EventLogError(
                .partitionsDiffer,
                "the inputs of the job \(name) need the same number of partitions, so that equal keys "
                    + "meet: \(counts.joined(separator: ", "))")
        }
        for topic in (job.clocked.map(\.lateTopic) + [job.deadLetters]).compactMap(\.self) {
            try await ensureSideTopic(topic, partitions: partitions, sources: topics)
        }
        let logs =
            job.stateNames.isEmpty
            ? nil : try await StateLogs(job: name, partitions: partitions, in: self)
        do {
            try await backend.work(on: topics, as: name, instance: instance) { feed in
                let runner = JobRunner(job, inputs: facts, logs)
                var loop = WorkLoop(feed, runner, until: stop)
                try await loop.run { try await runner.round(&$0) }
            }
        } catch {
            await logs?.close()
            throw error
        }
        await logs?.close()
    }
}
