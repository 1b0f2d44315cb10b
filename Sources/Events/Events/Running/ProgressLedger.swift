internal import ApusPrimitives
internal import ApusRecordFormat
internal import LogCore

/// Keeps the `StageProgress` of the partitions of one assignment. It checks them at the load, and adds
/// them to each commit. After a commit that has failed it is dropped, with the assignment.
final class ProgressLedger {
    private typealias Warning = (effect: ProgressWarning, message: String)

    private let stage: JobStage
    private let run: JobRun
    private let logs: StateLogs
    private let inbox: Inbox
    private var evidence: [Place: InputEvidence] = [:]
    /// By partition number.
    private var stored: [Int: StoredProgress] = [:]
    private var resumed: [Place: InputProgress] = [:]
    private var watch: OutputWatch
    /// Whether the next commit stores the progress of all partitions, because an output has changed.
    private var rewritesAll = false
    /// nil until the whole state topic has been searched.
    private var isKnownToBeRestored: Bool?

    private var backend: any EventBackend { run.log.backend }

    /// Reads the logs' starts and then the positions. The state is loaded next, and the ends come last.
    /// In that order they agree, even if another instance has taken the partitions over meanwhile.
    nonisolated(nonsending) init(
        _ stage: JobStage, of run: JobRun, _ logs: StateLogs, _ inbox: Inbox
    ) async throws {
        self.stage = stage
        self.run = run
        self.logs = logs
        self.inbox = inbox
        watch = OutputWatch(run.log.backend, run.firstEnds)
        evidence = try await stage.evidence(in: inbox.queues.map(\.place), backend)
    }

    private func places(of topic: String) -> [Place] {
        inbox.queues.map(\.place).filter { $0.topic == topic }
    }

    // MARK: At the load

    /// Returns the offsets at which the inputs resume, or throws if the results would be wrong.
    nonisolated(nonsending) func reconcile(_ stored: [Int: StoredProgress], _ feed: any WorkFeed)
        async throws -> [Place: Int64]
    {
        self.stored = stored
        if stored.isEmpty { return [:] }
        #if APUS_SABOTAGE || DEBUG
        if run.runtime.ignoresProgress { return trustPositions() }
        #endif
        let isRestored = stored.values.contains { $0.progress.isFromOtherTopic(than: logs.topicID) }
        let isWholeStateEmpty = stored.values.allSatisfy(\.isEmpty)
        let ends = try await feed.ends(of: inbox.queues.map(\.place), includingOpen: true)
        for place in inbox.queues.map(\.place) {
            guard var one = evidence[place], let state = stored[place.partition] else { continue }
            one.add(state, for: place.topic)
            (one.isStateRestored, one.isWholeStateEmpty) = (isRestored, isWholeStateEmpty)
            one.end = ends[place] ?? .max
            if one.verdict == .refuse(.lostState), try await isRestoredInAnyPartition() {
                one.isStateRestored = true
            }
            try await one.readLog(at: place, backend)
            evidence[place] = one
        }
        try await findTruncations(feed)
        let mayRepeat = evidence.values.contains(where: \.isStateRestored)
        let warnings = try stage.job.inputs.flatMap { try judge($0.topic, isOfStep: $0.isOfStep) }
        try await requireAllTombstones()
        for (warning, message) in warnings + (await checkOutputs(isStateRestored: mayRepeat)) {
            run.warn(warning, message)
        }
        return resumed.mapValues(\.next)
    }

    private nonisolated(nonsending) func requireAllTombstones() async throws {
        for (place, progress) in resumed.sorted(by: { $0.key < $1.key }) {
            let isStale = try await evidence[place]?.mayHaveMissedTombstones(
                at: place, from: progress.next, state: Place(logs.topic, place.partition), backend)
            guard isStale == true else { continue }
            throw EventLogError(
                .offsetOutOfRange,
                "it was away for longer than \(place.topic) keeps its tombstones; start again with log.reset(job)",
                refusal: .staleRows)
        }
    }

    /// An empty partition cannot say whether its topic was restored or created again, but the first
    /// progress in another one can. Later progress may be from an instance that has gone on already.
    private nonisolated(nonsending) func isRestoredInAnyPartition() async throws -> Bool {
        if let isKnownToBeRestored { return isKnownToBeRestored }
        let starts = try await backend.offsets(of: logs.topic, at: .earliest)
        let ends = try await backend.offsets(of: logs.topic, at: .latest)
        let (key, topicID) = (StoredProgress.key(.progress), logs.topicID)
        var isFound = false
        for (number, (start, end)) in zip(starts, ends).enumerated() where start < end && !isFound {
            try await backend.scan(start..<end, of: Place(logs.topic, number)) { record in
                guard record.key == key, let value = record.value else { return true }
                let progress = try? StageProgress(stored: value.bytes)
                isFound = progress?.isFromOtherTopic(than: topicID) == true
                return false
            }
        }
        isKnownToBeRestored = isFound
        return isFound
    }

    /// It comes after the logs were read, so that it explains whatever they lacked.
    private nonisolated(nonsending) func findTruncations(_ feed: any WorkFeed) async throws {
        let truncations = try await feed.truncations(in: Array(evidence.keys), taken: [:])
        for (place, one) in evidence.sorted(by: { $0.key < $1.key }) {
            evidence[place]?.truncation = truncations[place]
            // A position without a leader epoch does not show it, but the gap of a known loss does.
            guard truncations[place] == nil, one.isSameTopic, one.lastRecord == .absent,
                let last = one.stored?.last
            else { continue }
            let gaps = try await backend.gaps(of: place.topic, below: [place.partition: one.end])
            evidence[place]?.truncation =
                gaps[place.partition]?.ranges.first { $0.contains(Offset(last.offset)) }?
                .lowerBound.rawValue
        }
    }

    /// Returns the warnings.
    private func judge(_ topic: String, isOfStep: Bool) throws -> [Warning] {
        var warnings: [Warning] = []
        for place in places(of: topic) {
            switch evidence[place]?.verdict {
            case .resume(let progress, let warning):
                resumed[place] = progress
                if let warning {
                    warnings.append(
                        (warning.effect, warning.message(job: run.job.name, topic: topic)))
                }
            case .refuse(let refusal):
                let all = places(of: topic).filter { evidence[$0]?.verdict == .refuse(refusal) }
                throw refusal.error(
                    job: run.job.name, stage: stage.job.name, places: all, isOfStep: isOfStep)
            case nil: continue
            }
        }
        return warnings
    }

    /// Returns the warnings.
    private nonisolated(nonsending) func checkOutputs(isStateRestored: Bool) async -> [Warning] {
        let all = stored.sorted { $0.key < $1.key }.flatMap {
            $0.value.progress.outputs.map { ($0.key, $0.value) }
        }
        let newest = Dictionary(all) { $0.size < $1.size ? $1 : $0 }
        var warnings: [Warning] = []
        for (topic, output) in newest.sorted(by: { $0.key < $1.key }) {
            let isOlder = await watch.check(topic, against: output)
            if watch.outputs[topic] != output { rewritesAll = true }
            guard isOlder else { continue }
            let message =
                "\(topic) lacks results that the job \(run.job.name) has written, because it has lost "
                + "records, or was restored or created again; if the inputs still have all their "
                + "records, log.reset(job) makes it write all results again"
            warnings.append((.lacksResults(topic: topic), message))
        }
        // The state cannot know which topics the job has written to since.
        if isStateRestored {
            let message =
                "the state of the job \(run.job.name) has been restored, so the job repeats any "
                + "results that it has written since that backup"
            warnings.append((.repeatsResults, message))
        }
        return warnings
    }

    #if APUS_SABOTAGE || DEBUG
    /// Goes on at the later of the two positions, and checks nothing.
    private func trustPositions() -> [Place: Int64] {
        for (place, one) in evidence {
            let own = stored[place.partition]?.progress.inputs[place.topic]
            let known = own?.topicID == one.topicID ? own?.next : nil
            let next = max(one.committed?.offset ?? one.start, known ?? 0, one.firstWanted)
            resumed[place] = InputProgress(topicID: one.topicID, next: next)
        }
        return resumed.mapValues(\.next)
    }
    #endif

    /// The ends that the partitions of compacted tables had at the load, if they have a backlog.
    nonisolated(nonsending) func compactedBacklogs() async throws -> [Place: Int64] {
        var ends: [Place: Int64] = [:]
        for input in stage.job.inputs where input.isTable && !input.isOfStep {
            let behind = places(of: input.topic).filter { resumed[$0]?.next != evidence[$0]?.end }
            guard !behind.isEmpty, try await backend.isCompacted(input.topic) == true else {
                continue
            }
            for place in behind { ends[place] = evidence[place]?.end }
        }
        return ends
    }

    // MARK: At a commit

    /// Adds the progress of each partition that has changed to the output of a round.
    nonisolated(nonsending) func seal(_ output: inout EventOutput) async {
        await watch.add(output.parts.filter { !run.ownTopics.contains($0.topic) })
        let changed = Set(output.parts.filter { $0.topic == logs.topic }.compactMap(\.partition))
        let queues = Dictionary(grouping: inbox.queues, by: \.place.partition)
        for number in stored.keys.sorted() {
            guard var state = stored[number] else { continue }
            var next = state.progress
            for queue in queues[number] ?? []
            where queue.position > 0 || next.inputs[queue.place.topic] != nil {
                next.inputs[queue.place.topic] = progress(of: queue)
            }
            let isOutdated = next.commit > 0 && (rewritesAll || next.stateTopicID != logs.topicID)
            guard
                changed.contains(number) || next != state.progress || isOutdated
                    || !state.resets.isEmpty
            else { continue }
            next.stateTopicID = logs.topicID
            next.outputs = watch.outputs
            let records = state.advance(to: next, at: run.runtime.wallTime)
            output.enclose(Place(logs.topic, number), between: records.first, and: records.last)
            stored[number] = state
        }
        rewritesAll = false
    }

    /// The stamps for the positions that are committed with the output that was sealed last.
    var stamps: [Place: String] {
        inbox.queues.map(\.place).reduce(into: [:]) { stamps, place in
            stamps[place] = InputProgress.stamp(
                of: stored[place.partition]?.progress.inputs[place.topic])
        }
    }

    private func progress(of queue: Inbox.InputQueue) -> InputProgress? {
        guard var progress = resumed[queue.place] else { return nil }
        progress.next = queue.position
        guard let last = queue.lastRemoved else { return progress }
        progress.first = progress.first ?? queue.firstArrived
        progress.last = last
        return progress
    }
}
