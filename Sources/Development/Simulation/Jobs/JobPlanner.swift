/// Generates a `JobPlan`.
struct JobPlanner {
    private var random: SeededRandom
    private var topics: [JobPlan.Topic] = []
    private var names = 0
    private var stepsLeft: Int
    private let hasDeadLetters: Bool
    private let skipsFailedRecords: Bool
    /// Whether a stage is still to get the declarations that deployments change.
    private var lacksVersions: Bool

    /// - Parameters:
    ///   - hasVersions: whether the job has declarations that only some versions have.
    ///   - hasLoop: whether it re-keys through a topic of its own.
    static func plan(seed: UInt64, maximumSteps: Int, hasVersions: Bool, hasLoop: Bool) -> JobPlan {
        var random = SeededRandom(seed: seed)
        let hasDeadLetters = !random.chance(4)
        let skips = hasDeadLetters && random.chance(2)
        let steps = random.below(maximumSteps + 1)
        var planner = JobPlanner(
            random: random, stepsLeft: steps, hasDeadLetters: hasDeadLetters,
            skipsFailedRecords: skips, lacksVersions: hasVersions)
        var root = planner.stage(JobPlan.name, depth: 0)
        if hasLoop { planner.addLoop(to: &root) }
        if planner.lacksVersions { planner.addVersions(to: &root) }
        return JobPlan(
            root: root, topics: planner.topics, hasDeadLetters: hasDeadLetters,
            skipsFailedRecords: skips)
    }

    private mutating func pick<Value>(_ values: Value...) -> Value {
        values[random.below(values.count)]
    }

    private mutating func name(_ kind: String) -> String {
        names += 1
        return "\(kind)\(names)"
    }

    // MARK: Inputs

    private mutating func stage(_ name: String, depth: Int) -> JobPlan.Stage {
        var stage = JobPlan.Stage(name: name)
        let (partitions, count) = (pick(1, 2, 3, 3, 4), 1 + random.below(depth == 0 ? 3 : 2))
        for _ in 0..<count {
            let isStep = stepsLeft > 0 && !random.chance(3)
            stage.inputs.append(
                isStep ? step(depth: depth) : .topic(topic(for: stage, partitions: partitions)))
        }
        let tables = (1..<count).filter { _ in random.chance(2) }
        for input in tables {
            stage.declarations.append(
                JobPlan.Declaration(name: self.name("table"), input: input, operation: .table))
        }
        let streams = (0..<count).filter { !tables.contains($0) || random.chance(5) }
        let more = (0..<random.below(3)).map { _ in streams[random.below(streams.count)] }
        for (number, input) in (streams + more).enumerated() {
            var made = declaration(of: input, beside: streams, in: stage)
            made.forwards = depth > 0 && (number == 0 || random.chance(3))
            stage.declarations.append(made)
        }
        if depth > 0, lacksVersions, random.chance(3) { addVersions(to: &stage) }
        return stage
    }

    private mutating func step(depth: Int) -> JobPlan.Input {
        stepsLeft -= 1
        let name = name("step")
        if random.chance(2) { return .stage(stage(name, depth: depth + 1)) }
        var topic = JobPlan.Topic(name: self.name("input"), partitions: 1 + random.below(4))
        (topic.hasOtherPartitioner, topic.hasTimeInValue) = (random.chance(2), random.chance(4))
        topics.append(topic)
        return random.chance(2) ? .sameKey(step: name, topic) : .newKey(step: name, topic)
    }

    /// Now and then it is one that another stage reads too.
    private mutating func topic(for stage: JobPlan.Stage, partitions: Int) -> JobPlan.Topic {
        let shared = topics.first { topic in
            topic.partitions == partitions && !topic.hasOtherPartitioner
                && topic.name != JobPlan.extra
                && !stage.inputs.contains {
                    if case .topic(let own) = $0 { own.name == topic.name } else { false }
                }
        }
        if let shared, random.chance(2) { return shared }
        topics.append(
            JobPlan.Topic(
                name: name("input"), partitions: partitions, hasTimeInValue: random.chance(4)))
        return topics[topics.count - 1]
    }

    // MARK: Declarations

    /// - Parameter streams: the inputs that it may be joined with.
    private mutating func declaration(
        of input: Int, beside streams: [Int], in stage: JobPlan.Stage
    ) -> JobPlan.Declaration {
        let table = stage.declarations.last {
            if case .table = $0.operation { true } else { false }
        }
        let (name, operation) = operation(
            table: table?.name, partners: streams.filter { $0 != input })
        return JobPlan.Declaration(
            name: self.name(name), input: input, operation: operation,
            forwardsNewKey: random.chance(2),
            failingDivisor: skipsFailedRecords ? pick(nil, 5, 11, 23) : nil,
            copiesLateRecords: !random.chance(4), scans: random.chance(3),
            aggregates: random.chance(3))
    }

    private mutating func operation(table: String?, partners: [Int]) -> (String, JobPlan.Operation)
    {
        let (grace, timeToLive): (Int64, Int64?) = (pick(0, 0, 15, 100), pick(nil, nil, 30, 200))
        if let table, random.chance(2) {
            return ("fold", .fold(table: table, timeToLive: timeToLive))
        }
        if !partners.isEmpty, random.chance(2) {
            let right = partners[random.below(partners.count)]
            let within: Int64 = pick(0, 20, 100, 300)
            let kind: JobPlan.JoinKind = pick(.inner, .left, .outer)
            return ("join", .join(right: right, within: within, grace: grace, kind: kind))
        }
        let size: Int64 = pick(20, 60, 240)
        switch random.below(7) {
        case 0: return ("copy", .copy)
        case 1, 2: return ("fold", .fold(table: table, timeToLive: timeToLive))
        case 3: return ("reminder", .reminder(delay: pick(0, 25, 150), timeToLive: timeToLive))
        default:
            let shape: JobPlan.Shape = pick(
                .hopping(size: size, advance: size),
                .hopping(size: size, advance: size / pick(2, 3)), .session(gap: size / 2))
            return ("windows", .windows(shape, grace: grace, hasUpdates: random.chance(2)))
        }
    }

    private mutating func addLoop(to stage: inout JobPlan.Stage) {
        let loop = JobPlan.Topic(name: JobPlan.loop, partitions: stage.partitions)
        topics.append(loop)
        stage.inputs.append(.topic(loop))
        stage.declarations.append(
            JobPlan.Declaration(
                name: name("fold"), input: 0, operation: .fold(table: nil, timeToLive: nil),
                forwards: true, forwardsNewKey: true))
        // A record whose handler throws is not handled at once, but when it comes back.
        var reader = declaration(of: stage.inputs.count - 1, beside: [0], in: stage)
        reader.failingDivisor = nil
        stage.declarations.append(reader)
    }

    /// Two inputs change one state, so two owners of a partition would give a count twice.
    private mutating func addVersions(to stage: inout JobPlan.Stage) {
        lacksVersions = false
        let isStep = random.chance(3)
        let count = stage.partitions
        let extra = JobPlan.Topic(
            name: JobPlan.extra, partitions: isStep ? 1 + random.below(count) : count)
        topics.append(extra)
        stage.inputs.append(isStep ? .sameKey(step: name("step"), extra) : .topic(extra))
        var spare = operation(table: nil, partners: []).1
        // The times that a spare holds in a step, or makes nested steps report, would change other results.
        let hasNestedSteps = stage.inputs.contains {
            guard case .stage(let step) = $0 else { return false }
            return step.allInputs.contains { if case .stage = $0 { true } else { false } }
        }
        if spare.holdsTime, stage.name != JobPlan.name || hasNestedSteps {
            spare = .fold(table: nil, timeToLive: 30)
        }
        stage.declarations += [
            JobPlan.Declaration(name: "tally", input: 0, operation: .tally),
            JobPlan.Declaration(
                name: "tally", input: stage.inputs.count - 1, operation: .tally,
                presence: .withExtraInput),
            JobPlan.Declaration(
                name: JobPlan.extra, input: stage.inputs.count - 1, operation: .copy,
                presence: .withExtraInput),
            JobPlan.Declaration(
                name: JobPlan.spare, input: 0, operation: spare,
                presence: .spare),
        ]
    }
}
