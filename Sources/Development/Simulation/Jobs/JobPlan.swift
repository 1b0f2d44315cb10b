/// A generated stream job, as data. `GeneratedJob` declares it, and `JobModel` computes its results.
struct JobPlan: Sendable {
    /// A topic that the job reads.
    struct Topic: Sendable {
        let name: String
        let partitions: Int
        /// Its writer does not place keys by murmur2.
        var hasOtherPartitioner = false
        /// The event time is `JobArithmetic.eventTime` of the value, and the timestamp is misleading.
        var hasTimeInValue = false
    }

    enum Input: Sendable {
        case topic(Topic)
        /// A step that keeps the key.
        case sameKey(step: String, Topic)
        /// A step with the key `JobArithmetic.newKey`.
        case newKey(step: String, Topic)
        /// A step that is a job of its own.
        case stage(Stage)
    }

    /// The job itself, or one of its steps.
    struct Stage: Sendable {
        let name: String
        var inputs: [Input] = []
        var declarations: [Declaration] = []

        var partitions: Int {
            var largest = 1
            for input in inputs {
                switch input {
                case .topic(let topic): return topic.partitions
                case .sameKey(_, let topic), .newKey(_, let topic):
                    largest = max(largest, topic.partitions)
                case .stage(let stage): largest = max(largest, stage.partitions)
                }
            }
            return largest
        }

        /// Whether any of its compared results depends on the time of its partitions.
        var usesTime: Bool {
            declarations.filter { $0.presence != .spare }.contains {
                switch $0.operation {
                case .reminder, .windows, .join: true
                case .fold(_, let timeToLive): timeToLive != nil
                case .table, .copy, .tally: false
                }
            }
        }

        /// The inputs of this stage and of all its steps.
        var allInputs: [Input] {
            inputs.flatMap { if case .stage(let step) = $0 { [$0] + step.allInputs } else { [$0] } }
        }
    }

    enum Shape: Sendable {
        /// Tumbling, if both lengths are equal.
        case hopping(size: Int64, advance: Int64)
        case session(gap: Int64)
    }

    enum JoinKind: Sendable {
        case inner, left, outer
    }

    /// What a declaration does with each record. All lengths are milliseconds.
    enum Operation: Sendable {
        case table
        /// Gives the value.
        case copy
        /// Mixes the value, and that of a table, into the key's state, and gives the result.
        case fold(table: String?, timeToLive: Int64?)
        /// Folds the value, and sets or cancels the key's timer, which gives the state.
        case reminder(delay: Int64, timeToLive: Int64?)
        case windows(Shape, grace: Int64, hasUpdates: Bool)
        case join(right: Int, within: Int64, grace: Int64, kind: JoinKind)
        /// Counts the key's records in one state for all inputs, and gives the count. The set of
        /// these results does not depend on the order of the records.
        case tally

        var hasStreamTime: Bool {
            switch self {
            case .windows, .join: true
            case .table, .copy, .fold, .reminder, .tally: false
            }
        }

        /// Whether the passing of time alone can make it give a result.
        var holdsTime: Bool {
            switch self {
            case .reminder, .windows: true
            case .join(_, _, _, let kind): kind != .inner
            case .table, .copy, .fold, .tally: false
            }
        }
    }

    /// Which versions of the job have a declaration.
    enum Presence: Sendable {
        case always
        /// Those that read the topic `extra`.
        case withExtraInput
        /// Its results depend on the moment of a deployment, so they are not compared.
        case spare
    }

    struct Declaration: Sendable {
        let name: String
        /// An index of the stage's inputs.
        let input: Int
        let operation: Operation
        /// Whether it also appends its results to the step's topic, or in the job itself to `loop`.
        var forwards = false
        var forwardsNewKey = false
        /// Its closures throw, after all of their effects, for multiples of this number.
        var failingDivisor: Int64?
        var copiesLateRecords = false
        /// Whether a fold also takes in the values of the next two keys in its state.
        var scans = false
        /// Whether windows are declared with `aggregate`, and get their input as text.
        var aggregates = false
        var presence = Presence.always

        func fails(for value: Int64) -> Bool { failingDivisor.map(value.isMultiple) ?? false }
    }

    /// What deployments change.
    struct Version: Equatable, Sendable {
        var readsExtraInput = false
        var hasSpare = false

        func has(_ declaration: Declaration) -> Bool {
            switch declaration.presence {
            case .always: true
            case .withExtraInput: readsExtraInput
            case .spare: hasSpare
            }
        }
    }

    static let name = "job"
    /// The input that only some versions read. Its times are before all others, so it moves no timer.
    static let extra = "extra"
    /// The input that the job itself writes.
    static let loop = "loop"
    static let spare = "spare"
    /// It is longer than a seed takes, so the clock moves a partition's time only when a seed wants that.
    static let quietMilliseconds: Int64 = 600_000
    /// Only records from the future are this late.
    static let future = SimulatedClock.start + 365 * 86_400_000

    let root: Stage
    let topics: [Topic]
    let hasDeadLetters: Bool
    let skipsFailedRecords: Bool
    var threads = 1
    /// Whether some records of its input are dated a year ahead.
    var hasFutureRecords = false
    var hasFutureTolerance = false
    /// Whether it has `quietAfter`, and its input has gaps of that length.
    var hasQuietAfter = false

    var hasLoop: Bool { topics.contains { $0.name == Self.loop } }

    /// The job itself, and then all steps that are jobs of their own.
    var stages: [Stage] {
        [root] + root.allInputs.compactMap { if case .stage(let step) = $0 { step } else { nil } }
    }

    /// Whether it has neither steps nor a declaration that stores something.
    var isStateless: Bool {
        stepTopics(in: Version()).isEmpty
            && root.declarations.allSatisfy { if case .copy = $0.operation { true } else { false } }
    }

    /// Whether the passing of time alone can make a step forward a record.
    var forwardsByTime: Bool {
        stages.dropFirst().flatMap(\.declarations).contains {
            $0.forwards && $0.operation.holdsTime
        }
    }

    /// Whether the records of one partition can reach a stage by more than one way.
    var hasForks: Bool {
        let read = root.allInputs.count { if case .stage = $0 { false } else { true } }
        let steps = root.allInputs.count { if case .topic = $0 { false } else { true } }
        let direct = root.inputs.count { if case .topic = $0 { false } else { true } }
        return read > topics.count || steps > direct
    }

    /// The topics that the steps of one version write.
    func stepTopics(in version: Version) -> [String] {
        func topics(of stage: Stage, named name: String) -> [String] {
            stage.inputs.flatMap { input -> [String] in
                switch input {
                case .topic: []
                case .sameKey(let step, let topic), .newKey(let step, let topic):
                    topic.name != Self.extra || version.readsExtraInput
                        ? ["\(name)-rekey-\(step)"] : []
                case .stage(let step):
                    ["\(name)-rekey-\(step.name)"]
                        + topics(of: step, named: "\(name)-rekey-\(step.name)")
                }
            }
        }
        return topics(of: root, named: Self.name)
    }
}

/// What the handlers of a generated job compute.
enum JobArithmetic {
    static let keys = ["ant", "bee", "cod", "doe", "elk", "fox", "gnu"]

    /// It depends on the order of its arguments, so results show the order of records.
    static func mix(_ first: Int64, _ second: Int64) -> Int64 {
        (first * 31 + second + 1) % 1_000_003
    }

    /// The value of an aggregate's hopping window before anything is added.
    static let initial: Int64 = 7

    static func newKey(for value: Int64) -> String { keys[Int(value % 4)] }
    static func eventTime(of value: Int64) -> Int64 { value / 1000 }

    /// Whether a fold deletes its state, and whether a reminder cancels its timer.
    static func clears(_ value: Int64) -> Bool { value % 7 == 3 }
    /// Whether a timer sets itself again.
    static func repeats(_ value: Int64) -> Bool { value % 3 == 1 }
}
