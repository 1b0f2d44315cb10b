internal import ApusPrimitives

extension LogStore {
    /// Appends to several partitions and topics, and moves cursors: all of it or nothing, for readers and
    /// after every crash.
    ///
    ///     try store.transaction { transaction in
    ///         try transaction.append("-20", key: "ann", to: accounts)
    ///         try transaction.append("+20", key: "bob", to: accounts)
    ///     }
    ///
    /// When this returns, all of it is on disk, with one sync, and readers see it. Transactions that are
    /// committed at once share that sync.
    ///
    /// The body only gathers what is to be done. It may read, and take its time: it keeps nobody waiting,
    /// and what it reads is not yet changed by the transaction itself. Where it must not have changed by
    /// others either, give `expectedEndOffset` or `ifUnchanged`. While the transaction is then being synced, whoever else
    /// appends to its partitions waits.
    ///
    /// In each partition the end of a transaction takes one offset more, which no reader is given.
    ///
    /// - Returns: what the body returns.
    /// - Throws: what the body throws, `unexpectedEndOffset`, `recordTooLarge`, `appendTooLarge`,
    ///   `keyRequired`, `tooManyCursors`, `offsetOutOfRange`, `storageFull`: nothing has happened. With
    ///   `offline` the next opening shows whether all of it is there or nothing. With `incomplete`
    ///   nothing is there, unless the store ends before it has room again.
    @discardableResult
    public func transaction<Success>(
        _ body: (inout Transaction) throws -> Success
    ) throws -> Success {
        var transaction = Transaction(self)
        let success = try body(&transaction)
        if let pending = try submit(transaction) { try committer.finish(pending) }
        transaction.forgetGiven()
        return success
    }

    /// As the form that blocks.
    @discardableResult
    public func transaction<Success>(
        isolation: isolated (any Actor)? = #isolation,
        _ body: (inout Transaction) throws -> Success
    ) async throws -> Success {
        var transaction = Transaction(self)
        let success = try body(&transaction)
        try await commit(transaction)
        return success
    }

    /// As the form that blocks, with a body that waits.
    @discardableResult
    public func transaction<Success>(
        isolation: isolated (any Actor)? = #isolation,
        _ body: (inout Transaction) async throws -> Success
    ) async throws -> Success {
        var transaction = Transaction(self)
        let success = try await body(&transaction)
        try await commit(transaction)
        return success
    }

    private nonisolated(nonsending) func commit(_ transaction: Transaction) async throws {
        let topics = transaction.parts.map { ObjectIdentifier($0.topic) }
        // The queue's threads may keep their closures for a moment after this call, but not the store.
        let waiting = Guarded<Transaction?>(transaction)
        let step: @Sendable (()) throws -> PendingTransaction? = { [committer] _ in
            let transaction = waiting.withLock { $0.take() }
            let pending = try transaction.flatMap { try $0.store.submit($0) }
            committer.lastByTopic.withLock { for topic in topics { $0[topic] = pending } }
            return pending
        }
        if let pending = try await disk.run(inOrderOf: topics, preparing: {}, step) {
            defer {
                committer.lastByTopic.withLock {
                    for topic in topics where $0[topic] === pending { $0[topic] = nil }
                }
            }
            // Its one thread commits all that have come by then.
            try await committing.run { try self.committer.finish(pending) }
        }
        transaction.forgetGiven()
    }

    /// Returns nil if nothing is left to do.
    private func submit(_ transaction: Transaction) throws -> PendingTransaction? {
        try withState { _ in }
        let pending = try transaction.prepare()
        if pending.size == 0 { return nil }
        try readyCursors(forCommit: true)
        if pending.parts.isEmpty, reserve.isShortOfSpace {
            // One batch is atomic without markers, which compaction could not remove for a day.
            let positions = Dictionary(
                pending.moves.map { ($0.key, $0.offset) }, uniquingKeysWith: max)
            try PartitionCore.synchronize(pending.moves.map { ($0.partition, $0.offset) })
            try commitCursors(positions, movingBack: false)
            return nil
        }
        committer.submit(pending)
        return pending
    }
}
