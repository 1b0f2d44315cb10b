internal import ApusEvents

/// What goes wrong in a `JobSeed`.
enum JobFault: PlannedFault {
    /// An instance dies, or its machine loses power. On a store, the whole program does.
    case kill
    case cancel
    /// All instances are down while a backlog builds up.
    case stopAll
    /// Often for longer than the session timeout.
    case pause
    /// A handler throws once, in a job that does not skip failed records.
    case failHandler
    case disconnect
    /// An instance and the nodes do not reach each other for a while.
    case separate
    case killNode
    case pauseNode
    /// A store, one node or all nodes lose their power, often with the instances. Nothing asks for syncs,
    /// and the default excuses no result.
    case cutPower

    var usualWeight: Int {
        switch self {
        case .kill: 6
        case .cancel, .pause, .disconnect, .cutPower: 2
        case .stopAll, .failHandler, .separate, .killNode, .pauseNode: 1
        }
    }
}

/// All that a seed decides before it runs: a job, its input, its results, its machines, and what happens
/// to them in which order.
struct JobScript {
    enum Step {
        case write(JobWrite)
        /// The instances start for the first time.
        case start
        case fault(JobFault)
        /// Waits until the topic `JobPlan.extra` has been handled, so that it can be removed.
        case awaitExtraInput
        /// These instances stop, and then start with this version.
        case deploy(JobPlan.Version, to: Range<Int>)
        /// All instances start, and get this much time.
        case catchUp(milliseconds: Int64)
        /// Takes the next backup for `restore`.
        case backUp(stopsJob: Bool)
        /// All instances stop, the last backup is taken, and `restore` is carried out.
        case restore
    }

    /// 0 for a store.
    let nodes: Int
    let instances: Int
    let settings: JobInstance.Settings
    /// The first, and that of each deployment.
    let versions: [JobPlan.Version]
    let plan: JobPlan
    let steps: [Step]
    /// What the job commits before its ending. The input that a restore loses has no part in it.
    let results: [JobResult]
    var restore: JobRestore?
    var ending = JobModel.Ending.open
    /// What the job has committed after its ending, unless that is open.
    var finalResults: [JobResult] = []
}

extension [JobScript.Step] {
    var writes: [JobWrite] { compactMap { if case .write(let write) = $0 { write } else { nil } } }
}

extension JobScript {
    init(_ random: inout SeededRandom) {
        let theme = JobTheme(&random)
        nodes = random.chance(2) ? 0 : !theme.isRestore && random.chance(10) ? 3 : 1
        instances = random.chance(2) ? 1 : 3
        let hasLoop = theme.isPlain && instances == 1 && random.chance(3)
        settings = JobInstance.Settings(
            // Without a name, a killed instance may keep some partitions for a while.
            isNamed: hasLoop || random.chance(2), hasStateDirectory: random.chance(2),
            stopsAtEnd: random.chance(5), limits: Self.limits(&random))
        // Only instances that share partitions can get in each other's way during a deployment.
        let isShared = nodes > 0 && instances > 1
        let isOneRun = theme.isClosing && random.chance(2)
        let hasOneVersion = isOneRun || theme.isRestore || random.chance(isShared ? 5 : 2)
        versions = Self.versions(count: hasOneVersion ? 1 : 2 + random.below(2), &random)
        var events = isOneRun ? [] : Self.events(versions, instances: instances, &random)
        if theme.isRestore { events = Self.addingRestore(to: events, &random) }
        let favoured = events.indices.filter {
            switch events[$0] {
            case .deploy(_, 0..<1): isShared
            case .start: theme.isRestore
            case .backUp, .restore: true
            default: false
            }
        }
        let hasFutureRecords = !hasLoop && random.chance(4)
        let hasTolerance =
            hasFutureRecords && (theme.hasQuietAfter || theme.needsStep || random.chance(2))
        // Without a tolerance, a record from the future waits for whatever other inputs have by then.
        let needsOneInput = hasFutureRecords && !hasTolerance && versions.count == 1
        let threads = hasLoop || random.chance(2) ? 1 : 2 + random.below(3)
        // Each round of a step sends a parcel to every partition, so tiny rounds cost much.
        let hasTinyRounds = settings.limits.roundCalls < 10 || settings.limits.roundBytes < 1000
        let count = 30 + random.below(hasTinyRounds ? 10 : nodes == 0 ? 120 : 40)
        while true {
            var plan = JobPlanner.plan(
                seed: random.next(),
                maximumSteps: hasLoop || needsOneInput ? 0 : hasTinyRounds ? 1 : nodes == 0 ? 4 : 3,
                hasVersions: versions.count > 1, hasLoop: hasLoop)
            plan.threads = threads
            plan.hasFutureRecords = hasTolerance || needsOneInput
            plan.hasFutureTolerance = hasTolerance
            plan.hasQuietAfter = theme.hasQuietAfter
            guard theme.suits(plan), !needsOneInput || plan.topics.count == 1,
                !hasTolerance || plan.hasDeadLetters
            else { continue }
            let sizes = Self.spread(
                count, among: events.count, favouring: favoured, mayBeOneBacklog: !theme.isRestore,
                &random)
            let all = Self.adding(sizes, writesFor: plan, to: events, versions, &random)
            var restore: JobRestore?
            if theme.isRestore {
                restore = JobRestore(plan, all, isOnStore: nodes == 0, &random)
                if restore == nil { continue }
            }
            let writes = restore?.survivingWrites(of: all) ?? all.writes
            // A job with few results would pass too easily.
            guard let results = JobModel.results(of: plan, from: writes),
                results.count(where: { $0.topic == .results }) >= 20,
                results.count < 15 * count
            else { continue }
            if case .rareRecords = theme, JobModel.countQuiet(results, of: plan, from: writes) == 0
            {
                continue
            }
            let ending = theme.ending(of: plan)
            if ending != .open {
                guard
                    let all = JobModel.results(
                        of: plan, from: writes, ending: ending, isOneRun: isOneRun),
                    all.count > results.count,
                    !theme.needsStep || JobModel.forwardsAtEnding(ending, of: plan, from: writes)
                else { continue }
                finalResults = all
            }
            (self.plan, self.results, steps) = (plan, results, all)
            self.restore = restore
            self.ending = ending
            return
        }
    }

    /// Puts two backups and then the restore among the events after the start.
    private static func addingRestore(to events: [Step], _ random: inout SeededRandom) -> [Step] {
        var events = events
        let places = (0..<3).map { _ in 1 + random.below(events.count) }.sorted()
        for (moment, place) in places.enumerated().reversed() {
            let isLast = moment == JobRestore.lastMoment
            events.insert(isLast ? .restore : .backUp(stopsJob: random.chance(3)), at: place)
            // Backups differ only if the job gets on between them.
            if random.chance(4) { continue }
            events.insert(.catchUp(milliseconds: Int64(random.below(500))), at: place)
        }
        return events
    }

    private static func limits(_ random: inout SeededRandom) -> EventRuntime.JobLimits {
        func shrink(_ value: inout Int, to choices: Int...) {
            if random.chance(2) { value = choices[random.below(choices.count)] }
        }
        var limits = EventRuntime.JobLimits()
        limits.trimMilliseconds = [1, 200, 1000][random.below(3)]
        if random.chance(3) { return limits }
        shrink(&limits.roundCalls, to: 1, 3, 10, 30)
        shrink(&limits.roundBytes, to: 1, 1000, 5000)
        shrink(&limits.cacheBytes, to: 1, 2000)
        shrink(&limits.scanBytes, to: 1, 200)
        shrink(&limits.parcelBytes, to: 1, 200)
        shrink(&limits.inboxBytes, to: 1, 2000)
        limits.queueBytes = min(limits.queueBytes, limits.inboxBytes)
        return limits
    }

    private static func versions(count: Int, _ random: inout SeededRandom) -> [JobPlan.Version] {
        var versions = [
            JobPlan.Version(readsExtraInput: random.chance(4), hasSpare: random.chance(2))
        ]
        while versions.count < count {
            var next = versions[versions.count - 1]
            let change = random.below(4)
            if change != 0 { next.readsExtraInput.toggle() }
            if change < 2 { next.hasSpare.toggle() }
            versions.append(next)
        }
        return versions
    }

    /// The start, and then the deployments and faults.
    private static func events(
        _ versions: [JobPlan.Version], instances: Int, _ random: inout SeededRandom
    ) -> [Step] {
        var steps: [Step] = []
        for (old, new) in zip(versions, versions.dropFirst()) {
            if old.readsExtraInput, !new.readsExtraInput { steps.append(.awaitExtraInput) }
            let ranges = random.chance(4) ? [0..<instances] : (0..<instances).map { $0..<$0 + 1 }
            steps += ranges.map { .deploy(new, to: $0) }
        }
        let faults = FaultPlan<JobFault>(pace: 0...0, duration: 0, &random)
        for _ in 0..<random.below(7) {
            guard let fault = faults.next(&random) else { break }
            steps.insert(.fault(fault), at: random.below(steps.count + 1))
        }
        return [.start] + steps
    }

    /// The number of writes before the first event, and after each.
    ///
    /// - Parameter favoured: events after which half of the writes come that are not a backlog.
    private static func spread(
        _ count: Int, among events: Int, favouring favoured: [Int], mayBeOneBacklog: Bool,
        _ random: inout SeededRandom
    ) -> [Int] {
        if events == 0 { return [count] }
        let backlog = [0, 0, count / 2, count][random.below(mayBeOneBacklog ? 4 : 3)]
        var sizes = [backlog] + Array(repeating: 0, count: events)
        for _ in backlog..<count {
            let isFavoured = !favoured.isEmpty && random.chance(2)
            sizes[
                1 + (isFavoured ? favoured[random.below(favoured.count)] : random.below(events))] +=
                1
        }
        return sizes
    }

    private static func adding(
        _ sizes: [Int], writesFor plan: JobPlan, to events: [Step], _ versions: [JobPlan.Version],
        _ random: inout SeededRandom
    ) -> [Step] {
        var input = JobInput(for: plan, seed: random.next())
        var usesExtra = versions.contains(where: \.readsExtraInput)
        var steps: [Step] = []
        for (index, size) in sizes.enumerated() {
            for _ in 0..<size { steps.append(.write(input.next(mayUseExtra: usesExtra))) }
            guard index < events.count else { break }
            if case .awaitExtraInput = events[index] { usesExtra = false }
            steps.append(events[index])
        }
        return steps
    }
}
