/// What a job is doing in this process, and what it has committed here.
public struct JobStatus: Sendable, Hashable {
    /// Later releases may add phases, so a `switch` needs a `default`.
    public struct Phase: Sendable, Hashable, CustomStringConvertible {
        /// The name of the phase, such as `running`.
        public let description: String
        /// A job's phase is the lowest of its stages' phases.
        let rank: Int

        /// It checks its topics, or joins its group.
        public static let starting = Phase(description: "starting", rank: 0)
        /// It waits for instances of another deployment to stop, or for an input. `reason` says which.
        public static let waiting = Phase(description: "waiting", rank: 1)
        /// It loads the state of its partitions.
        public static let restoring = Phase(description: "restoring", rank: 2)
        /// It handles records as they come.
        public static let running = Phase(description: "running", rank: 3)
        /// No call of `run` is under way. If the last one failed, `reason` says why.
        public static let stopped = Phase(description: "stopped", rank: 4)
    }

    /// What it is doing.
    public let phase: Phase
    /// Why it waits, or why it has stopped. After a handler's error this names the record.
    public let reason: String?
    /// The partition numbers that this process has, without those of the re-key steps.
    public let partitions: [Int]
    /// The records that it has handled. A re-keyed record counts in its step and after it.
    public let handledRecords: Int
    /// How often a record was late for windows or a join.
    public let lateRecords: Int
    /// The dead letters that it has written.
    public let deadLetters: Int
    /// Its transactions.
    public let commits: Int
}

extension StreamJob {
    /// The status at this moment. Any task may ask, and all copies of a job have the same.
    public var status: JobStatus { board.status(of: name) }

    /// The counts of `status` for the job and for each step, and the event time of each partition.
    public var metrics: [LogMetric] { board.metrics(of: name) }
}

/// Where the running stages of a job post what they are doing.
///
/// Bound: one post for each stage that runs, and counts for each stage that has run.
final class JobBoard: Sendable {
    struct Counts: Sendable {
        var handled = 0
        var late = 0
        var deadLetters = 0
        var commits = 0

        static func + (left: Counts, right: Counts) -> Counts {
            Counts(
                handled: left.handled + right.handled, late: left.late + right.late,
                deadLetters: left.deadLetters + right.deadLetters,
                commits: left.commits + right.commits)
        }
    }

    struct Post: Sendable {
        let stage: String
        var phase = JobStatus.Phase.starting
        var reason: String?
        /// The event time that each of its partitions has come to; nil if it is not known.
        var partitions: [(number: Int, time: Int64?)] = []
    }

    private struct State {
        var posts: [(id: Int, post: Post)] = []
        var nextID = 0
        /// By stage.
        var counts: [String: Counts] = [:]
        var failure: String?
    }

    private let state = Watched(State())

    /// Returns the number of a new post.
    func add(_ stage: String) -> Int {
        state.update { state in
            state.nextID += 1
            state.posts.append((state.nextID, Post(stage: stage)))
            return state.nextID
        }
    }

    func update(_ id: Int, adding counts: Counts = Counts(), _ change: (inout Post) -> Void) {
        state.update { state in
            guard let index = state.posts.firstIndex(where: { $0.id == id }) else { return }
            change(&state.posts[index].post)
            let stage = state.posts[index].post.stage
            state.counts[stage] = state.counts[stage, default: Counts()] + counts
        }
    }

    func remove(_ id: Int) { state.update { $0.posts.removeAll { $0.id == id } } }

    /// Why the last run has failed.
    var failure: String? {
        get { state.value.failure }
        set { state.update { $0.failure = newValue } }
    }

    func status(of job: String) -> JobStatus {
        let state = state.value
        let (posts, counts) = (state.posts.map(\.post), state.counts.values.reduce(Counts(), +))
        let lowest = posts.min { $0.phase.rank < $1.phase.rank }
        return JobStatus(
            phase: lowest?.phase ?? .stopped,
            reason: lowest == nil ? state.failure : lowest?.reason,
            partitions: posts.filter { $0.stage == job }.flatMap(\.partitions).map(\.number)
                .sorted(),
            handledRecords: counts.handled, lateRecords: counts.late,
            deadLetters: counts.deadLetters, commits: counts.commits)
    }

    func metrics(of job: String) -> [LogMetric] {
        let state = state.value
        let isRunning = status(of: job).phase == .running
        var metrics = [LogMetric("job-running", isRunning ? 1 : 0, labels: ["job": job])]
        for (stage, counts) in state.counts.sorted(by: { $0.key < $1.key }) {
            let labels = ["job": job, "stage": stage]
            metrics += [
                LogMetric("job-handled-records", counts.handled, labels: labels),
                LogMetric("job-late-records", counts.late, labels: labels),
                LogMetric("job-dead-letters", counts.deadLetters, labels: labels),
                LogMetric("job-commits", counts.commits, labels: labels),
            ]
        }
        for (_, post) in state.posts {
            for case (let number, let time?) in post.partitions {
                let labels = ["job": job, "stage": post.stage, "partition": "\(number)"]
                metrics.append(LogMetric("job-event-time", time, labels: labels))
            }
        }
        return metrics
    }
}
