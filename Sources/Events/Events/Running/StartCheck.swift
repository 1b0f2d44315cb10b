internal import ApusPrimitives
internal import LogCore

/// Refuses a job as a whole, before any of its stages begins.
///
/// A `ProgressLedger` checks only the partitions of one stage that this instance has, and a `Channel` finds
/// a gap only when the next parcel arrives. Meanwhile other stages and instances would commit results.
///
/// A usual start reads only the end of each partition of the states. They are read whole if that shows a restore.
struct StartCheck {
    /// How one partition of a state ends.
    private struct Tail: Equatable {
        var progress: StageProgress?
        var hasRecords = false
    }

    /// The newest values of the keys that say how far one partition of a state has come.
    private typealias Values = [Bytes: Bytes]

    private static let wantedKinds: Set<StateKey.Kind> = [
        .progress, .commitStart, .position, .reset, .birth, .shape, .outbox, .channel,
    ]

    private let run: JobRun
    /// The job itself comes first.
    private let stages: [JobStage]
    /// By stage. Names are ASCII.
    private let stateIDs: [String: String]

    private var backend: any EventBackend { run.log.backend }

    init(_ run: JobRun, _ runners: [JobRunner]) {
        self.run = run
        stages = runners.map(\.stage)
        stateIDs = runners.reduce(into: [:]) { $0[$1.stage.job.name] = $1.logs?.topicID }
    }

    /// Throws the job's refusal, or `Outdated` if it cannot tell yet.
    func perform() async throws {
        try await requireNoAcceptedLoss()
        #if APUS_SABOTAGE || DEBUG
        if run.runtime.ignoresProgress { return }
        #endif
        // Otherwise one load checks all of the job.
        guard stages[0].hasState,
            stages.count > 1 || (backend.store == nil && stages[0].partitions > 1)
        else { return }
        do {
            try await requireFittingParts()
        } catch is DecodeError {
            // The load names the state that is damaged.
        } catch let error as EventLogError where error.kind == .unavailable {
            run.warnings.warn(.waiting, "the job \(run.job.name) waits for its state: \(error)")
            throw JobStage.Outdated()
        }
    }

    private func requireNoAcceptedLoss() async throws {
        for stage in stages where stage.hasState {
            let places = try await backend.placesWithAcceptedLoss(in: stage.stateTopic)
            if places.isEmpty { continue }
            throw EventLogError(
                .offsetOutOfRange,
                "the job \(run.job.name) has lost a part of its state in \(places.listed); start again "
                    + "with log.reset(job)", refusal: .lostState)
        }
        for stage in stages {
            for input in stage.job.inputs {
                let places = try await backend.placesWithAcceptedLoss(
                    in: input.topic, aheadOf: stage.job.name)
                if places.isEmpty { continue }
                throw InputEvidence.Refusal.deleted.error(
                    job: run.job.name, stage: stage.job.name, places: places,
                    isOfStep: input.isOfStep)
            }
        }
    }

    private func requireFittingParts() async throws {
        let tails = try await readTails()
        guard try await showsRestore(tails) else { return }
        do {
            try await compareAllParts()
        } catch let error as EventLogError where error.kind != .unavailable {
            // The parts were read one after the other, so they count only if nobody has worked meanwhile.
            // An instance that commits has passed this check.
            let isBusy = try await hasOpenTransaction()
            guard try await readTails() == tails else { return }
            throw isBusy ? JobStage.Outdated() : error
        }
        // Steps begin only when the job itself has committed.
        guard tails[run.job.name]?.contains(where: \.hasRecords) == false,
            tails.values.joined().contains(where: { $0.progress != nil })
        else { return }
        run.warn(
            .repeatsResults,
            "the state of the job \(run.job.name) is empty although its steps have run, so the job "
                + "repeats any results that it has written")
    }

    // MARK: Signs of a restore

    /// By stage and partition. The job's own state is read last, because it is written first.
    private func readTails() async throws -> [String: [Tail]] {
        var tails: [String: [Tail]] = [:]
        for stage in stages.reversed() {
            tails[stage.job.name] = try await readTails(of: stage.stateTopic)
        }
        return tails
    }

    private func readTails(of topic: String) async throws -> [Tail] {
        let starts = try await backend.offsets(of: topic, at: .earliest)
        let ends = try await backend.offsets(of: topic, at: .latest)
        let key = StoredProgress.key(.progress)
        var tails = zip(starts, ends).map { _ in Tail() }
        var searched = Set(tails.indices.filter { starts[$0] < ends[$0] })
        var count: Int64 = 16
        while !searched.isEmpty {
            let offsets = tails.indices.map {
                searched.contains($0) ? max(starts[$0], ends[$0] - count) : ends[$0]
            }
            try await read(topic, from: offsets) { record in
                guard searched.contains(record.partition) else { return }
                tails[record.partition].hasRecords = true
                guard record.key == key, let value = record.value else { return }
                tails[record.partition].progress = try StageProgress(stored: value.bytes)
            }
            searched = searched.filter { tails[$0].progress == nil && offsets[$0] > starts[$0] }
            count = count < 1 << 56 ? count * 64 : .max
        }
        return tails
    }

    /// Whether a topic has another id than a state says, or a state lacks progress that other parts have.
    private func showsRestore(_ tails: [String: [Tail]]) async throws -> Bool {
        for stage in stages {
            let own = tails[stage.job.name] ?? []
            let progress = own.compactMap(\.progress)
            let id = stateIDs[stage.job.name] ?? ""
            if progress.contains(where: { $0.isFromOtherTopic(than: id) }) { return true }
            let blank = own.indices.filter { own[$0].progress == nil }
            if blank.contains(where: { own[$0].hasRecords }) { return true }
            for input in stage.job.inputs {
                let ids = progress.compactMap { $0.inputs[input.topic]?.topicID }
                if ids.contains(where: { $0 != stage.facts[input.topic]?.id }) { return true }
                let hasStepRun = tails[input.topic]?.contains { $0.progress != nil }
                if input.isOfStep, hasStepRun == ids.isEmpty { return true }
                if blank.isEmpty { continue }
                let positions = try await backend.positions(of: stage.job.name, in: input.topic)
                if blank.contains(where: { positions[$0] ?? 0 > 0 }) { return true }
            }
        }
        return false
    }

    private func hasOpenTransaction() async throws -> Bool {
        for stage in stages {
            let (topic, count) = (stage.stateTopic, stage.partitions)
            let stable = try await backend.ends(of: topic, partitions: count, includingOpen: false)
            let ends = try await backend.ends(of: topic, partitions: count, includingOpen: true)
            if stable != ends { return true }
        }
        return false
    }

    // MARK: All parts

    private func compareAllParts() async throws {
        var states: [String: [Values]] = [:]
        var resumed: [Place: Int64] = [:]
        for stage in stages {
            let places = stage.job.inputs.flatMap { input in
                (0..<stage.partitions).map { Place(input.topic, $0) }
            }
            let evidence = try await stage.evidence(in: places, backend)
            let (values, wasRestored) = try await readValues(of: stage)
            states[stage.job.name] = values
            // A change of shape or an unfinished reset explains whatever else does not fit.
            for shape in values.compactMap({ $0[StateKey.job(.shape)] }) where !stage.isStep {
                _ = try run.shape.following(try JobShape(stored: shape))
            }
            let offsets = try await resume(stage, evidence, values, wasRestored: wasRestored)
            resumed.merge(offsets) { $1 }
        }
        for reader in stages {
            for step in reader.steps {
                try await requireAllParcels(
                    of: step.job.name, sent: states[step.job.name] ?? [],
                    received: states[reader.job.name] ?? [], resumingAt: resumed)
            }
        }
    }

    /// - Returns: also whether the first progress of a partition was written to another topic. Later progress may
    ///   be from an instance that has gone on already.
    private func readValues(of stage: JobStage) async throws -> ([Values], wasRestored: Bool) {
        let id = stateIDs[stage.job.name] ?? ""
        var wasRestored = false
        var values = [Values](repeating: [:], count: stage.partitions)
        try await read(stage.stateTopic, from: []) { record in
            guard let key = record.key?.bytes, !key.isEmpty, key[0] == 0,
                let kind = StateKey.job.kind(of: key), Self.wantedKinds.contains(kind),
                values.indices.contains(record.partition)
            else { return }
            if kind == .progress, values[record.partition][key] == nil, let value = record.value,
                try StageProgress(stored: value.bytes).isFromOtherTopic(than: id)
            {
                wasRestored = true
            }
            values[record.partition][key.detached] = record.value?.bytes.detached
        }
        return (values, wasRestored)
    }

    /// Throws what a load of any of the stage's partitions would. Returns where it resumes in its steps' topics.
    private func resume(
        _ stage: JobStage, _ gathered: [Place: InputEvidence], _ values: [Values], wasRestored: Bool
    )
        async throws -> [Place: Int64]
    {
        let stored = try StageLoader(stage: stage, run: run).progress(in: Array(values.indices)) {
            values[$0][$1.bytes]
        }
        let id = stateIDs[stage.job.name] ?? ""
        let isRestored = stored.values.contains { $0.progress.isFromOtherTopic(than: id) }
        let isWholeStateEmpty = stored.values.allSatisfy(\.isEmpty)
        var resumed: [Place: Int64] = [:]
        for input in stage.job.inputs {
            let ends = try await backend.ends(
                of: input.topic, partitions: stage.partitions, includingOpen: true)
            var refused: [(place: Place, refusal: InputEvidence.Refusal)] = []
            for (number, end) in ends.enumerated() {
                let place = Place(input.topic, number)
                guard var one = gathered[place], let state = stored[number] else { continue }
                one.add(state, for: input.topic)
                (one.isStateRestored, one.isWholeStateEmpty) = (isRestored, isWholeStateEmpty)
                one.end = end
                if wasRestored, one.verdict == .refuse(.lostState) { one.isStateRestored = true }
                try await one.readLog(at: place, backend)
                switch one.verdict {
                case .resume(let progress, _): resumed[place] = input.isOfStep ? progress.next : nil
                // Only the member that gets the partition learns whether a truncation explains this.
                case .refuse(.diverged) where one.mayBeTruncated: continue
                case .refuse(let refusal): refused.append((place, refusal))
                }
            }
            guard let first = refused.first?.refusal else { continue }
            throw first.error(
                job: run.job.name, stage: stage.job.name,
                places: refused.filter { $0.refusal == first }.map(\.place),
                isOfStep: input.isOfStep)
        }
        return resumed
    }

    /// Throws unless the step's topic has exactly the parcels that the step has sent and its reader has not received.
    private func requireAllParcels(
        of step: String, sent: [Values], received: [Values], resumingAt resumed: [Place: Int64]
    ) async throws {
        // Committed parcels may lie behind a transaction that is still open.
        let ends = try await backend.ends(of: step, partitions: received.count, includingOpen: true)
        let counts = try sent.map {
            try Outbox.stored($0[StateKey.job(.outbox)], of: step, partitions: received.count)
                .numbers
        }
        var places: [Place] = []
        for (number, (values, end)) in zip(received, ends).enumerated() {
            let place = Place(step, number)
            guard let start = resumed[place] else { continue }
            var next = try sent.indices.map { upstream in
                try Channel.nextNumber(of: step, upstream: upstream) { values[$0] }
            }
            var isInOrder = true
            let isRead = try await backend.scan(start..<max(start, end), of: place) { record in
                // The stage reports a record that is no parcel.
                guard
                    let parcel = record.value.flatMap({ Parcel($0.bytes, offset: record.offset) }),
                    next.indices.contains(parcel.upstream)
                else { return true }
                isInOrder = parcel.number == next[parcel.upstream]
                next[parcel.upstream] += 1
                return isInOrder
            }
            if isRead, !isInOrder || next != counts.map({ $0[number] }) { places.append(place) }
        }
        if places.isEmpty { return }
        throw EventLogError(
            .offsetOutOfRange,
            "the job \(run.job.name) would lose or repeat re-keyed records in \(places.listed), because "
                + "that topic and the states before and after it are from different moments; start again "
                + "with log.reset(job)", refusal: .lostRekeyedRecords)
    }

    private func read(_ topic: String, from offsets: [Int64], _ visit: (LogRecord) throws -> Void)
        async throws
    {
        try await backend.read(ReadRequest(topic: topic, start: .offsets(offsets), stop: .end)) {
            feed in
            while let records = try await feed.next(limit: 10_000) { try records.forEach(visit) }
        }
    }
}
