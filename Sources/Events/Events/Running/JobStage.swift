internal import ApusPrimitives
internal import LogCore

/// A job or one of its re-key steps, with what was found out about its topics when the run began.
struct JobStage: Sendable {
    /// Thrown when a run has to look at its topics again.
    struct Outdated: Error {}

    /// Each partition of a step has a `Channel` to each partition of its reader.
    private static let channelLimit = 1 << 16

    let job: StreamJob
    let isStep: Bool
    /// The stages that write its re-keyed inputs.
    private(set) var steps: [JobStage] = []
    private(set) var partitions = 0
    /// Those of the topic that a step writes.
    private(set) var outputPartitions = 0
    /// The topics that it reads, that the steps upstream read, and that it owns.
    private(set) var facts: [String: TopicFacts] = [:]

    /// Checks the job against its topics, and changes nothing.
    init(_ job: StreamJob, isStep: Bool, _ backend: any EventBackend) async throws {
        (self.job, self.isStep) = (job, isStep)
        let stored = hasState ? try await storedPartitions(backend) : nil
        for topic in ordinaryInputs { facts[topic] = try await backend.describe(topic) }
        if !hasState { try await requireInputsUnreadByFormerSteps(backend) }
        let counts = ordinaryInputs.compactMap { facts[$0]?.partitions }
        guard counts.allSatisfy({ $0 == counts[0] }) else {
            let each = zip(ordinaryInputs, counts).map { "\($0) has \($1)" }
            throw EventLogError(
                .partitionsDiffer,
                "the inputs of the job \(job.name) need the same number of partitions, so that equal "
                    + "keys meet: \(each.joined(separator: ", ")); read those that differ through job.rekey"
            )
        }
        for step in job.inheritingSteps {
            steps.append(try await JobStage(step, isStep: true, backend))
        }
        let widest = steps.map(\.partitions).max() ?? 1
        partitions = counts.first ?? stored ?? min(widest, max(Self.channelLimit / widest, 1))
        if let step = steps.first(where: { $0.partitions * partitions > Self.channelLimit }) {
            throw EventLogError(
                .invalidArgument,
                "the re-key step \(step.job.name) has \(step.partitions) partitions and its reader "
                    + "\(partitions), and their product may be at most \(Self.channelLimit); read all "
                    + "inputs of \(job.name) through job.rekey, which gives it fewer")
        }
        for step in steps { facts.merge(step.facts) { own, _ in own } }
    }

    var ordinaryInputs: [String] { job.inputs.filter { !$0.isOfStep }.map(\.topic) }
    /// The ordinary inputs of all steps upstream.
    var upstreamInputs: [String] { steps.flatMap { $0.ordinaryInputs + $0.upstreamInputs } }
    var isStaged: Bool { isStep || !job.steps.isEmpty }
    var hasState: Bool { isStaged || job.storesPositions || !job.states.isEmpty }
    var stateTopic: String { StateLogs.topic(of: job.name) }
    /// Itself, and then all stages upstream.
    var all: [JobStage] { [self] + steps.flatMap(\.all) }

    /// Nothing in its state belongs to a key, so its keys may move to other partitions.
    var mayGrow: Bool { (isStep || job.storesPositions) && job.states.isEmpty && steps.isEmpty }

    /// The partitions of ordinary inputs whose records can reach this partition.
    func origins(of partition: Int) -> [Place] {
        ordinaryInputs.map { Place($0, partition) } + upstreamPlaces
    }

    var upstreamPlaces: [Place] {
        Set(upstreamInputs).sorted().flatMap { topic in
            (0..<(facts[topic]?.partitions ?? 0)).map { Place(topic, $0) }
        }
    }

    func origin(_ place: Place) -> Origin { Origin(place, topicID: facts[place.topic]?.id ?? "") }

    /// Stands for no partition. Under it a step reports when the clock next makes something due, there or
    /// upstream. It is nil without `quietAfter`, and changes with that, so that older reports do not count.
    var dueOrigin: Origin? {
        let times = all.map { $0.job.quietAfter?.wholeMilliseconds ?? -1 }
        return times.contains { $0 >= 0 } ? Origin(Place("", -2), topicID: "\(times)") : nil
    }

    /// The offset before which it skips a partition's records.
    func firstOffset(in place: Place) -> Int64 {
        guard let start = job.starts[place.topic], start.topicID == facts[place.topic]?.id else {
            return 0
        }
        return start.offsets.dropFirst(place.partition).first ?? 0
    }

    /// What the logs' starts and then the positions say about these partitions of its inputs.
    func evidence(in places: [Place], _ backend: any EventBackend) async throws -> [Place:
        InputEvidence]
    {
        var evidence: [Place: InputEvidence] = [:]
        for input in job.inputs where !places.isEmpty {
            let starts = try await backend.offsets(of: input.topic, at: .earliest)
            let positions = try await backend.committedPositions(of: job.name, in: input.topic)
            for place in places where place.topic == input.topic {
                evidence[place] = InputEvidence(
                    committed: positions[place.partition], topicID: facts[input.topic]?.id ?? "",
                    start: starts.dropFirst(place.partition).first ?? 0, end: .max,
                    firstWanted: firstOffset(in: place), isOfStep: input.isOfStep,
                    isMirrored: job.mirrorsTables && !input.isOfStep)
            }
        }
        return evidence
    }

    // MARK: Starting

    /// The partitions of its state topic; nil if there is none yet. Throws if the stage is past the
    /// start of an input without that topic, because it would go on with wrong results.
    private func storedPartitions(_ backend: any EventBackend) async throws -> Int? {
        let state = StateLogs.topic(of: job.name)
        func count() async throws -> Int? {
            do { return try await backend.describe(state).partitions } catch let error
                as EventLogError where error.kind == .unknownTopic
            {
                return nil
            }
        }
        if let count = try await count() { return count }
        if try await backend.begunPlaces(of: job.name, in: ordinaryInputs).isEmpty,
            try await placesReadWithState(backend).isEmpty
        {
            return nil
        }
        // Another instance may have created it just now, and one broker may not know that yet.
        for _ in 0..<10 {
            try await backend.runtime.sleep(milliseconds: 100)
            if let count = try await count() { return count }
        }
        throw EventLogError(
            .unknownTopic,
            "the job \(job.name) has positions, but its state \(state) is missing; start again with "
                + "log.reset(job), or if it never had a state, ensure that topic with .newestPerKey",
            refusal: .lostState
        )
    }

    /// The partitions whose records are known to have gone into its state, even if they are deleted.
    func placesReadWithState(_ backend: any EventBackend) async throws -> [Place] {
        let marked = try await backend.placesWithState(of: job.name)
        var places: [Place] = []
        for input in job.inputs {
            let positions: [Int: Int64]
            do { positions = try await backend.positions(of: job.name, in: input.topic) } catch let
                error as EventLogError where error.kind == .unknownTopic
            {
                continue
            }
            places += positions.filter { $0.value > 0 }.keys.sorted().map { Place(input.topic, $0) }
                .filter { input.isOfStep || marked.contains($0) }
        }
        return places
    }

    /// A job without state loads no shape, but its last step may have been removed.
    private func requireInputsUnreadByFormerSteps(_ backend: any EventBackend) async throws {
        if backend.store == nil, try await backend.placesWithState(of: job.name).isEmpty { return }
        var new: [String] = []
        for topic in ordinaryInputs
        where try await backend.positions(of: job.name, in: topic).isEmpty { new.append(topic) }
        if new.isEmpty || EventLogError(checking: StateLogs.topic(of: job.name)) != nil { return }
        for step in try await JobBelongings(job, backend).stages.dropFirst() {
            let topics = new.filter(step.topics.contains)
            guard let place = try await backend.begunPlaces(of: step.name, in: topics).first else {
                continue
            }
            throw JobShape.moveError(of: place.topic, from: step.name, to: job.name)
        }
    }

    /// Creates the topics that it and its steps own, except those for their states.
    mutating func createTopics(in log: EventLog) async throws {
        let backend = log.backend
        for topic in job.sideTopics {
            try await log.ensureSideTopic(
                topic, partitions: partitions, sources: ordinaryInputs + upstreamInputs)
        }
        for index in steps.indices {
            let name = steps[index].job.name
            try await backend.ensure(
                name, partitions: partitions, keeping: .forever, isState: false)
            let found = try await backend.describe(name)
            guard found.partitions == partitions else {
                throw EventLogError(
                    .partitionsDiffer,
                    "the inputs of the job \(job.name) have \(partitions) partitions, and its topic "
                        + "\(name) has \(found.partitions); \(StateLogs.afterGrowth)",
                    refusal: .changedPartitions)
            }
            (facts[name], steps[index].facts[name]) = (found, found)
            steps[index].outputPartitions = partitions
            try await steps[index].createTopics(in: log)
        }
        if mayGrow { try await growState(backend) }
    }

    private func growState(_ backend: any EventBackend) async throws {
        let state = StateLogs.topic(of: job.name)
        try await backend.ensure(
            state, partitions: partitions, keeping: .newestPerKey, isState: true)
        // Each broker learns of new partitions in its own time.
        for _ in 0..<50 {
            guard try await backend.describe(state).partitions < partitions else { return }
            try await backend.grow(state, to: partitions)
            try await backend.runtime.sleep(milliseconds: 100)
        }
    }

    // MARK: While it runs

    /// Throws if one of its topics has got more partitions, or has been created again. Records that
    /// arrived before the call are then known to be placed as the state expects.
    func requireUnchanged(state logs: StateLogs, _ backend: any EventBackend) async throws {
        var expected = facts
        expected[logs.topic] = TopicFacts(id: logs.topicID, partitions: partitions)
        let topics = expected.keys.sorted()
        for (topic, found) in zip(topics, try await backend.describe(topics)) {
            guard found.id == expected[topic]?.id else {
                throw EventLogError(
                    .unknownTopic,
                    "\(topic) has been created again while the job \(job.name) was running")
            }
            guard found.partitions > expected[topic]?.partitions ?? 0 else { continue }
            if mayGrow || !ordinaryInputs.contains(topic) { throw Outdated() }
            throw grownError(of: topic)
        }
    }

    func grownError(of topic: String) -> EventLogError {
        EventLogError(
            .partitionsDiffer,
            "\(topic) has got more partitions than the state of the job \(job.name) has; "
                + StateLogs.afterGrowth, refusal: .changedPartitions)
    }
}

extension StreamJob {
    /// The topics for its late records and dead letters.
    var sideTopics: [String] { (clocked.map(\.lateTopic) + [deadLetters]).compactMap(\.self) }

    /// The topics of its steps, and of all states.
    package var ownTopics: [String] {
        let names = stages.map(\.name)
        if names.count == 1, states.isEmpty, !storesPositions { return [] }
        return names.dropFirst() + names.map(StateLogs.topic)
    }

    /// Throws if the program uses one of these topics, which are the job's own, for something else.
    func requireAbsent(_ own: [String], from topics: [String]) throws {
        guard let topic = topics.first(where: own.contains) else { return }
        throw EventLogError(
            .invalidArgument,
            "the job \(name) keeps its state in \(topic), so it cannot read or write that topic; "
                + "give the job another name")
    }

    /// Throws the first mistake in its description or in that of a step.
    func validate() throws {
        let own = ownTopics
        for stage in stages {
            let name = try EventLog.checked(stage.name)
            if let mistake = stage.mistake ?? stage.laterMistake {
                throw EventLogError(.invalidArgument, "the job \(name) cannot run: \(mistake)")
            }
            if stage.futureTolerance ?? .zero < .zero {
                throw EventLogError(
                    .invalidArgument, "the futureTolerance of the job \(name) is negative")
            }
            try requireAbsent(
                own, from: stage.inputs.filter { !$0.isOfStep }.map(\.topic) + stage.sideTopics)
        }
        guard Set(own).count == own.count else {
            throw EventLogError(
                .invalidArgument,
                "two re-key steps of the job \(name) would share a topic; rename one")
        }
        try requireInputsOfEventTimes()
    }

    private func requireInputsOfEventTimes() throws {
        for step in steps { try step.requireInputsOfEventTimes() }
        let read = stages.flatMap(\.inputs).map(\.topic)
        if let topic = timeReaders.keys.sorted().first(where: { !read.contains($0) }) {
            throw EventLogError(
                .invalidArgument,
                "the job \(name) has an eventTime for \(topic), which it does not read")
        }
    }

    /// One that shows only when the description is complete.
    private var laterMistake: String? {
        if inputs.isEmpty { return "it has no input" }
        if skipsFailedRecords, deadLetters == nil { return "skipsFailedRecords needs deadLetters" }
        if quietAfter ?? .zero < .zero { return "quietAfter is negative" }
        if !(1...256).contains(threads) { return "threads must be from 1 to 256" }
        if !closesWindowsAtEnd, steps.contains(where: \.closesWindowsAtEnd) {
            return "closesWindowsAtEnd must be set on the job, not on one of its steps"
        }
        return steps.first { step in !inputs.contains { $0.topic == step.name } }
            .map { "nothing reads what the step \($0.name) writes" }
    }
}

extension EventBackend {
    /// The partitions of these topics in which the name is past the earliest record.
    func begunPlaces(of name: String, in topics: [String]) async throws -> [Place] {
        var places: [Place] = []
        for topic in topics {
            let starts = try await offsets(of: topic, at: .earliest)
            let positions = try await positions(of: name, in: topic)
            places += starts.indices.filter { positions[$0] ?? 0 > starts[$0] }.map {
                Place(topic, $0)
            }
        }
        return places
    }
}
