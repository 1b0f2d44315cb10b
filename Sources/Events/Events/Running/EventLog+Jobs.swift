internal import LogCore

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
        while true {
            do { return try await runOnce(job, until: stop) } catch let error as EventLogError {
                // The state has a value that the codec is not prepared for, such as one of an older
                // schema. Handlers cannot wait, so the job starts again from its last commit.
                guard let remedy = error.codecRemedy else { throw error }
                try await backend.persist {
                    try await remedy()
                    return true
                }
            }
        }
    }

    private func runOnce(_ job: StreamJob, until stop: StopPoint) async throws {
        let (name, topics) = (try Self.checked(job.name), job.inputs.map(\.topic))
        if let mistake = job.mistake ?? (topics.isEmpty ? "it has no input" : nil) {
            throw EventLogError(.invalidArgument, "the job \(name) cannot run: \(mistake)")
        }
        if job.futureTolerance ?? .zero < .zero {
            throw EventLogError(
                .invalidArgument, "the futureTolerance of the job \(name) is negative")
        }
        let sideTopics = (job.clocked.map(\.lateTopic) + [job.deadLetters]).compactMap(\.self)
        if !job.stateNames.isEmpty {
            try StateLogs.requireAbsent(of: name, from: topics + sideTopics)
            try await requireState(of: name, reading: topics)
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
        for topic in sideTopics {
            try await ensureSideTopic(topic, partitions: partitions, sources: topics)
        }
        let logs =
            job.stateNames.isEmpty
            ? nil : try await StateLogs(job: name, partitions: partitions, in: self)
        do {
            try await backend.work(
                WorkRequest(topics: topics, name: name, instance: instance),
                preparing: job.preparations
            ) { feed in
                let runner = JobRunner(job, inputs: facts, logs) { [backend] in
                    backend.reportStall($0)
                }
                var loop = WorkLoop(feed, runner, until: stop)
                try await loop.run { try await runner.round(&$0) }
            }
        } catch {
            await logs?.close()
            throw error
        }
        await logs?.close()
    }

    /// Throws if the job is past the start of an input and has no state topic. It would go on with
    /// wrong results.
    private func requireState(of name: String, reading topics: [String]) async throws {
        let state = StateLogs.topic(of: name)
        func exists() async throws -> Bool {
            do { _ = try await backend.describe(state) } catch let error as EventLogError
                where error.kind == .unknownTopic
            {
                return false
            }
            return true
        }
        if try await exists() { return }
        var hasBegun = false
        for topic in topics where !hasBegun {
            let starts = try await backend.offsets(of: topic, at: .earliest)
            let positions = try await backend.positions(of: name, in: topic)
            hasBegun = starts.enumerated().contains { positions[$0] ?? 0 > $1 }
        }
        guard hasBegun else { return }
        // Another instance may have created it just now, and one broker may not know that yet.
        for _ in 0..<10 {
            try await Task.sleep(for: .milliseconds(100))
            if try await exists() { return }
        }
        throw EventLogError(
            .unknownTopic,
            "the job \(name) has positions, but its state \(state) is missing; reset it to .earliest, "
                + "or to go on with an empty state, ensure that topic with .newestPerKey")
    }
}
