internal import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives

/// The snapshots of the metadata log: files named `<end>-<epoch>.checkpoint` beside it.
///
/// A snapshot gets its name when all of it is synced. Until then it is a `.part`, which no start uses.
/// All methods block on the disk.
package struct SnapshotFiles: Sendable {
    /// What comes after the name of one that is not finished. Both may be under way at a time.
    private enum Unfinished: String {
        case own = ".part"
        case fetched = ".fetched.part"
    }

    /// That of the metadata log.
    package let directory: String
    package let files: any FileSystem

    /// The oldest first. The one of a new cluster is not among them: it holds no data.
    package func list() throws(FileError) -> [StoredSnapshot] {
        var found: [StoredSnapshot] = []
        for name in try files.list(directory) {
            guard let id = SnapshotID(fileName: name), id > .founding,
                let attributes = try files.attributes("\(directory)/\(name)")
            else { continue }
            found.append(StoredSnapshot(id: id, size: Int64(attributes.size)))
        }
        return found.sorted { $0.id < $1.id }
    }

    /// Removes what a process did not finish.
    func removeUnfinished() throws(FileError) {
        for name in try files.list(directory)
        where name.hasSuffix(Unfinished.own.rawValue) && OwnFileName.isOfLog(name) {
            try files.remove("\(directory)/\(name)")
        }
    }

    /// Removes all that are older than `oldest`.
    package func remove(before oldest: SnapshotID) throws(FileError) {
        for snapshot in try list() where snapshot.id < oldest {
            try files.remove(path(of: snapshot.id))
        }
    }

    private func path(of id: SnapshotID) -> String { "\(directory)/\(id.fileName)" }
    private func path(of id: SnapshotID, _ unfinished: Unfinished) -> String {
        path(of: id) + unfinished.rawValue
    }

    package init(directory: String, files: any FileSystem) {
        self.directory = directory
        self.files = files
    }
}

// MARK: Reading

extension SnapshotFiles {
    package func load(_ id: SnapshotID, clusterID: String) throws(SnapshotError) -> MetadataSnapshot
    {
        try load(id, from: path(of: id), clusterID: clusterID)
    }

    /// As `load`, for one that has come from another node and has no name yet.
    func loadFetched(
        _ id: SnapshotID, clusterID: String
    ) throws(SnapshotError) -> MetadataSnapshot {
        try load(id, from: path(of: id, .fetched), clusterID: clusterID)
    }

    /// The snapshot with which a quorum of `kraft.version` 1 began: it names the first voters. Any other
    /// quorum has one only if Kafka 4.4 formatted it.
    package func loadFounding(clusterID: String) throws(SnapshotError) -> MetadataSnapshot? {
        do throws(FileError) {
            if try files.attributes(path(of: .founding)) == nil { return nil }
        } catch {
            throw SnapshotError("\(error)")
        }
        return try load(.founding, clusterID: clusterID)
    }

    /// As `load`, for a file of any name.
    package func load(
        _ id: SnapshotID, from path: String, clusterID: String
    ) throws(SnapshotError) -> MetadataSnapshot {
        do {
            var reader = SnapshotReader(id, clusterID: clusterID)
            var batches = try BatchReader(path, files: files)
            while true {
                switch try batches.next() {
                case .batch(let batch, _): try reader.read(batch)
                case .damage(let damage):
                    throw SnapshotError("\(damage.reason) at byte \(damage.position)")
                case .end: return try reader.finish()
                }
            }
        } catch {
            throw SnapshotError("\(path): ", cause: error)
        }
    }

    /// A piece of the file, for another node.
    package func content(
        of id: SnapshotID, from position: Int64, maxBytes: Int
    ) throws(FileError) -> Payload {
        let file = try files.open(path(of: id), .read).holding()
        let size = try file.size()
        let position = Int(position)
        return .file(
            FileRegion(
                file: file, position: position, count: min(maxBytes, max(size - position, 0))))
    }
}

// MARK: Writing

extension SnapshotFiles {
    /// Writes a snapshot. It is on disk when this returns; where this throws, nothing is left of it.
    package func write(_ snapshot: MetadataSnapshot) throws(FileError) -> StoredSnapshot {
        let path = path(of: snapshot.id, .own)
        do throws(FileError) {
            let file = try files.open(path, .replace)
            var position = 0
            try snapshot.encode { (batch) throws(FileError) in
                try file.write(batch, at: position)
                position += batch.count
            }
            return try finish(snapshot.id, .own)
        } catch {
            // It may take the room that others need. If it stays, the next start removes it.
            try? files.remove(path)
            throw error
        }
    }

    /// Writes the snapshot with which a quorum begins.
    package func writeFounding(of voters: VoterSet, clusterID: String) throws(FileError) {
        _ = try write(
            MetadataSnapshot(
                .founding, of: MetadataImage(clusterID: clusterID), lastAppended: Timestamp(0),
                quorum: (kraftVersion: 1, voters: voters)))
    }

    /// Writes a piece of a snapshot from another node; position 0 begins it again.
    package func store(_ piece: Bytes, of id: SnapshotID, at position: Int64) throws(FileError) {
        let file = try files.open(path(of: id, .fetched), position == 0 ? .replace : .readWrite)
        try file.write(piece, at: Int(position))
    }

    /// Syncs a snapshot of which all pieces are written, and gives it its name.
    func finishFetched(_ id: SnapshotID) throws(FileError) -> StoredSnapshot {
        try finish(id, .fetched)
    }

    /// Forgets one that cannot be used.
    func discardFetched(_ id: SnapshotID) {
        // It is rewritten from its beginning, or removed by the next start.
        try? files.remove(path(of: id, .fetched))
    }

    private func finish(
        _ id: SnapshotID, _ unfinished: Unfinished
    ) throws(FileError) -> StoredSnapshot {
        let file = try files.open(path(of: id, unfinished), .readWrite)
        try file.synchronize()
        let size = try file.size()
        try files.rename(path(of: id, unfinished), to: path(of: id))
        try files.synchronizeDirectory(directory)
        return StoredSnapshot(id: id, size: Int64(size))
    }
}
