internal import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives

/// Keeps each directory's `EpochNotes` true while logs are created, replaced and moved. All of it blocks.
extension Storage {
    /// Call it before the registration. Kafka or an earlier Apus may have emptied a log and left its note.
    package func dropOutdatedNotes(of node: BrokerID, in image: MetadataImage) {
        for notes in epochNotes {
            // The directory reports a failure, and housekeeping tries again.
            if image.broker(node)?.followsRecoveryRules == false { try? notes.withdrawAll() }
            notes.tidy()
        }
    }

    func epochNotes(of directory: LogDirectory) -> EpochNotes {
        guard let place = directories.firstIndex(where: { $0 === directory }) else {
            preconditionFailure("\(directory.path) is not a directory of this broker")
        }
        return epochNotes[place]
    }

    /// Call it before a whole copy of the log takes its place in `target`.
    func carryNote(of log: Log, to target: LogDirectory) throws(LogError) {
        let epoch = epochNotes.first { $0.holds(log) }?.epoch(of: log) ?? .none
        try epochNotes(of: target).carry(epoch, to: log.topicPartition, of: log.topicID)
    }
}
