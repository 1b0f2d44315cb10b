internal import ApusLogEngine
package import ApusPrimitives

/// The losses that only the lists of a closed store or a backup show, such as a partition without its directory or its first
/// segments. Changes nothing.
package enum MissingFiles {
    /// Leaves out what cannot be read, which `apus log verify` reports by itself.
    package static func find(
        in path: String, _ files: any FileSystem
    ) throws(FileError) -> [(file: String, reason: String)] {
        var found: [(file: String, reason: String)] = []
        if let manifest = try? BackupManifest.read(in: path, files), manifest.state == .complete {
            for file in manifest.paths.map({ path + "/" + $0 })
            where try files.attributes(file) == nil {
                if try files.attributes(manifest.staged(file)) != nil { continue }
                found.append((file, "missing, though the backup lists it"))
            }
            return found
        }
        do throws(LogStoreError) {
            _ = try TopicCatalog.read(in: path, files)
        } catch {
            if case .damaged(let file, _, let reason) = error { return [(file, reason)] }
        }
        let topics = (try? ReadOnlyStore.open(path, files: files).topics()) ?? []
        // After a crash the checkpoints do not know the newest segments, but a reader finds a gap among them.
        let isUnclean = try files.attributes(path + "/" + LogDirectory.markerName) == nil
        for partition in topics.flatMap(\.partitions) {
            let result = Result<Void, any Error> {
                _ = try partition.offsets()
                guard isUnclean else { return }
                var reader = partition.reader()
                while try reader.next() != nil {}
            }
            if case .failure(LogStoreError.damaged(let file, _, let reason)) = result {
                found.append((file, reason))
            }
        }
        return found
    }
}
