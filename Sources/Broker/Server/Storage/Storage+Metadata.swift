internal import ApusCoordination
package import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusReplication
internal import LogCore

extension Storage {
    /// The directory at `path`, where the cluster's metadata log is or, in a new cluster, is to be.
    ///
    /// The metadata must not start empty beside existing logs: their topics would be unknown.
    /// Those of an embedded store are adopted.
    ///
    /// - Parameter isCopy: this node is only a broker, and fetches what its log lacks from the quorum.
    /// - Throws: `StartError.metadata` where the logs say that the metadata is, or was, elsewhere, and
    ///   where records of it are missing.
    func metadataDirectory(_ path: String, isCopy: Bool) throws(StartError) -> LogDirectory {
        let name = MetadataLog.partition
        guard let chosen = directories.first(where: { $0.path == path }) else {
            preconditionFailure(
                "the configuration lets no metadata.log.dir pass but one of log.dirs, and no "
                    + "directories are opened without it")
        }
        let holder = directories.first { $0.path != path && $0.log(name) != nil }
        if let log = chosen.log(name) {
            if let holder {
                throw .metadata(
                    "one metadata log \(name) is expected, and there are two, in \(path) and in"
                        + " \(holder.path): move the one away that this cluster does not use")
            }
            let catchesUp = MetadataLog.election(besideLogIn: path, world.files)?.catchUp == .needed
            try check(log, at: "\(path)/\(name)", isCopy: isCopy || catchesUp)
            return chosen
        }
        if let holder {
            throw .metadata(
                "the metadata log \(name) is expected in \(path), and it is in \(holder.path):"
                    + " set metadata.log.dir=\(holder.path), or move it to \(path)")
        }
        if let used = directoryInUse {
            throw .metadata(
                "the metadata log \(name) is expected in \(path), and none of log.dirs holds it,"
                    + " while \(used): mount or name the directory that it is in; to begin an empty"
                    + " cluster instead, move those logs away")
        }
        return chosen
    }

    /// Refuses a metadata log without all of its records, unless a snapshot has those that are missing:
    /// topics would be gone, and their logs be nobody's.
    private func check(_ log: Log, at path: String, isCopy: Bool) throws(StartError) {
        let (start, end): (Offset, Offset)
        do throws(LogError) {
            (start, end) = (try log.logStartOffset, try log.logEndOffset)
        } catch {
            guard case .corrupt = error else { throw StartError(error) }
            throw .unusableMetadata("the metadata log cannot be used: \(error)")
        }
        let snapshots: [StoredSnapshot]
        do throws(FileError) {
            snapshots = try SnapshotFiles(directory: path, files: world.files).list()
        } catch {
            throw StartError(MetadataLogError.snapshots(error))
        }
        if snapshots.contains(where: { $0.id.endOffset >= start }) { return }
        if start > .zero {
            throw StartError(MetadataLogError.beginningLost(path: path, start: start))
        }
        if end == .zero, !isCopy, !isFollower(path), let used = directoryInUse {
            throw .unusableMetadata("the metadata log \(path) is empty, while \(used)")
        }
    }

    /// Whether the metadata log began as one that knows no voters: the leader has all that is in it.
    private func isFollower(_ path: String) -> Bool {
        let snapshots = SnapshotFiles(directory: path, files: world.files)
        let founding = try? snapshots.loadFounding(clusterID: clusterID)
        return founding?.controls.contains(.voters([])) ?? false
    }

    /// Names a directory with logs of topics that nothing but the metadata knows; nil where there is
    /// none.
    private var directoryInUse: String? {
        for directory in directories where !isEmbeddedStore(directory) {
            let count = directory.logs.count { $0.topicPartition != MetadataLog.partition }
            if count > 0 { return "\(directory.path) holds \(count) logs of partitions" }
        }
        return nil
    }

    /// How the metadata log is opened: without a record that it had it says something else.
    package static var metadataConfiguration: LogConfiguration {
        var configuration = MetadataLog.configuration
        configuration.toleratesLoss = false
        return configuration
    }
}

extension StartError {
    /// - Parameter problem: what is wrong with the metadata log, and where.
    static func unusableMetadata(_ problem: String) -> StartError {
        .metadata(MetadataLogError.advice(after: problem))
    }
}
