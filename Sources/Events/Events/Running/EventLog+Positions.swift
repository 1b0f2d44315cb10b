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
        let offsets = try await existingOffsets(of: topic.name, at: position)
        try await move(try await readers(of: topic.name, under: name), in: topic.name, to: offsets)
    }

    /// Moves a job that is not running, in all partitions of a topic that it or one of its steps reads.
    /// The job need not have run before.
    ///
    /// - Throws: as the form with a name, and `invalidArgument` if the job does not read the topic.
    public func reset<Key, Value>(
        _ job: StreamJob, in topic: EventTopic<Key, Value>, to position: ReadPosition
    ) async throws {
        try job.validate()
        let offsets = try await existingOffsets(of: topic.name, at: position)
        let stages = try await JobStage(job, isStep: false, backend).all.filter {
            $0.ordinaryInputs.contains(topic.name)
        }
        if stages.isEmpty {
            throw EventLogError(.invalidArgument, "the job \(job.name) does not read \(topic.name)")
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
        try await move(readers, in: topic.name, to: offsets)
    }

    /// Lets a consumer, a transform or a job go on without the records that were deleted before it had
    /// read them, as by retention. It keeps its position in all other partitions, so it repeats nothing.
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
            // The state may be older than the positions, or the positions may have expired.
            let starts = try await backend.offsets(of: topic.name, at: .earliest)
            try await noteReset(of: reader, in: topic.name, to: starts, skipsOnlyDeleted: true)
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

    private func existingOffsets(of topic: String, at position: ReadPosition) async throws
        -> [Int64]
    {
        if case .offset(let offset) = position {
            let starts = try await backend.offsets(of: topic, at: .earliest)
            let ends = try await backend.offsets(of: topic, at: .latest)
            guard zip(starts, ends).allSatisfy({ $0 <= offset && offset <= $1 }) else {
                throw EventLogError(
                    .offsetOutOfRange, "a partition of \(topic) has no offset \(offset)")
            }
        }
        return try await backend.offsets(of: topic, at: position)
    }

    private func move(_ readers: [Reader], in topic: String, to offsets: [Int64]) async throws {
        for reader in readers {
            try await backend.setPositions(of: reader.name, in: topic, to: offsets)
            try await noteReset(of: reader, in: topic, to: offsets, skipsOnlyDeleted: false)
        }
    }

    /// Tells a job's state that these offsets were chosen on purpose.
    private func noteReset(
        of reader: Reader, in topic: String, to offsets: [Int64], skipsOnlyDeleted: Bool
    ) async throws {
        if reader.statePartitions == 0 { return }
        let id = try await backend.describe(topic).id
        var output = EventOutput()
        for (number, offset) in offsets.prefix(reader.statePartitions).enumerated() {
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
