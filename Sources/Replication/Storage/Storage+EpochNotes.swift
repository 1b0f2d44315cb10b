package import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives

extension EpochNotes {
    /// A broker that registers with this feature takes notes once all others do. Beside one that takes none, an old note
    /// could outrank a log with committed records. No cluster enables the feature, so every controller accepts it.
    package static let featureName = "apus.epoch.notes"

    static func areTaken(in image: MetadataImage) -> Bool {
        image.brokers.values.allSatisfy(\.takesNotes)
    }
}

extension BrokerImage {
    fileprivate var takesNotes: Bool { features.contains { $0.name == EpochNotes.featureName } }
}

/// Keeps each directory's `EpochNotes` true while logs are created, replaced and moved. All of it blocks.
extension Storage {
    /// Call it before the registration. Kafka or an earlier Apus may have emptied a log and left its note.
    package func dropOutdatedNotes(of node: BrokerID, in image: MetadataImage) {
        for notes in epochNotes {
            // The directory reports a failure, and housekeeping tries again.
            if image.broker(node)?.takesNotes == false { try? notes.withdrawAll() }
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
