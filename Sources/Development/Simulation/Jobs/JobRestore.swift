internal import ApusEvents

/// Which of a job's topics and positions are put back, and from which backups.
///
/// A *moment* is the number of a backup. The last is taken just before the restore.
struct JobRestore: CustomStringConvertible {
    enum Positions {
        /// They are left alone. The deletion of a topic takes those in it along.
        case left
        case lost
        /// A position never comes from a later moment than its topic, because it could not be translated.
        case restored(moment: Int)
    }

    static let lastMoment = 2

    /// The moment to which the whole disk goes back first, so that its topics keep their ids.
    var disk: Int?
    /// The topics that are then created again, as `apus restore` does, with their moments.
    var topics: [String: Int] = [:]
    var positions = Positions.left
    /// What the job may commit before the restore.
    var resultsBefore: [JobResult] = []

    var description: String {
        let parts = topics.sorted { $0.key < $1.key }.map { "\($0) from \($1)" }
        return ((disk.map { ["the disk from \($0)"] } ?? []) + parts + ["positions \(positions)"])
            .joined(separator: ", ")
    }

    /// The moment whose records a topic has afterwards.
    func moment(of topic: String) -> Int { topics[topic] ?? disk ?? Self.lastMoment }

    /// The writes of the steps, without the records that the restore loses.
    func survivingWrites(of steps: [JobScript.Step]) -> [JobWrite] {
        Self.periods(of: steps).enumerated().flatMap { period, writes in
            writes.map { write in
                JobWrite(
                    kind: write.kind,
                    records: write.records.filter {
                        period > Self.lastMoment || period <= moment(of: $0.topic)
                    })
            }
        }
    }

    /// Whether an input that gets a new id has two equal records in a partition. Its offsets may have moved,
    /// so a state that has handled the first cannot be told from one that has handled both.
    func hasEqualRecords(_ steps: [JobScript.Step]) -> Bool {
        let records = survivingWrites(of: steps).filter { !$0.isAborted }.flatMap(\.records)
            .filter { topics[$0.topic] != nil }
        return Set(records).count < records.count
    }

    /// The writes before each backup, and then those after the restore.
    private static func periods(of steps: [JobScript.Step]) -> [[JobWrite]] {
        let periods = steps.split(omittingEmptySubsequences: false) {
            switch $0 {
            case .backUp, .restore: true
            default: false
            }
        }
        return periods.map { Array($0).writes }
    }

    /// Whether the job's topics and positions may be from different moments. Those of a backup of the running job are.
    func isMixed(_ plan: JobPlan, _ steps: [JobScript.Step]) -> Bool {
        if topics.isEmpty, case .left = positions { return false }
        let stops = steps.compactMap { if case .backUp(let stops) = $0 { stops } else { nil } }
        let moments = Set((plan.topics.map(\.name) + plan.ownTopics).map(moment))
        guard let only = moments.first, moments.count == 1, (stops + [true])[only],
            case .restored(only) = positions
        else { return true }
        return false
    }

    /// Whether the manual lets the job lose its place in an input: that is older than a state, or the state may have
    /// passed only aborted records of a restored partition.
    func mayDiverge(_ plan: JobPlan, _ steps: [JobScript.Step], isOnBroker: Bool) -> Bool {
        guard isMixed(plan, steps) else { return false }
        var begun: Set<Place> = []
        for write in steps.writes {
            for record in write.records where topics[record.topic] != nil {
                let isFirst = begun.insert(Place(record.topic, record.partition)).inserted
                if isFirst, write.isAborted, isOnBroker { return true }
            }
        }
        let newest = plan.stageNames.map { moment(of: JobPlan.state(of: $0)) }.max() ?? 0
        return plan.topics.contains { moment(of: $0.name) < newest }
    }
}

extension JobRestore {
    /// nil if the results before the restore depend on an order that is not promised.
    init?(
        _ plan: JobPlan, _ steps: [JobScript.Step], isOnStore: Bool, _ random: inout SeededRandom
    ) {
        let periods = Self.periods(of: steps).prefix(Self.lastMoment + 1)
        guard let results = JobModel.results(of: plan, from: periods.flatMap(\.self)) else {
            return nil
        }
        resultsBefore = results
        if random.chance(4) { disk = random.below(Self.lastMoment) }
        if disk != nil, random.chance(3) { return }
        let common = random.chance(5) ? random.below(Self.lastMoment + 1) : nil
        func choose() -> Int? { [nil, 0, 0, 1, 1, Self.lastMoment][random.below(6)] }
        let outputs = JobResult.Topic.allCases.map(\.rawValue)
        let inputs = plan.topics.map(\.name)
        for group in [plan.ownTopics, inputs, outputs] {
            let moment = group == plan.ownTopics || random.chance(2) ? choose() : nil
            let isMixed = random.chance(4)
            for topic in group { topics[topic] = common ?? (isMixed ? choose() : moment) }
        }
        if let moment = common ?? choose() {
            positions = .restored(moment: moment)
        } else if random.chance(3) {
            positions = .lost
        }
        for input in inputs { keepFirstRecords(of: input, in: Array(periods)) }
        // A state that has kept its id does not know that it is older than an output or a cursor.
        guard let disk, plan.stageNames.contains(where: { topics[JobPlan.state(of: $0)] == nil })
        else { return }
        for output in outputs { topics[output] = topics[output].map { min($0, disk) } }
        if isOnStore, case .restored(let moment) = positions {
            positions = .restored(moment: min(moment, disk))
        }
    }

    /// Takes a later backup of an input if a partition would lose all its records. The job could not tell it
    /// from a new topic.
    private mutating func keepFirstRecords(of input: String, in periods: [[JobWrite]]) {
        func partitions(upTo moment: Int) -> Set<Int> {
            let writes = periods.prefix(moment + 1).joined().filter { !$0.isAborted }
            return Set(writes.flatMap(\.records).filter { $0.topic == input }.map(\.partition))
        }
        while let moment = topics[input],
            partitions(upTo: moment) != partitions(upTo: Self.lastMoment)
        {
            topics[input] = moment + 1
        }
    }
}

extension JobPlan {
    /// The names of the job and of all its steps, which are also those of their groups or cursors.
    var stageNames: [String] { [Self.name] + stepTopics(in: Version()) }

    /// The topics of its states and steps.
    var ownTopics: [String] { stageNames.map(Self.state) + stageNames.dropFirst() }

    static func state(of stage: String) -> String { stage + "-state" }
}
