package import ApusLogEngine
package import ApusPrimitives

/// The cursor positions of a store that a cluster has not adopted yet, for a broker that takes the
/// directory over.
///
/// The file `apus-groups` says up to which offset of the cursors' log a cluster has adopted them:
///
///     apus-groups 1 <cluster id> <id of __cursors> <offset>
///
/// A file that names another cluster or log, or that cannot be parsed, counts as missing.
package struct StoredCursors: Sendable {
    package struct Position: Sendable, Equatable {
        package let cursor: String
        package let partition: TopicPartition
        package let topicID: TopicID
        package let offset: Offset
        /// When the cursor was moved there.
        package let committed: Timestamp
    }

    /// Ascending by cursor and partition.
    package let positions: [Position]
    private let directory: LogDirectory
    private let note: String

    /// Reads the positions. nil if the directory has no cursors, or none has moved since the last
    /// `noteAdoption`.
    ///
    /// - Precondition: no store has the directory open, and its transactions have been ended.
    /// - Throws: `damaged`, `io`, `tooManyCursors`.
    package init?(in directory: LogDirectory, newTo clusterID: String) throws(LogStoreError) {
        guard let core = CursorTable.partition(in: directory) else { return nil }
        let head = "apus-groups 1 \(TopicCatalog.Line.word(clusterID)) \(core.log.topicID) "
        let end = try core.stableEnd
        let noted = try Self.notedOffset(after: head, in: directory)
        if noted == end { return nil }
        // A log that ends before the note was restored from a copy.
        let start = max(noted < end ? noted : 0, try core.startOffset)
        positions = try Self.positions(in: core, from: start)
        self.directory = directory
        note = "\(head)\(end)\n"
    }

    /// Notes that the cluster has adopted `positions`. The note is on disk when this returns.
    ///
    /// - Throws: `storageFull`, `io`.
    package func noteAdoption() throws(LogStoreError) {
        do throws(FileError) {
            try directory.context.world.files.replaceDurably(
                directory.path + "/" + CursorTable.adoptionFileName, with: Bytes(note),
                directory: directory.path)
        } catch {
            throw LogStoreError(error)
        }
    }

    private static func notedOffset(after head: String, in directory: LogDirectory)
        throws(LogStoreError) -> Int64
    {
        let (path, files) = (
            directory.path + "/" + CursorTable.adoptionFileName, directory.context.world.files
        )
        let limit = head.utf8.count + 32
        do throws(FileError) {
            guard let size = try files.attributes(path)?.size, size <= limit,
                let text = try files.readAll(path, limit: limit).text, text.hasPrefix(head)
            else { return 0 }
            return Int64(text.dropFirst(head.count).prefix { $0 != "\n" }) ?? 0
        } catch {
            throw LogStoreError(error)
        }
    }

    private static func positions(in log: PartitionCore, from start: Int64) throws(LogStoreError)
        -> [Position]
    {
        var positions: [CursorTable.Key: Position] = [:]
        try CursorTable.forEachChange(in: log, from: .offset(start)) { key, offset, time in
            guard !key.isEnd, let index = Int32(exactly: key.partition), index >= 0 else {
                return positions.count
            }
            let partition = TopicPartition(topic: key.topic, partition: PartitionIndex(index))
            positions[key] = offset.map {
                Position(
                    cursor: key.cursor, partition: partition, topicID: key.topicID,
                    offset: Offset($0), committed: time)
            }
            return positions.count
        }
        return positions.values.sorted {
            ($0.cursor, $0.partition, $0.committed) < ($1.cursor, $1.partition, $1.committed)
        }
    }
}
