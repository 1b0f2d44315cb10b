internal import ApusPrimitives
internal import LogCore

/// Loads the partitions of a stage's state at the start of an epoch, and refuses those that the job
/// cannot go on with.
struct StageLoader: Sendable {
    let stage: JobStage
    let run: JobRun

    /// What a job that has stored no shape is known to have read, of what its steps read now.
    func formerShape() async throws -> JobShape {
        let moved = Set(stage.upstreamInputs).subtracting(stage.ordinaryInputs).sorted()
        let begun = try await run.log.backend.begunPlaces(of: stage.job.name, in: moved)
        return JobShape(of: stage.job.name, inputs: Set(begun.map(\.topic)).sorted())
    }

    /// Blocks.
    func share(_ number: Int, in log: LogPartition, for context: JobContext) throws -> JobShare {
        let limit = context.recordLimits[StateLogs.topic(of: stage.job.name)]
        let memory = PartitionState.Memory(
            cacheBytes: run.runtime.limits.cacheBytes / stage.partitions,
            scanBytes: run.runtime.limits.scanBytes / stage.partitions)
        let state = PartitionState(
            log, limit: limit.map { $0 - 32 } ?? .max, memory)
        let share = try JobShare(
            stage.job, number: number, log: log, state: state, run.runtime)
        if let former = share.partitionsAtBirth, former < stage.partitions, !stage.mayGrow {
            throw EventLogError(
                .partitionsDiffer,
                "the state of the job \(stage.job.name) was made for \(former) partitions, and now has "
                    + "\(stage.partitions); \(StateLogs.afterGrowth)")
        }
        try context.placement?.load(share)
        if stage.isStep {
            share.outbox = try Outbox(
                of: stage.job.name, upstream: number, partitions: stage.outputPartitions, in: state)
            share.turn = share.outbox?.storedTurn ?? 0
        }
        return share
    }

    /// Throws unless the job's shape may follow the one that the partition has stored, or else `former`.
    /// Blocks.
    func adoptShape(in share: JobShare, former: JobShape) throws {
        let stored = try share.state.get(StateKey.job(.shape))
        let (shape, dropped) = try run.shape.following(try stored.map(JobShape.init) ?? former)
        if shape.stored != stored { share.unsavedShape = shape.stored }
        if dropped.isEmpty { return }
        run.warnings.warn(
            .shape,
            "the job \(stage.job.name) no longer declares \(dropped.joined(separator: ", ").printable); "
                + "what is stored there stays unused, and a new name starts empty")
    }

    /// Throws if the state has lost partitions that the job's positions were committed with.
    ///
    /// - Parameter numbers: the partitions whose state has nothing of the job.
    /// - Returns: false if another instance has taken one of them over since it was loaded.
    func requireNothingLost(in numbers: Set<Int>, of logs: StateLogs?) async throws -> Bool {
        guard let logs, !numbers.isEmpty else { return true }
        let (backend, name) = (run.log.backend, stage.job.name)
        let marked = try await stage.placesReadWithState(backend)
            .filter { numbers.contains($0.partition) }
        let begun =
            try await backend.begunPlaces(of: name, in: stage.ordinaryInputs)
            .filter { numbers.contains($0.partition) } + marked
        guard let place = begun.first else { return true }
        // Only a state that is read after the positions must have what was committed with them.
        for number in Set(begun.map(\.partition)).sorted() {
            if try await hasBirth(partition: number, of: logs.topic) { return false }
        }
        let state = StateLogs.topic(of: name)
        if marked.isEmpty {
            run.warnings.warn(
                .emptyState,
                "the job \(name) goes on in the middle of \(place.topic), and its state \(state) is "
                    + "empty; if that topic was created again, start again with log.reset(job)")
            return true
        }
        throw EventLogError(
            .unknownTopic,
            "the job \(name) has positions, but its state \(state) has been created again; start again "
                + "with log.reset(job), or to go on with an empty state, reset the job's name in each input"
        )
    }

    /// It reads the topic itself. Loading the partition again could replace the copy that is in use.
    private func hasBirth(partition: Int, of topic: String) async throws -> Bool {
        var isFound = false
        let key = RecordBytes(StateKey.job(.birth))
        let request = ReadRequest(
            topic: topic, start: .state(partition: partition, from: nil), stop: .end)
        try await run.log.backend.read(request) { feed in
            while !isFound, let records = try await feed.next(limit: nil) {
                isFound = records.contains { $0.key == key }
            }
        }
        return isFound
    }
}
