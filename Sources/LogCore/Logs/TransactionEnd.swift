internal import ApusLogEngine
internal import ApusRecordFormat

/// The markers that end a transaction of the store.
///
/// The one beside the decision comes first. Where it says that the transaction was aborted it is on disk
/// before the others are written: a decision that a crash has left without it may count.
struct TransactionEnd: Sendable {
    var outcome = ControlRecord.TransactionResult.abort
    private var places: [StoreLog] = []
    private var decision: StoreLog?

    /// Adds a partition that has records of the transaction, or may get some.
    mutating func add(_ partition: StoreLog) {
        places.append(partition)
    }

    /// Takes note that the decision is in the log.
    mutating func decide(in partition: StoreLog) {
        decision = partition
    }

    /// Writes the markers that are not there yet.
    ///
    /// - Throws: where it has to be done again.
    func write() throws(LogError) {
        try writeBesideDecision()
        for place in places { try write(at: place) }
    }

    /// Writes the first marker, unless it is there.
    func writeBesideDecision() throws(LogError) {
        guard let decision else { return }
        try write(at: decision)
        if outcome == .abort { try decision.log.commit(upTo: decision.log.logEndOffset) }
    }

    private func write(at place: StoreLog) throws(LogError) {
        do throws(LogError) {
            try place.endTransaction(outcome)
        } catch .closed {
            // The topic was deleted. Or the store is closed, and the next opening sees to it.
        } catch {
            throw error
        }
        place.followers.wake()
    }
}
