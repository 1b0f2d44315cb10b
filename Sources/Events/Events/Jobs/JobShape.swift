internal import ApusPrimitives

/// What a job and its steps have declared, now and in earlier deployments. Each partition of the job's
/// state keeps it, so that a change which would give wrong results is refused. Performs no I/O.
///
/// Bound: the newest `removedLimit` declarations that were removed are remembered.
struct JobShape: Sendable, Equatable {
    /// Stored shapes depend on these numbers.
    enum Kind: UInt8, Sendable {
        case input = 1
        case step = 2
        case state = 3
        case table = 4
        case expiringState = 5
        case timers = 6
        case windows = 7
        /// These two have no blocks. A release that writes them refuses the others, whose blocks it cannot read.
        case formerJoin = 8
        case formerLeftJoin = 9
        case join = 10
        case leftJoin = 11
        case outerJoin = 12

        /// The kind that this release declares in its place.
        var successor: Kind {
            self == .formerJoin ? .join : self == .formerLeftJoin ? .leftJoin : self
        }

        /// Inputs and steps are named by their topics. All others share the names of states.
        var isTopic: Bool { self == .input || self == .step }

        var description: String {
            switch self {
            case .input: "an input"
            case .step: "a re-key step"
            case .state: "a state"
            case .table: "a table"
            case .expiringState: "a state with a time to live"
            case .timers: "timers"
            case .windows: "windows"
            case .join, .formerJoin: "a join"
            case .leftJoin, .formerLeftJoin: "a left join"
            case .outerJoin: "an outer join"
            }
        }
    }

    struct Declaration: Sendable, Equatable {
        /// The name of the job or the step that has it.
        let stage: String
        let kind: Kind
        let name: String
        /// What must not change under this name. For an input or a step, `JobShape.tabled` if a table
        /// has got all that was read of it.
        let rules: String
        var isRemoved = false

        fileprivate func isSame(as other: Declaration) -> Bool {
            stage == other.stage && name == other.name && kind.isTopic == other.kind.isTopic
        }

        fileprivate var description: String {
            rules.isEmpty ? kind.description : "\(kind.description) (\(rules))"
        }
    }

    private static let version: UInt8 = 1
    private static let tabled = "table"
    private static let removedLimit = 500
    private static let startAgain = "reset the job with log.reset(job), or give it a new name"

    /// Those in use come first, sorted, so that the order of a job's calls does not matter.
    private(set) var declarations: [Declaration]

    init(_ job: StreamJob) {
        let all = job.stages.flatMap { stage in
            stage.states
                + stage.inputs.map {
                    Declaration(
                        stage: stage.name, kind: $0.isOfStep ? .step : .input, name: $0.topic,
                        rules: $0.isTable ? Self.tabled : "")
                }
        }
        declarations = all.sorted {
            ($0.stage, $0.kind.rawValue, $0.name) < ($1.stage, $1.kind.rawValue, $1.name)
        }
    }

    /// The shape of a job that has stored none, of which only some inputs are known.
    init(of job: String, inputs: [String]) {
        declarations = inputs.map { Declaration(stage: job, kind: .input, name: $0, rules: "") }
    }

    init(stored: Bytes) throws {
        guard UnfinishedReset.steps(in: stored) == nil else {
            throw EventLogError(
                .invalidArgument, "a reset of this job has not finished; call log.reset(job) again",
                refusal: .unfinishedReset)
        }
        var reader = ByteReader(stored)
        let later = EventLogError(.invalidArgument, "a later release of Apus has run this job")
        guard try reader.readInteger(UInt8.self) == Self.version else { throw later }
        declarations = []
        while reader.remaining > 0 {
            guard let kind = Kind(rawValue: try reader.readInteger(UInt8.self)) else {
                throw later
            }
            declarations.append(
                Declaration(
                    stage: try reader.readString(compact: true), kind: kind,
                    name: try reader.readString(compact: true),
                    rules: try reader.readString(compact: true), isRemoved: try reader.readBool()))
        }
    }

    var stored: Bytes {
        var writer = ByteWriter()
        writer.write(Self.version)
        for one in declarations {
            writer.write(one.kind.rawValue)
            for text in [one.stage, one.name, one.rules] {
                writer.write(string: text, compact: true)
            }
            writer.write(one.isRemoved)
        }
        return writer.finish()
    }

    /// The steps that are in use, with their inputs.
    var steps: [StageInputs] {
        let inputs = declarations.filter { $0.kind.isTopic && !$0.isRemoved }
        return inputs.filter { $0.kind == .step }.map { step in
            StageInputs(
                name: step.name, stateTopic: StateLogs.topic(of: step.name),
                topics: inputs.filter { $0.stage == step.name }.map(\.name))
        }
    }

    /// The shape to store when this one takes over from `old`, and the names of the states that it drops.
    ///
    /// - Throws: `invalidArgument`, with the way forward, if the results would be wrong.
    func following(_ old: JobShape) throws -> (shape: JobShape, dropped: [String]) {
        let gone = old.declarations.filter { former in
            !declarations.contains { $0.isSame(as: former) }
        }
        for one in declarations {
            let former = old.declarations.first { $0.isSame(as: one) }
            if let former { try Self.check(one, after: former) }
            guard one.kind == .input, former?.isRemoved != false else { continue }
            // An input that comes back goes on where it was, so only its present reader has got further.
            let other = gone.first {
                $0.kind == .input && $0.name == one.name && (former == nil || !$0.isRemoved)
            }
            guard let other else { continue }
            throw Self.moveError(of: one.name, from: other.stage, to: one.stage)
        }
        var shape = self
        for var former in gone.prefix(Self.removedLimit) {
            former.isRemoved = true
            shape.declarations.append(former)
        }
        return (shape, gone.filter { !$0.isRemoved && !$0.kind.isTopic }.map(\.name))
    }

    /// The refusal of an input that has moved to another stage.
    static func moveError(of topic: String, from old: String, to new: String) -> EventLogError {
        EventLogError(
            .invalidArgument,
            "\(old) has read \(topic), and \(new) would read the same records and count them twice; "
                + "go back, or \(startAgain)", refusal: .changedShape)
    }

    private static func check(_ one: Declaration, after former: Declaration) throws {
        if one.kind.isTopic {
            guard one.rules == tabled, former.rules != tabled else { return }
            throw EventLogError(
                .invalidArgument,
                "\(one.stage) has read \(one.name) without a table, so the table would lack those "
                    + "records; read it through a new re-key step, or \(startAgain)",
                refusal: .changedShape)
        }
        guard (one.kind, one.rules) != (former.kind.successor, former.rules) else { return }
        throw EventLogError(
            .invalidArgument,
            "the state of \(one.name.printable) in \(one.stage) was made as \(former.description), "
                + "and is now \(one.description); go back, or give it or the job a new name",
            refusal: .changedShape)
    }
}
