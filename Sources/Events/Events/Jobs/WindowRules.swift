internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// Adds to windows and closes them. Each stored window has a timer.
final class WindowRules<Key, Value>: Sendable {
    typealias Combine = @Sendable (Value, Value) throws -> Value
    typealias Closed = @Sendable (ClosedWindow<Key, Value>, JobContext) throws -> Void
    typealias Updated = @Sendable (WindowUpdate<Key, Value>, JobContext) throws -> Void

    let name: String
    let stage: String
    /// Its place in the stage's `clocked`.
    private let number: Int
    /// nil for sessions.
    private let advance: TimeDivisor?
    let keys: StateKey
    let codecs: Codecs<Key, Value>
    let shape: WindowShape
    let grace: Int64
    let late: String?
    let combine: Combine
    let closed: Closed
    let updated: Updated?
    /// Whether values may stay in `DecodedValues`. It ends with the first that the codec changes or refuses.
    private let defersEncoding = Atomic(DecodedValues.canKeep(Value.self))

    init(
        stage: String, number: Int, keys: StateKey, codecs: Codecs<Key, Value>, shape: WindowShape,
        grace: Int64,
        late: String?, combine: @escaping Combine, closed: @escaping Closed, updated: Updated?
    ) {
        name = codecs.topic
        self.stage = stage
        self.number = number
        advance = shape.advance.map { TimeDivisor(max($0, 1)) }
        self.keys = keys
        self.codecs = codecs
        self.shape = shape
        self.grace = grace
        self.late = late
        self.combine = combine
        self.closed = closed
        self.updated = updated
    }

    /// Moves the stream time to the event. Returns false if that is from the future, and has been set aside.
    @inline(__always) func admit(
        to schedule: Schedule, in owned: OwnedPartition, _ context: JobContext
    ) throws -> Bool {
        if try context.setAsideIfFromFuture(in: late) { return false }
        owned.clock.give(context.timestamp, to: schedule)
        return true
    }

    /// Adds the event to the key's windows, the latest first.
    ///
    /// - Parameters:
    ///   - first: gives the value of a window that has none yet.
    ///   - next: gives the new value of one that has.
    @inline(__always) func add(
        for key: Key, _ context: JobContext, first: () throws -> Value,
        next: (Value) throws -> Value
    ) throws {
        let owned = try context.partition(of: stage)
        let schedule = try context.schedule(of: name, number: number, in: owned)
        guard let advance else {
            return try addToSession(of: key, schedule, context, first: first, next: next)
        }
        let state = owned.state
        let time = context.timestamp
        var start = advance.quotient(of: time) * advance.length
        try state.prepareKey(keys, .window, start, key, codecs)
        guard try admit(to: schedule, in: owned, context) else { return }
        while true {
            let due = start + shape.size + grace
            if due <= schedule.now { return try context.setAside(in: late, by: schedule) }
            let number = try state.numberOfPreparedKey()
            let slot = Int(state.marks(at: number).slot)
            let sum: Value
            // Another job may have declared the same windows, with another type.
            if slot >= 0, state.decoded.owner(of: slot) == ObjectIdentifier(self) {
                sum = try next(state.decoded.value(in: slot))
                state.decoded.set(sum, in: slot)
            } else if let old = try state.value(at: number) {
                sum = try next(try codecs.value(stored: old))
                try store(sum, at: number, in: state)
            } else {
                sum = try first()
                try store(sum, at: number, in: state)
                context.effects.schedule(state.key(at: number), at: due, in: schedule)
            }
            if updated != nil { try reportUpdate(key, sum, start: start, context) }
            start -= advance.length
            guard start + shape.size > time, start >= 0 else { return }
            try state.prepareKey(keys, .window, start, key, codecs)
        }
    }

    /// A value that changes for the second time in a round is kept decoded from then on.
    @inline(never)
    private func store(_ value: Value, at number: Int, in state: PartitionState) throws {
        let hasChanged = state.marks(at: number).isChanged
        let bytes = try codecs.stored(value)
        try state.set(bytes, at: number)
        guard hasChanged, defersEncoding.load(ordering: .relaxed), isExact(bytes, for: value) else {
            return
        }
        state.keepDecoded(value, at: number, by: self)
    }

    /// Whether the bytes decode to the same value. If not, results would depend on where rounds end.
    ///
    /// It is safe: both values have no references, and are compared while they are lent.
    private func isExact(_ bytes: Bytes?, for value: Value) -> Bool {
        if let bytes, let decoded = try? codecs.value(stored: bytes) {
            let isSame = unsafe withUnsafeBytes(of: value) { own in
                unsafe withUnsafeBytes(of: decoded) { unsafe own.hasSameBytes(as: $0) }
            }
            if isSame { return true }
        }
        defersEncoding.store(false, ordering: .relaxed)
        return false
    }

    /// If it were inlined, `add` would look up the type `WindowUpdate` for each record.
    @inline(never)
    private func reportUpdate(_ key: Key, _ value: Value, start: Int64, _ context: JobContext)
        throws
    {
        try updated?(
            WindowUpdate(key: key, value: value, start: start, end: start + shape.size), context)
    }

    func expire(_ stateKey: Bytes, due: Int64, _ context: JobContext) throws {
        if shape.advance == nil { return try closeSessions(stateKey, due: due, context) }
        let state = try context.state()
        let entry = try state.number(of: stateKey)
        guard let value = try state.value(at: entry) else { return }
        try state.set(nil, at: entry)
        let (number, key) = try keys.parts(of: stateKey)
        let start = number.asEventTime
        try close(key, value, start: start, end: start + shape.size, context)
    }

    func close(_ key: Bytes, _ value: Bytes?, start: Int64, end: Int64, _ context: JobContext)
        throws
    {
        // A result must not be from the future, which brokers refuse and which moves later windows.
        let isEarly =
            context.owned?.clock.isClosing == true && advance != nil && start <= context.roundStart
        let time = isEarly ? min(end - 1, context.roundStart) : end - 1
        try context.handleDue(key, value, at: time, of: name) { record in
            let window = ClosedWindow(
                key: try codecs.key(of: record), value: try codecs.value(stored: value),
                start: start, end: end)
            try closed(window, context)
        }
    }
}

extension WindowRules: DecodedValues.Encoder {
    func encode(slot: Int, of values: DecodedValues, limit: Int) -> Bytes? {
        let value: Value = values.value(in: slot)
        let bytes = (try? codecs.stored(value)).flatMap { $0.count <= limit ? $0 : nil }
        return isExact(bytes, for: value) ? bytes : nil
    }
}
