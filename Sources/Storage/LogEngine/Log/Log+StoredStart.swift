package import ApusPrimitives

/// Makes `advanceLogStart` durable without waiting for the next round of checkpoints.
extension Log {
    /// Where a crash could put the log's start back to; nil if it has not advanced since `storeStarts`. It takes
    /// no lock that is held during a sync.
    package var storedStart: Offset? { state.withLock { $0.contents?.storedStart } }

    /// Writes the start offsets, with one checkpoint for each directory, and returns the failures. Blocks.
    ///
    /// A full disk is not a failure, because deleting records is how it gets room.
    package static func storeStarts(of logs: [Log]) -> [(log: Log, error: LogError)] {
        var failures: [(log: Log, error: LogError)] = []
        var rest = logs.filter { $0.storedStart != nil }
        while let first = rest.first {
            let neighbors = rest.filter { $0.context === first.context }
            rest.removeAll { $0.context === first.context }
            let starts = neighbors.map { log in log.state.withLock { $0.contents?.earliestOffset } }
            do throws(LogError) {
                _ = try succeedsIfRoom { () throws(LogError) in try first.raiseStarts(of: neighbors)
                }
                for (log, start) in zip(neighbors, starts) { log.noteStored(start) }
            } catch {
                failures += neighbors.map { (log: $0, error: error) }
            }
        }
        return failures
    }

    /// - Parameter logs: of this log's directory.
    func raiseStarts(of logs: [Log]) throws(LogError) {
        try checkpoints.logStart.raise(context) {
            var starts: [TopicPartition: Offset] = [:]
            for log in logs { starts[log.topicPartition] = log.checkpointValues()?.start }
            return starts
        }
    }

    private func noteStored(_ start: Offset?) {
        state.withLock { state in
            guard let start, let current = state.contents?.earliestOffset else { return }
            state.contents?.storedStart = current > start ? start : nil
        }
    }
}
