internal import ApusPrimitives
internal import LogCore

extension StreamJob {
    /// Declares a state that holds the newest value of each key of a topic, to join other inputs with.
    ///
    /// Inputs are handled in the order of their timestamps, and tables first among equal ones. So a
    /// record sees the values of its own time, also when the job catches up.
    public mutating func table<Key, Value>(_ topic: EventTopic<Key, Value>) -> JobState<Key, Value>
    {
        let (keys, codecs) = (declare(topic.name, as: .table), topic.codecs)
        let input = addInput(topic)
        read(topic, isTable: true) { record, context in
            let decoded = try context.orDeadLetter {
                if record.value != nil { _ = try codecs.value(of: record) }
                return try codecs.requiredKey(of: record)
            }
            guard let (key, rawKey) = decoded else { return }
            // A lookup encodes its key, so the table has each key as this program encodes it.
            let (state, ownKey) = (try context.state(), codecs.canonical(key) ?? rawKey)
            context.samplePlacement(of: rawKey, encodedAs: ownKey, in: input)
            try state.set(keys(.value, nil, ownKey), to: codecs.storableValue(of: record)?.detached)
            if rawKey != ownKey { try state.set(keys(.value, nil, rawKey), to: nil) }
        }
        return JobState(keys: keys, codecs: codecs, stage: name, layout: .table(input: input))
    }
}

extension JobContext {
    /// Release 0.3 stored a table's keys as their writer had encoded them. This finds such a key if the
    /// record that is being handled has it in the same form.
    func formerValue<Key, Value>(for key: Bytes, in table: JobState<Key, Value>) throws -> Bytes? {
        guard let rawKey = current.key?.bytes, rawKey != key,
            let stored = try state().get(table.keys(.value, nil, rawKey)),
            let decoded = try? table.codecs.key(of: current)
        else { return nil }
        return table.codecs.canonical(decoded) == key ? stored : nil
    }
}
