internal import ApusPrimitives
public import LogCore

extension EventLog {
    /// Moves a consumer or a job that is not running, in all partitions of a topic.
    ///
    /// A job's name includes its re-key steps, once the job has run. A job with state never handles a
    /// record that its state has already.
    ///
    /// - Throws: `invalidArgument` if it is running, and `offsetOutOfRange` for an offset that one of the
    ///   partitions does not have.
    public func reset<Key, Value>(
        _ name: String, in topic: EventTopic<Key, Value>, to position: ReadPosition
    ) async throws {
        let offsets = try await existingOffsets(of: topic.name, in: nil, at: position)
        try await move(try await readers(of: topic.name, under: name), in: topic.name, to: offsets)
    }

    /// Moves a job that is not running, in all partitions of a topic that it or one of its steps reads.
    /// The job need not have run before.
    ///
    /// - Throws: as the form with a name, and `invalidArgument` if the job does not read the topic.
    public func reset<Key, Value>(
        _ job: StreamJob, in topic: EventTopic<Key, Value>, to position: ReadPosition
    ) async throws {
        try await reset(job, in: topic.name, partitions: nil, to: position)
    }

    /// Like the form without `partitions`. The job keeps its place in all others.
    ///
    /// - Throws: also `invalidArgument` for a partition that the topic does not have.
    public func reset<Key, Value>(
        _ job: StreamJob, in topic: EventTopic<Key, Value>, partitions: [Int],
        to position: ReadPosition
    ) async throws {
        try await reset(job, in: topic.name, partitions: partitions, to: position)
    }

    private func reset(
        _ job: StreamJob, in topic: String, partitions: [Int]?, to position: ReadPosition
    )
        async throws
    {
        try job.validate()
        let offsets = try await existingOffsets(of: topic, in: partitions, at: position)
        let stages = try await JobStage(job, isStep: false, backend).all.filter {
            $0.ordinaryInputs.contains(topic)
        }
        if stages.isEmpty {
            throw EventLogError(.invalidArgument, "the job \(job.name) does not read \(topic)")
        }
        for stage in stages where stage.hasState {
            try await backend.ensure(
                StateLogs.topic(of: stage.job.name), partitions: stage.partitions,
                keeping: .newestPerKey, isState: true)
        }
        let states = try await JobBelongings(job, backend).statePartitions
        let readers = stages.map {
            Reader(name: $0.job.name, statePartitions: states[$0.job.name] ?? 0)
        }
        try await move(readers, in: topic, to: offsets)
    }

    /// Lets a consumer, a transform or a job go on without the records that were deleted before it had
    /// read them, as by retention or `LogStore.acceptLoss`. It keeps its position in all other partitions, so it repeats nothing.
    ///
    /// - Throws: `invalidArgument` if it has to be moved and is running.
    public func skipDeletedRecords<Key, Value>(for name: String, in topic: EventTopic<Key, Value>)
        async throws
    {
        for reader in try await readers(of: topic.name, under: name) {
            let overtaken = try await backend.overtakenStarts(of: reader.name, in: topic.name)
            if !overtaken.isEmpty {
                try await backend.setPositions(of: reader.name, in: topic.name, to: overtaken)
            }
            try await backend.skipAcceptedLosses(in: topic.name, for: reader.name)
            // The state may be older than the positions, or the positions may have expired.
            let starts = try await backend.offsets(of: topic.name, at: .earliest)
            try await noteReset(
                of: reader, in: topic.name, to: Dictionary(zip(0..., starts)) { $1 },
                skipsOnlyDeleted: true)
        }
    }

    /// A consumer, or a stage of a job.
    private struct Reader {
        let name: String
        var statePartitions = 0
    }

    private func readers(of topic: String, under name: String) async throws -> [Reader] {
        let owned: JobBelongings
        do { owned = try await JobBelongings(StreamJob(try Self.checked(name)), backend) } catch let
            error as EventLogError
            where error.kind == .denied
        {
            // A consumer needs no access to a state topic.
            return [Reader(name: name)]
        }
        let names = owned.stages.filter { $0.topics.contains(topic) }.map(\.name)
        return (names.isEmpty ? [name] : names).map {
            Reader(name: $0, statePartitions: owned.statePartitions[$0] ?? 0)
        }
    }

    /// - Parameter partitions: nil for all.
    private func existingOffsets(of topic: String, in partitions: [Int]?, at position: ReadPosition)
        async throws -> [Int: Int64]
    {
        var exact: Int64?
        if case .offset(let offset) = position { exact = offset }
        let offsets = try await backend.offsets(of: topic, at: exact == nil ? position : .earliest)
        let numbers = partitions ?? Array(offsets.indices)
        if let missing = numbers.first(where: { !offsets.indices.contains($0) }) {
            throw EventLogError(.invalidArgument, "\(topic) has no partition \(missing)")
        }
        if let exact {
            let ends = try await backend.offsets(of: topic, at: .latest)
            for (number, (start, end)) in zip(offsets, ends).enumerated()
            where numbers.contains(number) && (exact < start || exact > end) {
                throw EventLogError(
                    .offsetOutOfRange, "a partition of \(topic) has no offset \(exact)")
            }
        }
        return Dictionary(numbers.map { ($0, exact ?? offsets[$0]) }) { $1 }
    }

    private func move(_ readers: [Reader], in topic: String, to offsets: [Int: Int64]) async throws
    {
        for reader in readers {
            try await backend.setPositions(of: reader.name, in: topic, to: offsets)
            try await noteReset(of: reader, in: topic, to: offsets, skipsOnlyDeleted: false)
        }
    }

    /// Tells a job's state that these offsets were chosen on purpose.
    private func noteReset(
        of reader: Reader, in topic: String, to offsets: [Int: Int64], skipsOnlyDeleted: Bool
    ) async throws {
        if reader.statePartitions == 0 { return }
        let id = try await backend.describe(topic).id
        var output = EventOutput()
        for (number, offset) in offsets.sorted(by: <) where number < reader.statePartitions {
            let reset = InputReset(topicID: id, offset: offset, skipsOnlyDeleted: skipsOnlyDeleted)
            output.append(
                [NewRecord(RecordBytes(reset.stored), key: StoredProgress.key(.reset, topic))],
                to: Place(StateLogs.topic(of: reader.name), number))
        }
        do { try await backend.append(output) } catch let error as EventLogError
            where error.kind == .denied && !skipsOnlyDeleted
        {
            // The job then takes it for an operator's reset of its group.
        }
    }
}
