/// What stream jobs keep in `__cursors` beside their positions. `CursorTable` lists these notes.
extension Cursor {
    /// Whether `acceptLoss` has given up records of the partition that the cursor has yet to pass.
    package func hasLostRecordsAhead(in partition: LogPartition) throws -> Bool {
        guard let position = try position(of: partition) else { return false }
        return position < store.cursors.position(key(partition.core).lossNote) ?? 0
    }

    /// Lets the cursor pass the records that `acceptLoss` has given up in the topic so far.
    package func passLostRecords(in topic: Topic) throws {
        try dropNotes(Set(topic.core.present.map { key($0).lossNote }))
    }

    /// Whether the cursor's positions in the topic were committed together with a job's state.
    package func hasState(in topic: Topic) throws -> Bool {
        try store.readyCursors(forCommit: false)
        return topic.core.present.first.flatMap { store.cursors.position(key($0).stateNote) } != nil
    }

    /// Takes back `Transaction.noteState`.
    package func forgetState(in topic: Topic) throws {
        try dropNotes(Set(topic.core.present.prefix(1).map { key($0).stateNote }))
    }

    private func dropNotes(_ keys: Set<CursorTable.Key>) throws {
        try store.readyCursors(forCommit: false)
        guard keys.contains(where: { store.cursors.position($0) != nil }) else { return }
        try store.cursors.drop(where: keys.contains)
    }
}

extension LogPartition {
    /// Whether `acceptLoss` has given up records that retention would still have kept.
    package var hasAcceptedLossAfterStart: Bool {
        get throws {
            try topic.store.readyCursors(forCommit: false)
            let note = CursorTable.Key(endIn: core).lossNote
            guard let end = topic.store.cursors.position(note) else { return false }
            return try core.startOffset < end
        }
    }

    /// Whether `acceptLoss` has ever given up records of it.
    package var hasAcceptedLoss: Bool {
        get throws {
            try topic.store.readyCursors(forCommit: false)
            return topic.store.cursors.position(CursorTable.Key(endIn: core).lossNote) != nil
        }
    }
}
