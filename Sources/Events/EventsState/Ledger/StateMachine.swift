internal import ApusEvents
internal import ApusPrimitives

/// What applying an entry has come to.
enum Outcome<Output: Sendable>: Sendable {
    case applied(Output)
    /// A command with this id was applied earlier, and had this result.
    case remembered([UInt8])
    /// The lease's number; nil if another has it.
    case claimed(Int64?)
    case done
    case failed(any Error)
}

/// A record of the commands' topic.
struct CommandRecord {
    let offset: Int64
    let time: Int64
    let value: Bytes
}

/// The program's state with its ledger. It takes the records of the commands' topic in order, and performs no I/O.
///
/// Invariant: two machines that have applied the same records are equal, if the program's handler is deterministic.
struct StateMachine<State: ReplicatedState>: Sendable {
    enum Effect: Sendable {
        /// A batch has counted. Only the instance's own batches have outcomes, one for each entry.
        case applied(writer: UInt64, sequence: Int64, [Outcome<State.Output>])
        /// The machine as it is at a checkpoint.
        case checkpoint(StateMachine, isOwn: Bool)
        /// A snapshot has become the latest.
        case announced(StoredSnapshot, previous: StoredSnapshot?)
        case warning(String)
    }

    /// How far an id's time may be ahead of the broker's. Forgetting ids of the future would refuse all of the present.
    private static var toleratedLead: Int64 { 60_000 }

    /// Of the commands' topic, for messages.
    let topic: String
    var state: State
    var ledger = Ledger()
    /// Counts the commands that this instance has applied.
    private(set) var commandCount = 0

    /// If it throws, nothing has changed.
    ///
    /// - Parameter own: this instance's writer.
    mutating func apply(_ record: CommandRecord, own: UInt64, into effects: inout [Effect]) throws {
        let batch = try decoding(record) { try CommandBatch(record.value) }
        let counts = try batch.map { try admits($0, at: record.offset, into: &effects) } ?? false
        let entries = try counts ? decoding(record) { try Self.entries(of: batch) } : []
        pass(record)
        guard let batch else {
            return effects.append(
                .warning(
                    "the record at \(place(record.offset)) is not an instance's, and is ignored"))
        }
        guard counts else { return }
        if ledger.history == 0 { ledger.history = batch.writer }
        ledger.writers.note(batch, at: record.offset)
        var outcomes: [Outcome<State.Output>] = []
        for (entry, command) in entries {
            let outcome = apply(entry, command, of: batch, into: &effects)
            if batch.writer == own { outcomes.append(outcome) }
        }
        if batch.kind == .checkpoint,
            ledger.snapshots.open(by: batch, position: ledger.position, time: record.time)
        {
            effects.append(.checkpoint(self, isOwn: batch.writer == own))
        }
        effects.append(.applied(writer: batch.writer, sequence: batch.sequence, outcomes))
    }

    /// Moves past a record without applying it.
    mutating func pass(_ record: CommandRecord) {
        ledger.position = record.offset + 1
        ledger.anchor = Digest(of: record.value)
        ledger.time = record.time
        ledger.snapshots.noteRecord(bytes: record.value.count)
    }

    /// Begins a new history after the record, with the present state and its remembered ids.
    mutating func restart(after record: CommandRecord, history: UInt64) {
        ledger.history = history
        ledger.snapshots = SnapshotSchedule()
        ledger.leases.releaseAll()
        ledger.writers.forget(before: .max)
        ledger.writers.forget(before: record.offset + 1)
        pass(record)
    }

    private func place(_ offset: Int64) -> String { "offset \(offset) of \(topic)" }

    private func admits(_ batch: CommandBatch, at offset: Int64, into effects: inout [Effect])
        throws
        -> Bool
    {
        if batch.kind == .probe { return false }
        if batch.kind == .restart {
            throw EventLogError(.lostHistory, "a recovery has begun at \(place(offset))")
        }
        if ledger.history == 0, batch.history != 0 {
            throw EventLogError(.lostHistory, "the commands before \(place(offset)) are missing")
        }
        guard batch.seen <= offset, batch.history == 0 || batch.history == ledger.history else {
            effects.append(
                .warning(
                    "the record at \(place(offset)) is ignored, because its instance had read commands "
                        + "that the topic has lost"))
            return false
        }
        return !ledger.writers.mayHaveApplied(batch)
    }

    private static func entries(of batch: CommandBatch?) throws -> [(Entry, State.Command?)] {
        var entries: [(Entry, State.Command?)] = []
        try batch?.forEachEntry { entry, bytes in
            guard case .command = entry else { return entries.append((entry, nil)) }
            entries.append((entry, .some(try CBOR.decode(State.Command.self, from: bytes))))
        }
        return entries
    }

    private func decoding<Value>(_ record: CommandRecord, _ decode: () throws -> Value) throws
        -> Value
    {
        do { return try decode() } catch {
            throw EventLogError(
                .decodingFailed,
                "this version of the program cannot decode a \(State.Command.self) at "
                    + "\(place(record.offset)): \(CBOR.reason(of: error)); run a version that can",
                cause: error)
        }
    }

    private mutating func apply(
        _ entry: Entry, _ command: State.Command?, of batch: CommandBatch,
        into effects: inout [Effect]
    ) -> Outcome<State.Output> {
        switch entry {
        case .command(let id, let fence):
            guard let command else { return .done }
            if let id, let result = ledger.results[id] { return .remembered(result) }
            if let refusal = refusal(of: id, fence) { return .failed(refusal) }
            let output = state.apply(command)
            commandCount += 1
            ledger.snapshots.noteCommand()
            if let id {
                // A result that cannot be encoded is kept as no bytes, which a retry reports.
                let result = (output as? any Encodable).flatMap { try? CBOR.encode($0).array }
                ledger.results.remember(result ?? [], for: id, limit: batch.idLimit)
            }
            return .applied(output)
        case .claim(let name, let token, let milliseconds, let replacing):
            if ledger.leases.isFull, ledger.leases[name] == nil {
                return .failed(
                    EventLogError(.tooLarge, "a state has at most \(Leases.limit) leases at once"))
            }
            return .claimed(
                ledger.leases.claim(
                    name, token: token, milliseconds: milliseconds, replacing: replacing,
                    offset: ledger.position - 1, time: ledger.time))
        case .release(let name, let token):
            ledger.leases.release(name, token: token)
        case .snapshot(let stored):
            guard ledger.snapshots.announce(stored) else { break }
            effects.append(.announced(stored, previous: ledger.snapshots.previous))
        }
        return .done
    }

    private func refusal(of id: Entry.Identity?, _ fence: Entry.Fence?) -> EventLogError? {
        if let id, ledger.results.mayHaveForgotten(id) {
            return EventLogError(
                .outcomeUnknown,
                "the id \(id.name) is older than all that the state remembers (rememberedIDs), so its "
                    + "command may have been applied earlier, and is not applied now",
                isOutcomeUnknown: true)
        }
        if let id, id.time > ledger.time, id.time &- ledger.time > Self.toleratedLead {
            return EventLogError(
                .invalidArgument,
                "the time of the id \(id.name) is more than a minute ahead of the broker's; it counts "
                    + "milliseconds since 1970")
        }
        guard let fence, ledger.leases[fence.lease]?.number != fence.number else { return nil }
        return EventLogError(
            .fenced, "the lease \(fence.lease) with number \(fence.number) has ended")
    }
}

extension StateMachine {
    init(_ state: State, topic: String) {
        self.state = state
        self.topic = topic
    }
}
