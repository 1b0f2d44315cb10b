internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives

/// Writes the log start offsets that the leader has raised, and then tells the leader. DeleteRecords waits for that.
///
/// Records are copied meanwhile. One job runs at a time, for all partitions that are due.
extension ReplicaFetcher {
    /// It does not touch the session.
    func storeStartIfDue(_ position: Position, of id: TopicPartition) {
        guard position.storedStart != nil else { return }
        unstoredStarts.insert(id)
        if exchange(&isStoringStarts, with: true) { return }
        scope.schedule(after: 0) { [self] in storeStarts() }
    }

    private func storeStarts() {
        let due = exchange(&unstoredStarts, with: []).sorted()
        let logs = due.compactMap { followed[$0]?.partition.currentLog }
        let job = { @Sendable () -> Bool in Log.storeStarts(of: logs).isEmpty }
        let isTaken = scope.submit(to: .loading, of: world.background, job) { [self] isStored in
            reportStarts(of: due, after: isStored ? 0 : Self.delays.upperBound)
        }
        if !isTaken { reportStarts(of: due, after: Self.delays.upperBound) }
    }

    /// The next request finds those that are still due.
    private func reportStarts(of due: [TopicPartition], after milliseconds: Int64) {
        scope.schedule(after: milliseconds) { [self] in
            isStoringStarts = false
            for id in due + exchange(&unstoredStarts, with: []).sorted() where followed[id] != nil {
                session.note(id)
            }
            fetchSoon()
        }
    }
}
