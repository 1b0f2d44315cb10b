package import ApusPrimitives

extension LogDirectory {
    /// Cleans the compacted log that needs it most. Logs past `max.compaction.lag.ms` come first, and
    /// then the highest dirty ratio above `min.cleanable.dirty.ratio`.
    ///
    /// It blocks. Call it from a background thread, and again as long as it returns a report. Several
    /// threads may call it, and they never clean the same log. A failure is logged, and the next log is
    /// tried.
    ///
    /// - Parameter finished: logs to skip.
    /// - Returns: nil if no log is due.
    @discardableResult
    package func cleanFilthiest(
        now: ClusterTime, _ resources: CleaningResources, except finished: Set<TopicPartition> = []
    ) -> CleaningReport? {
        for log in filthyLogs(now: now) where !finished.contains(log.topicPartition) {
            if isOffline || resources.isCancelled() { return nil }
            do throws(LogError) {
                if let report = try LogCleaner(log).clean(resources, now: now) { return report }
            } catch .closed {
                // Deleted meanwhile.
            } catch .cleaningAbandoned(let reason) {
                context.world.log(.info, "\(reason): a later round will start over")
            } catch .io(let error) where error.isNoSpace {
                context.world.log(
                    .warn, "cleaning of log \(log.topicPartition) is postponed: \(error)")
            } catch {
                // The log is uncleanable or the directory is offline, which has been logged.
            }
        }
        return nil
    }

    /// The compacted logs that are due, the filthiest first.
    private func filthyLogs(now: ClusterTime) -> [Log] {
        var due: [(log: Log, range: CleaningRange)] = []
        let compacted = logs {
            guard case .resting = $0.cleaningState else { return false }
            return $0.isClaimed && $0.configuration.cleanup.contains(.compact)
        }
        for log in compacted {
            do throws(LogError) {
                let range = try log.cleaningRange(now: now)
                // A gap may have had the marker that aborts a record, or the record that a tombstone deletes.
                // It is known only once the log has been opened.
                if range.isDue(log.configuration), log.gaps.isEmpty { due.append((log, range)) }
            } catch .corrupt(let file, let position, let reason) {
                LogCleaner(log).setUncleanable(
                    .corrupt(file: file, position: position, reason: reason))
            } catch .closed {
                // Deleted meanwhile.
            } catch {
                context.world.log(.warn, "the cleaner skips log \(log.topicPartition): \(error)")
            }
        }
        // Ties are broken by name, so that the order does not depend on a dictionary's.
        due.sort {
            ($0.range.overdue, $0.range.dirtyRatio, $1.log.topicPartition)
                > ($1.range.overdue, $1.range.dirtyRatio, $0.log.topicPartition)
        }
        return due.map(\.log)
    }
}
