public import ApusEvents
internal import ApusPrimitives
internal import LogCore

extension EventLog {
    /// Lets a replicated state go on after `lostHistory`, with what its topics still have. Stop all its instances first.
    ///
    /// It takes the newest whole snapshot, and the commands after it if they fit. It passes that state to `review`, which may
    /// repair it, or throw to leave everything as it is. Then that state replaces all that the topics have. If the call is
    /// interrupted, make it again.
    ///
    /// - Parameter initial: counts only if there is no snapshot.
    public nonisolated(nonsending) func recover<State: ReplicatedState>(
        _ initial: State, as name: String,
        review: nonisolated(nonsending) (inout State) async throws -> Void = { _ in }
    ) async throws {
        let topics = try StateTopics(name: name, log: self)
        if try await facts(of: topics.commands) == nil, try await facts(of: topics.snapshots) == nil
        {
            throw EventLogError(.unknownTopic, "there is no state \(name) to recover")
        }
        try await topics.prepare()
        try await topics.proveLeaders()
        let end = try await topics.end(of: topics.commands)
        var machine = try await topics.salvage(initial)
        try await review(&machine.state)
        let state = try CBOR.encoding(machine.state)
        try CBOR.requireRoundTrip(of: state, as: State.self)

        let history = topics.runtime.world.random.next() | 1
        machine.restart(after: try await topics.markRestart(history, from: end), history: history)
        let facts = try await backend.describe([topics.commands, topics.snapshots])
        let first = try await topics.write(
            try Snapshot(machine.ledger, state: state, topicID: facts[0].id), writer: history,
            position: machine.ledger.position, chunkBytes: ReplicatedStateOptions().chunkBytes)
        // Older snapshots go first, because one of a longer log would count as newer than this one.
        try await backend.trim(before: [Place(topics.snapshots, 0): first])
        try await backend.trim(before: [Place(topics.commands, 0): machine.ledger.position - 1])
    }
}

extension StateTopics {
    /// The newest state that the topics give.
    fileprivate func salvage<State: ReplicatedState>(_ initial: State) async throws -> StateMachine<
        State
    > {
        var machine =
            try await newestSnapshot(atLeast: 0)?.decode(State.self, of: self).machine
            ?? StateMachine(initial, topic: commands)
        let (anchor, position) = (machine.ledger.anchor, machine.ledger.position)
        let start = try await start(of: commands)
        // How far a restore has moved the offsets; nil until the snapshot's last record is found.
        var shift: Int64? = anchor == nil && start == 0 ? 0 : nil
        var unused = 0
        try await read(commands, from: start, until: .end) { records in
            for record in records {
                guard let known = shift else {
                    if record.digest == anchor { shift = position - 1 - record.offset }
                    if CommandRecord(record).hasEntries { unused += 1 }
                    continue
                }
                let moved = CommandRecord(record, movedBy: known)
                var effects: [StateMachine<State>.Effect] = []
                do { try machine.apply(moved, own: 0, into: &effects) } catch let error
                    as EventLogError where error.kind == .lostHistory
                {
                    machine.pass(moved)
                }
            }
            return true
        }
        if shift == nil, unused > 0 {
            backend.reportLoss(
                "no snapshot leads to the \(unused) records in \(commands), so the recovery applies none of them; "
                    + "if they are newer than the snapshots, their commands are lost")
        }
        return machine
    }

    /// Appends the record at which a running instance stops, and returns it.
    ///
    /// - Parameter end: of the commands, before they were read.
    fileprivate func markRestart(_ history: UInt64, from end: Int64) async throws -> CommandRecord {
        let marker = CommandBatch(kind: .restart, writer: history).encoded
        try await append([marker], to: commands)
        var found: CommandRecord?
        while true {
            try await read(commands, from: end, until: .cancelled) { records in
                for record in records.map({ CommandRecord($0) }) where found == nil {
                    if record.value == marker {
                        found = record
                    } else if record.hasEntries {
                        throw EventLogError(
                            .invalidArgument,
                            "an instance of \(name) has written during the recovery; stop all of them, and recover again"
                        )
                    }
                }
                return found == nil
            }
            if let found { return found }
        }
    }
}

extension CommandRecord {
    fileprivate var hasEntries: Bool { (try? CommandBatch(value))?.entries.isEmpty == false }
}
