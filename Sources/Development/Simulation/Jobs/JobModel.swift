internal import ApusPrimitives

/// Computes the results of a `JobPlan` from its whole input: it sorts the records of each stage, and
/// hands them to a `ModelPartition` for each partition number. It shares no code with ApusEvents.
struct JobModel {
    /// A record on its way through the stages.
    struct Event {
        var key: String
        let value: JobValue
        let time: Int64
        /// The largest event time in its first partition, up to the record that has caused it.
        let turn: Int64
        /// If it is set, this is no record: the partition with this name now holds `time`.
        var holder: String?
        /// Its record's own timestamp. nil after a step.
        var timestamp: Int64?
    }

    /// What happens after the last record.
    enum Ending {
        case open
        /// A run with `closesWindowsAtEnd`.
        case closing
        /// The clock moves on by more than `quietAfter`.
        case quiet
    }

    /// One way to do what has no promised order.
    private struct Order {
        var reversesTies = false
        /// Whether what a step forwards at the ending comes after all other records.
        var endsLast = false
    }

    private let plan: JobPlan
    private let records: [JobRecord]
    private let ending: Ending
    private let order: Order
    private var results: [JobResult] = []
    private var forwardsAtEnding = false

    private init(_ plan: JobPlan, _ writes: [JobWrite], _ ending: Ending, _ order: Order) {
        self.plan = plan
        records = writes.filter { !$0.isAborted }.flatMap(\.records)
        self.ending = ending
        self.order = order
        _ = run(plan.root, isAwaited: false)
    }

    /// nil if they depend on an order that is not promised, such as that of timers with equal times.
    ///
    /// - Parameter isOneRun: whether the run that has the ending also reads all of the input.
    static func results(
        of plan: JobPlan, from writes: [JobWrite], ending: Ending = .open, isOneRun: Bool = false
    ) -> [JobResult]? {
        var others = [Order(reversesTies: true)]
        if ending != .open, plan.forwardsByTime, !isOneRun {
            others += [Order(endsLast: true), Order(reversesTies: true, endsLast: true)]
        }
        let results = JobModel(plan, writes, ending, Order()).results
        let counts = results.counts
        let isCertain = others.allSatisfy {
            JobModel(plan, writes, ending, $0).results.counts == counts
        }
        return isCertain ? results : nil
    }

    /// How many of these results a job without `quietAfter` would not have.
    static func countQuiet(_ results: [JobResult], of plan: JobPlan, from writes: [JobWrite]) -> Int
    {
        var waiting = plan
        waiting.hasQuietAfter = false
        let others = Set(JobModel(waiting, writes, .open, Order()).results)
        return results.count { !others.contains($0) }
    }

    /// Whether the ending makes a step forward a record.
    static func forwardsAtEnding(_ ending: Ending, of plan: JobPlan, from writes: [JobWrite])
        -> Bool
    {
        JobModel(plan, writes, ending, Order()).forwardsAtEnding
    }

    /// Returns what each partition number has forwarded.
    ///
    /// - Parameter isAwaited: whether windows or a join downstream wait for the times that it holds.
    private mutating func run(_ stage: JobPlan.Stage, isAwaited: Bool) -> [[Event]] {
        let declarations = stage.declarations.filter { $0.presence != .spare }
        let count = stage.partitions
        var partitions = (0..<count).map { number in
            ModelPartition(
                declarations, of: plan, reversesTies: order.reversesTies,
                holdingAs: isAwaited ? "\(stage.name) \(number)" : nil)
        }
        let loop = stage.inputs.firstIndex {
            if case .topic(let topic) = $0 { topic.name == JobPlan.loop } else { false }
        }
        var forwarded = [[Event]](repeating: [], count: count)
        for (input, event) in sorted(stage, declarations, isAwaited: isAwaited) {
            if event.holder != nil {
                for number in partitions.indices {
                    forwarded[number] += partitions[number].wait(for: event)
                }
                continue
            }
            let number = Bytes(event.key).partition(among: count)
            let events = partitions[number].handle(event, of: input)
            guard let loop else {
                forwarded[number] += events
                continue
            }
            for event in events {
                _ = partitions[Bytes(event.key).partition(among: count)].handle(event, of: loop)
            }
        }
        for number in partitions.indices {
            // Each partition of each step gets a turn of its own, so that these can be reversed too.
            let rank = Int64((plan.stages.firstIndex { $0.name == stage.name } ?? 0) * 10 + number)
            let turn = order.endsLast ? .max / 2 + (order.reversesTies ? -rank : rank) : nil
            let last = partitions[number].end(ending, atTurn: turn)
            if last.contains(where: { $0.holder == nil }) { forwardsAtEnding = true }
            forwarded[number] += last
        }
        results += partitions.flatMap(\.results)
        return forwarded
    }

    /// By turn, tables first, then by the input's first mention, by partition and by offset.
    private mutating func sorted(
        _ stage: JobPlan.Stage, _ declarations: [JobPlan.Declaration], isAwaited: Bool
    )
        -> [(input: Int, event: Event)]
    {
        var (mentions, tables): ([Int], [Int]) = ([], [])
        for declaration in declarations {
            mentions.append(declaration.input)
            if case .join(let right, _, _, _) = declaration.operation { mentions.append(right) }
            if case .table = declaration.operation { tables.append(declaration.input) }
        }
        let waits = isAwaited || declarations.contains(where: \.operation.hasStreamTime)
        var (all, seen): ([(input: Int, event: Event)], Set<Int>) = ([], [])
        for input in mentions.filter(tables.contains) + mentions where seen.insert(input).inserted {
            let isStream = mentions.count(where: { $0 == input }) > tables.count { $0 == input }
            all += events(of: stage.inputs[input], isAwaited: waits && isStream).joined().map {
                (input, $0)
            }
        }
        return all.indices.sorted { (all[$0].event.turn, $0) < (all[$1].event.turn, $1) }
            .map { all[$0] }
    }

    /// By the partition that they come from.
    private mutating func events(of input: JobPlan.Input, isAwaited: Bool) -> [[Event]] {
        switch input {
        case .topic(let topic): return events(in: topic, keepingTimestamps: true)
        case .sameKey(_, let topic): return events(in: topic)
        case .stage(let stage): return run(stage, isAwaited: isAwaited)
        case .newKey(_, let topic):
            return events(in: topic).map { events in
                events.compactMap { event in
                    guard case .number(let value) = event.value else {
                        results.append(
                            JobResult(topic: .dead, key: event.key, value: event.value, time: nil))
                        return nil
                    }
                    var event = event
                    event.key = JobArithmetic.newKey(for: value)
                    return event
                }
            }
        }
    }

    private mutating func events(in topic: JobPlan.Topic, keepingTimestamps: Bool = false)
        -> [[Event]]
    {
        var partitions = [[Event]](repeating: [], count: topic.partitions)
        for record in records where record.topic == topic.name {
            var time = record.timestamp
            if topic.hasTimeInValue, record.value == .undecodable {
                // It has no time, so it moves nothing.
                results.append(
                    JobResult(topic: .dead, key: record.key, value: record.value, time: nil))
                continue
            }
            if topic.hasTimeInValue, case .number(let value) = record.value {
                time = JobArithmetic.eventTime(of: value)
            }
            let isSetAside = plan.hasFutureTolerance && time >= JobPlan.future
            let turn = max(isSetAside ? 0 : time, partitions[record.partition].last?.turn ?? 0)
            partitions[record.partition].append(
                Event(
                    key: record.key, value: record.value, time: time, turn: turn,
                    timestamp: keepingTimestamps ? record.timestamp : nil))
        }
        return partitions
    }
}
