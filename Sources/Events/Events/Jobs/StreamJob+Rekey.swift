internal import ApusPrimitives
public import LogCore

extension StreamJob {
    /// Gives each record of a topic a new key, and moves it to the partition of that key. Read the
    /// result with `on`, `table` or `join`.
    ///
    ///     let byProduct = job.rekey("by-product", orders, key: .utf8) { _, order in order.product }
    ///
    /// The job creates and trims the topic `JOB-rekey-NAME` for this. Time flows through it: a record
    /// meets the job's other inputs as it would have if it had always had this key.
    ///
    /// - Parameter name: unique among the job's steps.
    public mutating func rekey<Key, Value, NewKey>(
        _ name: String, _ topic: EventTopic<Key, Value>, key: RecordCodec<NewKey>,
        by newKey: @escaping @Sendable (Key, Value) throws -> NewKey
    ) -> EventTopic<NewKey, Value> {
        rekey(name, key: key, value: topic.codecs.value) { step, output in
            step.on(topic) { key, value, context in
                let new = try newKey(key, value)
                try context.forward(
                    as: try context.effects.output.encode(key: new, with: output.codecs))
            }
        }
    }

    /// Like the form with a closure, with the same keys. Use it to join a topic that has another number
    /// of partitions than the job's other inputs, or that another partitioner has filled.
    public mutating func rekey<Key, Value>(_ name: String, _ topic: EventTopic<Key, Value>)
        -> EventTopic<Key, Value>
    {
        let codecs = topic.codecs
        return rekey(name, key: codecs.key, value: codecs.value) { step, _ in
            step.read(topic) { record, context in
                let key = try context.orDeadLetter {
                    codecs.canonical(try codecs.key(of: record)).map(RecordBytes.init) ?? record.key
                }
                if let key { try context.forward(as: key) }
            }
        }
    }

    /// Declares a step that is a job of its own, and whose appends to `output` are re-keyed.
    ///
    ///     let byShop = job.rekey("by-shop", key: .utf8, value: RecordCodec<Int64>.integer) { step, output in
    ///         let price = step.table(prices)
    ///         step.on(orders) { product, order, context in
    ///             guard let cents = try context.get(product, from: price) else { return }
    ///             try context.append(order.items * cents, key: order.shop, to: output)
    ///         }
    ///     }
    ///
    /// The step has its own inputs, states and steps, which only its own handlers can use. It takes
    /// the job's `deadLetters`, `futureTolerance`, `quietAfter` and `threads` unless it sets its own, and
    /// skips failed records if the job does.
    public mutating func rekey<Key, Value>(
        _ name: String, key: RecordCodec<Key>, value: RecordCodec<Value>,
        _ declare: (_ step: inout StreamJob, _ output: EventTopic<Key, Value>) -> Void
    ) -> EventTopic<Key, Value> {
        let fullName = "\(self.name)-rekey-\(name)"
        var step = StreamJob(fullName)
        step.futureTolerance = nil
        let output = EventTopic(Codecs(topic: fullName, key: key, value: value, isOfStep: true))
        declare(&step, output)
        require(
            !name.isEmpty && step.name == fullName && !steps.contains { $0.name == fullName },
            "the name \"\(name)\" of a re-key step is empty or is used twice")
        steps.append(step)
        return output
    }

    /// Its steps, with what they take from it.
    var inheritingSteps: [StreamJob] {
        steps.map { step in
            var step = step
            step.deadLetters = step.deadLetters ?? deadLetters
            step.skipsFailedRecords = step.skipsFailedRecords || skipsFailedRecords
            step.futureTolerance = step.futureTolerance ?? futureTolerance
            step.quietAfter = step.quietAfter ?? quietAfter
            step.closesWindowsAtEnd = closesWindowsAtEnd
            step.threads = step.threads == 1 ? threads : step.threads
            step.timeReaders.merge(timeReaders) { own, _ in own }
            step.mirrorsTables = mirrorsTables
            step.board = board
            step.fallbackDeadLetters = fallbackDeadLetters
            step.reportsHeldTime =
                readsAsStream(step) && step.holdsTime
                && (reportsHeldTime || clocked.contains { !$0.followsInput })
            if let unit = pace?.unit { (step.reportsHeldTime, step.turnUnit) = (true, unit) }
            return step
        }
    }

    /// How its joins follow the turns of its steps; nil if they do not.
    var pace: (lag: Int64, unit: Int64)? {
        guard reportsHeldTime, let longestLag else { return nil }
        return (longestLag, max(ownDelay / 4, 100))
    }

    /// How far its stream times can be held back while all partitions get records.
    var longestHold: Int64 {
        let upstream = steps.filter(readsAsStream).map(\.longestHold).max() ?? 0
        return upstream + 2 * ownDelay + (longestLag ?? 0)
    }

    private var ownDelay: Int64 { clocked.reduce(0) { $0 + ($1.delay?.length ?? 0) } }

    /// Whether it, or a step upstream, gives results after the time that they have.
    private var holdsTime: Bool {
        clocked.contains { $0.delay != nil } || steps.contains { readsAsStream($0) && $0.holdsTime }
    }

    private func readsAsStream(_ step: StreamJob) -> Bool {
        inputs.contains { $0.topic == step.name && $0.isStream }
    }

    /// The names of the stages that have this input.
    package func stages(reading topic: String) -> [String] {
        stages.filter { $0.inputs.contains { $0.topic == topic } }.map(\.name)
    }

    /// Itself, and all steps upstream of it.
    var stages: [StreamJob] { [self] + inheritingSteps.flatMap(\.stages) }
}
