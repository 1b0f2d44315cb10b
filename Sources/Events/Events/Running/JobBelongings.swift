internal import ApusPrimitives
internal import LogCore

/// The stages and topics that a job has now or has had. A topic is the job's by its contents, because a
/// program may have one of its own with such a name.
struct JobBelongings: Sendable {
    /// The job itself comes first.
    private(set) var stages: [StageInputs] = []
    /// By stage, for those whose state topic exists and is their own.
    private(set) var statePartitions: [String: Int] = [:]
    private(set) var stepTopics: [String] = []
    private let backend: any EventBackend

    init(_ job: StreamJob, _ backend: any EventBackend) async throws {
        self.backend = backend
        let declared = job.stages
        let ordinary = declared.flatMap(\.inputs).filter { !$0.isOfStep }.map(\.topic)
        let foreign = ordinary + declared.flatMap(\.sideTopics)
        let own = try await contents(
            of: job.name, isExpected: !job.ownTopics.isEmpty, foreign: foreign)
        let names = Set(declared.dropFirst().map(\.name)).union(own?.steps ?? []).sorted()
        for name in [job.name] + names {
            let isStep = name != job.name
            let state =
                isStep ? try await contents(of: name, isExpected: true, foreign: foreign) : own
            var topics = declared.first { $0.name == name }?.inputs.map(\.topic) ?? []
            // Before it had steps, and so a stored shape, the job may have read their inputs itself.
            if !isStep { topics += ordinary }
            let all = Set(topics).union(own?.inputs[name] ?? []).union(state?.inputs[name] ?? [])
            stages.append(
                StageInputs(name: name, stateTopic: StateLogs.topic(of: name), topics: all.sorted())
            )
            statePartitions[name] = state?.partitions
            guard isStep, !foreign.contains(name) else { continue }
            if own?.steps.contains(name) == true {
                stepTopics.append(name)
            } else if try await holdsParcels(name) {
                stepTopics.append(name)
            }
        }
    }

    private struct StateContents {
        let partitions: Int
        /// By stage.
        var inputs: [String: Set<String>] = [:]
        var steps: Set<String> = []

        /// Returns whether the record is one that only a job writes.
        mutating func add(_ record: LogRecord, of stage: String) throws -> Bool {
            guard let key = record.key?.bytes, !key.isEmpty, key[0] == 0,
                let value = record.value?.bytes
            else { return false }
            switch StateKey.job.kind(of: key) {
            case .position?, .reset?:
                let topic = String(decoding: try StateKey.job.key(of: key).array, as: UTF8.self)
                guard EventLogError(checking: topic) == nil else { return false }
                inputs[stage, default: []].insert(topic)
            case .progress? where key == StateKey.job(.progress):
                guard let progress = try? StageProgress(stored: value) else { return false }
                inputs[stage, default: []].formUnion(progress.inputs.keys)
            case .shape? where key == StateKey.job(.shape):
                // A damaged shape must not prevent the reset, which is the way out.
                let declarations = (try? JobShape(stored: value))?.declarations ?? []
                for one in declarations where one.kind.isTopic {
                    inputs[one.stage, default: []].insert(one.name)
                }
                let names =
                    UnfinishedReset.steps(in: value)
                    ?? declarations.filter { $0.kind == .step }.map(\.name)
                steps.formUnion(names.filter { $0.hasPrefix("\(stage)-rekey-") })
            default: return key == StateKey.job(.birth) || key == StateKey.job(.commitStart)
            }
            return true
        }
    }

    /// nil if the stage's state topic is missing, or is not its own.
    ///
    /// - Parameter isExpected: whether the stage has state. An empty topic is its own then.
    private func contents(of stage: String, isExpected: Bool, foreign: [String]) async throws
        -> StateContents?
    {
        let topic = StateLogs.topic(of: stage)
        guard !foreign.contains(topic), let facts = try await describe(topic) else { return nil }
        var (contents, isOwn, isEmpty) = (StateContents(partitions: facts.partitions), false, true)
        var isForeign = false
        try await read(topic) { record in
            isEmpty = false
            if try contents.add(record, of: stage) { isOwn = true }
            // Each key of a state has a zero, so a large topic of the program is not read to its end.
            if record.key?.bytes.array.contains(0) != true { isForeign = true }
            return isOwn || isExpected || !isForeign
        }
        if isOwn { return contents }
        // A loss may have taken all the records that show whose it is.
        guard isExpected, !isForeign, try await !backend.deletesRecords(topic) else { return nil }
        if isEmpty { return contents }
        return try await backend.placesWithAcceptedLoss(in: topic).isEmpty ? nil : contents
    }

    /// Whether the topic exists, and is empty or begins with a parcel.
    private func holdsParcels(_ topic: String) async throws -> Bool {
        guard try await describe(topic) != nil else { return false }
        var isParcel = true
        try await read(topic) { record in
            isParcel = record.value.flatMap { Parcel($0.bytes, offset: record.offset) } != nil
            return false
        }
        return isParcel
    }

    private func describe(_ topic: String) async throws -> TopicFacts? {
        do { return try await backend.describe(topic) } catch let error as EventLogError
            where error.kind == .unknownTopic
        {
            return nil
        }
    }

    /// Reads until `visit` returns false.
    private nonisolated(nonsending) func read(_ topic: String, _ visit: (LogRecord) throws -> Bool)
        async throws
    {
        try await backend.read(ReadRequest(topic: topic, start: .offsets([]), stop: .end)) { feed in
            while let records = try await feed.next(limit: 10_000) {
                guard try records.allSatisfy(visit) else { return }
            }
        }
    }
}
