internal import ApusCodecs
internal import ApusEvents
internal import LogCore

/// Declares one version of a `JobPlan` with the public API, as a user would.
struct GeneratedJob {
    /// What the handlers of a generated job throw.
    struct Failure: Error {}

    private typealias Topic = EventTopic<String, Int64>
    private typealias State = JobState<String, Int64>

    /// Where the results of one declaration go.
    private struct Outlet: Sendable {
        let declaration: JobPlan.Declaration
        let next: Topic
        let ledger: JobLedger

        var name: String { declaration.name }
        var late: String? {
            // Without a topic, a spare would make dead letters of records from the future.
            if declaration.presence == .spare { return JobPlan.spare }
            return declaration.copiesLateRecords ? JobResult.Topic.late.rawValue : nil
        }

        /// Gives a result that only the ledger reads.
        func report(_ value: Int64, _ label: String, at time: Int64? = nil, _ context: JobContext)
            throws
        {
            ledger.activity += 1
            try context.append(value, key: "\(name) \(label)", to: results, timestamp: time)
            if ledger.failsOnce {
                ledger.failsOnce = false
                throw Failure()
            }
        }

        func give(_ value: Int64, _ key: String, _ detail: String = "", _ context: JobContext)
            throws
        {
            try report(value, key + detail, context)
            if declaration.forwards {
                let key = declaration.forwardsNewKey ? JobArithmetic.newKey(for: value) : key
                try context.append(value, key: key, to: next)
            }
            if declaration.fails(for: value) { throw Failure() }
        }

        func closed(_ window: ClosedWindow<String, Int64>, _ context: JobContext) throws {
            try give(window.value, window.key, " \(window.start)..<\(window.end)", context)
        }

        func updated(_ window: WindowUpdate<String, Int64>, _ context: JobContext) throws {
            let label = "\(window.key) \(window.start)..<\(window.end) now"
            try report(window.value ?? -1, label, context)
        }

        func joined(_ key: String, _ left: Int64?, _ right: Int64?, _ context: JobContext) throws {
            let detail = right == nil ? " alone" : left == nil ? " right alone" : ""
            try give(JobArithmetic.mix(left ?? 0, right ?? 0), key, detail, context)
        }
    }

    private static let results = topic(JobResult.Topic.results.rawValue)

    let plan: JobPlan
    let version: JobPlan.Version
    let ledger: JobLedger

    func make() -> StreamJob {
        var job = StreamJob(JobPlan.name)
        if plan.hasDeadLetters { job.deadLetters = JobResult.Topic.dead.rawValue }
        job.skipsFailedRecords = plan.skipsFailedRecords
        job.threads = plan.threads
        if plan.hasFutureRecords, !plan.hasFutureTolerance { job.futureTolerance = nil }
        if plan.hasQuietAfter { job.quietAfter = .milliseconds(JobPlan.quietMilliseconds) }
        declare(plan.root, in: &job, next: Self.topic(JobPlan.loop))
        return job
    }

    private static func topic(_ name: String) -> Topic { Topic(name, key: .utf8, value: .integer) }

    private func declare(_ stage: JobPlan.Stage, in job: inout StreamJob, next: Topic) {
        var (inputs, states): ([Int: Topic], [String: State]) = ([:], [:])
        func input(_ index: Int, of job: inout StreamJob) -> Topic {
            let topic = inputs[index] ?? declare(stage.inputs[index], in: &job)
            inputs[index] = topic
            return topic
        }
        for declaration in stage.declarations where version.has(declaration) {
            let (name, topic) = (declaration.name, input(declaration.input, of: &job))
            let outlet = Outlet(declaration: declaration, next: next, ledger: ledger)
            switch declaration.operation {
            case .table: states[name] = job.table(topic)
            case .copy: job.on(topic) { try outlet.give($1, $0, "", $2) }
            case .fold(let table, let timeToLive):
                let state = Self.state(name, timeToLive, in: &job)
                Self.fold(topic, into: state, with: table.flatMap { states[$0] }, outlet, &job)
            case .reminder(let delay, let timeToLive):
                let state = Self.state(name, timeToLive, in: &job)
                Self.remind(of: topic, in: state, after: delay, outlet, &job)
            case .windows(let shape, let grace, let hasUpdates) where declaration.aggregates:
                Self.aggregate(topic, shape, grace: grace, hasUpdates: hasUpdates, outlet, &job)
            case .windows(let shape, let grace, let hasUpdates):
                Self.windows(of: topic, shape, grace: grace, hasUpdates: hasUpdates, outlet, &job)
            case .join(let right, let within, let grace, let kind):
                let right = input(right, of: &job)
                Self.join(topic, right, (within, grace), kind, outlet, &job)
            case .tally:
                let counts = states[name] ?? Self.state(name, nil, in: &job)
                states[name] = counts
                job.on(topic) { key, _, context in
                    let count = try (context.get(key, from: counts) ?? 0) + 1
                    try context.set(count, for: key, in: counts)
                    try outlet.report(count, key, at: 1, context)
                }
            }
        }
    }

    private func declare(_ input: JobPlan.Input, in job: inout StreamJob) -> Topic {
        func timed(_ source: JobPlan.Topic, in job: inout StreamJob) -> Topic {
            let topic = Self.topic(source.name)
            if source.hasTimeInValue {
                job.eventTime(of: topic) { JobArithmetic.eventTime(of: $1) }
            }
            return topic
        }
        switch input {
        case .topic(let source): return timed(source, in: &job)
        case .sameKey(let name, let source):
            let topic = timed(source, in: &job)
            return job.rekey(name, topic)
        case .newKey(let name, let source):
            let topic = timed(source, in: &job)
            return job.rekey(name, topic, key: .utf8) { JobArithmetic.newKey(for: $1) }
        case .stage(let stage):
            return job.rekey(stage.name, key: .utf8, value: .integer) { step, out in
                declare(stage, in: &step, next: out)
            }
        }
    }

    // MARK: Operations

    private static func state(_ name: String, _ timeToLive: Int64?, in job: inout StreamJob)
        -> State
    {
        guard let timeToLive else { return job.state(name, key: .utf8, value: .integer) }
        return job.state(name, key: .utf8, value: .integer, timeToLive: .milliseconds(timeToLive))
    }

    private static func fold(
        _ topic: Topic, into state: State, with table: State?, _ outlet: Outlet,
        _ job: inout StreamJob
    ) {
        job.on(topic) { key, value, context in
            var found = try table.flatMap { try context.get(key, from: $0) } ?? 0
            if outlet.declaration.scans {
                found = try context.scan(state, after: key, limit: 2).map(\.value)
                    .reduce(found, JobArithmetic.mix)
            }
            let folded = JobArithmetic.mix(try context.get(key, from: state) ?? 0, value + found)
            try context.set(JobArithmetic.clears(folded) ? nil : folded, for: key, in: state)
            try outlet.give(folded, key, "", context)
        }
    }

    private static func remind(
        of topic: Topic, in state: State, after delay: Int64, _ outlet: Outlet,
        _ job: inout StreamJob
    ) {
        let timers: JobTimers<String> = job.timers(outlet.name + "-timers", key: .utf8) {
            key, timers, context in
            let value = JobArithmetic.mix(try context.get(key, from: state) ?? 0, context.timestamp)
            try context.set(value, for: key, in: state)
            if JobArithmetic.repeats(value) {
                try context.setTimer(at: context.timestamp + delay + 1, for: key, in: timers)
            }
            try outlet.give(value, key, "", context)
        }
        job.on(topic) { key, value, context in
            let folded = JobArithmetic.mix(try context.get(key, from: state) ?? 0, value)
            try context.set(folded, for: key, in: state)
            let time = JobArithmetic.clears(value) ? nil : context.timestamp + delay
            try context.setTimer(at: time, for: key, in: timers)
            if outlet.declaration.fails(for: value) { throw Failure() }
        }
    }

    private static func windows(
        of topic: Topic, _ shape: JobPlan.Shape, grace: Int64, hasUpdates: Bool, _ outlet: Outlet,
        _ job: inout StreamJob
    ) {
        let (name, grace) = (outlet.name, Duration.milliseconds(grace))
        let windows: JobWindows<String, Int64> =
            if hasUpdates {
                job.windows(
                    name, shape.declared, grace: grace, late: outlet.late, key: .utf8,
                    value: .integer, combine: shape.combine, closed: outlet.closed,
                    updated: outlet.updated)
            } else {
                job.windows(
                    name, shape.declared, grace: grace, late: outlet.late, key: .utf8,
                    value: .integer, combine: shape.combine, closed: outlet.closed)
            }
        job.on(topic) { key, value, context in
            try context.add(value, for: key, to: windows)
            if outlet.declaration.fails(for: value) { throw Failure() }
        }
    }

    private static func aggregate(
        _ topic: Topic, _ shape: JobPlan.Shape, grace: Int64, hasUpdates: Bool, _ outlet: Outlet,
        _ job: inout StreamJob
    ) {
        let initial = if case .session = shape { Int64(0) } else { JobArithmetic.initial }
        var updated: (@Sendable (WindowUpdate<String, Int64>, JobContext) throws -> Void)?
        if hasUpdates { updated = { try outlet.updated($0, $1) } }
        let windows: JobAggregate<String, String, Int64> = job.aggregate(
            outlet.name, shape.declared, grace: .milliseconds(grace), late: outlet.late,
            key: .utf8, value: .integer, initial: initial,
            add: { $0 = shape.combine($0, Int64($1) ?? 0) }, merge: shape.combine,
            closed: outlet.closed, updated: updated)
        job.on(topic) { key, value, context in
            try context.add(String(value), for: key, to: windows)
            if outlet.declaration.fails(for: value) { throw Failure() }
        }
    }

    private static func join(
        _ left: Topic, _ right: Topic, _ lengths: (within: Int64, grace: Int64),
        _ kind: JobPlan.JoinKind, _ outlet: Outlet, _ job: inout StreamJob
    ) {
        let within = Duration.milliseconds(lengths.within)
        let (name, grace) = (outlet.name, Duration.milliseconds(lengths.grace))
        switch kind {
        case .inner:
            job.join(name, left, right, within: within, grace: grace, late: outlet.late) {
                try outlet.joined($0, $1, $2, $3)
            }
        case .left:
            job.leftJoin(name, left, right, within: within, grace: grace, late: outlet.late) {
                try outlet.joined($0, $1, $2, $3)
            }
        case .outer:
            job.outerJoin(name, left, right, within: within, grace: grace, late: outlet.late) {
                try outlet.joined($0, $1, $2, $3)
            }
        }
    }
}

extension JobPlan.Shape {
    fileprivate var declared: WindowShape {
        switch self {
        case .hopping(let size, let advance) where size == advance: .tumbling(.milliseconds(size))
        case .hopping(let size, let advance):
            .hopping(.milliseconds(size), every: .milliseconds(advance))
        case .session(let gap): .session(gap: .milliseconds(gap))
        }
    }

    /// Sessions are summed, because the order in which they merge is not promised.
    fileprivate func combine(_ first: Int64, _ second: Int64) -> Int64 {
        if case .session = self { first + second } else { JobArithmetic.mix(first, second) }
    }
}
