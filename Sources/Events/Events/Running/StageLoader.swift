internal import ApusPrimitives
internal import LogCore

/// Loads the partitions of a stage's state at the start of an assignment, and refuses those that the job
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
    func partition(_ number: Int, in log: LogPartition, for context: JobContext) throws
        -> OwnedPartition
    {
        let limit = context.recordLimits[StateLogs.topic(of: stage.job.name)]
        let memory = PartitionState.Memory(
            cacheBytes: run.runtime.limits.cacheBytes / stage.partitions,
            scanBytes: run.runtime.limits.scanBytes / stage.partitions)
        let state = PartitionState(
            log, limit: limit.map { $0 - 32 } ?? .max, memory)
        let owned = try OwnedPartition(
            stage.job, number: number, log: log, state: state, run.runtime)
        if let former = owned.partitionsAtBirth, former < stage.partitions, !stage.mayGrow {
            throw EventLogError(
                .partitionsDiffer,
                "the state of the job \(stage.job.name) was made for \(former) partitions, and now has "
                    + "\(stage.partitions); \(StateLogs.afterGrowth)", refusal: .changedPartitions)
        }
        try context.placement?.load(owned)
        if stage.isStep {
            owned.outbox = try Outbox(
                of: stage.job.name, upstream: number, partitions: stage.outputPartitions, in: state)
            owned.turn = owned.outbox?.storedTurn ?? 0
        }
        return owned
    }

    /// Throws unless the job's shape may follow the one that the partition has stored, or else `former`.
    /// Blocks.
    func adoptShape(in owned: OwnedPartition, former: JobShape) throws {
        let stored = try owned.state.get(StateKey.job(.shape))
        let (shape, dropped) = try run.shape.following(try stored.map(JobShape.init) ?? former)
        if shape.stored != stored { owned.unsavedShape = shape.stored }
        if dropped.isEmpty { return }
        run.warnings.warn(
            .shape,
            "the job \(stage.job.name) no longer declares \(dropped.joined(separator: ", ").printable); "
                + "what is stored there stays unused, and a new name starts empty")
    }

    /// Reads the progress of each partition, and throws if one has only a part of a commit. Blocks.
    ///
    /// Call it before `partition`. The keys of such a state do not fit each other, so it would look damaged.
    func progress(in logs: [(number: Int, log: LogPartition)]) throws -> [Int: StoredProgress] {
        let byNumber = Dictionary(logs.map { ($0.number, $0.log) }) { $1 }
        return try progress(in: logs.map(\.number)) { number, key in
            do { return try byNumber[number]?.newestValue(forKey: key)?.bytes } catch {
                throw EventLogError.wrapping(error)
            }
        }
    }

    /// Likewise, with a function that gives the newest value of a key in a partition.
    func progress(in numbers: [Int], value: (Int, RecordBytes) throws -> Bytes?) throws -> [Int:
        StoredProgress]
    {
        let inputs = stage.job.inputs.map(\.topic)
        var stored: [Int: StoredProgress] = [:]
        for number in numbers {
            stored[number] = try StoredProgress(inputs: inputs) { try value(number, $0) }
        }
        guard let number = stored.filter(\.value.isTorn).keys.min() else { return stored }
        throw EventLogError(
            .offsetOutOfRange,
            "partition \(number) of \(StateLogs.topic(of: stage.job.name)), the state of the job "
                + "\(run.job.name), has only a part of a transaction; restore another backup, or start "
                + "again with log.reset(job)", refusal: .tornState)
    }
}
