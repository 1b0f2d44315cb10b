package import ApusPrimitives

/// The directory of a journal that a start could not replay whole. Only the operator removes it.
///
/// Beside the journal's file it has a directory for each partition with sound records that were not replayed, so
/// `apus log dump` reads it like a log directory. Its name is that of a stray log, which lets Kafka start beside it.
package struct KeptJournal: Sendable, Equatable {
    package enum Reason: String, Sendable, CaseIterable {
        /// The journal is damaged.
        case damaged
        /// The journal is intact, but somebody who does not know it has changed the segments.
        case dropped

        fileprivate var topic: String { JournalFile.directoryName + "-" + rawValue }
    }

    package let path: String
    package let reason: Reason

    /// A name that no other has.
    static func new(in root: String, _ reason: Reason, unique: UUID128) -> KeptJournal {
        let partition = TopicPartition(topic: reason.topic, partition: PartitionIndex(0))
        let name = PartitionDirectoryName.strayName(of: partition, unique: unique)
        return KeptJournal(path: root + "/" + name, reason: reason)
    }

    /// Those of a log directory, by name.
    package static func list(
        in root: String, _ files: any FileSystem
    ) throws(FileError) -> [KeptJournal] {
        var found: [KeptJournal] = []
        for name in try files.list(root) where name.hasSuffix("-stray") {
            guard let reason = Reason.allCases.first(where: { name.hasPrefix($0.topic) }),
                try files.attributes("\(root)/\(name)/\(JournalFile.fileName)") != nil
            else { continue }
            found.append(KeptJournal(path: root + "/" + name, reason: reason))
        }
        return found
    }
}
