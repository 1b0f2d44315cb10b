internal import ApusLogEngine
package import ApusPrimitives

/// How far the files of a log can be believed, from what its directory says. It decides whether a
/// bad place is damage or only what a crash may leave.
package enum Trust: Sendable, Equatable {
    /// The clean-stop marker is there: every file is complete.
    case cleanlyStopped
    /// No marker: the directory is in use, or its owner did not stop cleanly. All below the
    /// recovery point had been synced, and nothing else is promised.
    case flushed(below: Offset)
    /// Nothing is known, as for a copy outside a log directory. A bad place counts as unfinished
    /// only where nothing whole follows: nobody can tell whether it had been synced.
    case alone

    /// - Parameters:
    ///   - offset: the first offset that the bad place may concern.
    ///   - isTail: nothing whole follows, or what is wrong is made again by any recovery.
    func severity(at offset: Offset, isTail: Bool) -> Finding.Severity {
        switch self {
        case .cleanlyStopped: .damaged
        case .flushed(let point): offset < point ? .damaged : .unclean
        case .alone: isTail ? .unclean : .damaged
        }
    }
}

/// What a log directory's own files say about its logs. Read only.
package struct RootState: Sendable {
    package let path: String
    package private(set) var isCleanlyStopped = false
    /// Whether somebody keeps checkpoints here. Kafka's controllers do not.
    private var hasCheckpoints = false
    package private(set) var recoveryPoints: [TopicPartition: Offset] = [:]
    package private(set) var logStarts: [TopicPartition: Offset] = [:]
    package private(set) var highWatermarks: [TopicPartition: Offset] = [:]
    /// Where the cleaner will go on; a log that is listed is compacted.
    package private(set) var cleaned: [TopicPartition: Offset] = [:]
    /// Checkpoints that cannot be read.
    package private(set) var problems: [Finding] = []

    /// nil where `path` is no log directory: it has no marker, checkpoint, journal or
    /// `meta.properties`.
    package init?(_ path: String, files: any FileSystem) throws(FileError) {
        self.path = path
        isCleanlyStopped = try CleanShutdownMarker.exists(in: path, files)
        var isRoot = isCleanlyStopped
        for name in ["meta.properties", JournalFile.directoryName]
        where try files.attributes(path + "/" + name) != nil { isRoot = true }
        for kind in [OffsetCheckpoint.recoveryPoint, .logStart, .highWatermark, .cleaner] {
            guard let bytes = try read(kind, files) else { continue }
            (isRoot, hasCheckpoints) = (true, true)
            do {
                take(
                    try OffsetCheckpoint.decode(bytes, file: path + "/" + kind.rawValue), as: kind)
            } catch {
                problems.append(Finding(damage: error))
            }
        }
        if !isRoot { return nil }
    }

    private func read(_ kind: OffsetCheckpoint, _ files: any FileSystem) throws(FileError)
        -> Bytes?
    {
        do {
            return try files.readAll(path + "/" + kind.rawValue, limit: CheckpointText.sizeLimit)
        } catch {
            if error.isMissing { return nil }
            throw error
        }
    }

    private mutating func take(_ offsets: [TopicPartition: Offset], as kind: OffsetCheckpoint) {
        switch kind {
        case .recoveryPoint: recoveryPoints = offsets
        case .logStart: logStarts = offsets
        case .highWatermark: highWatermarks = offsets
        case .cleaner: cleaned = offsets
        }
    }

    /// Whether a missing marker says that the directory is in use or was left uncleanly. It says nothing of
    /// a controller of Kafka, which has the metadata log alone and syncs all that it promises.
    func isUnclean(with partitions: [InspectedPartition]) -> Bool {
        let isController =
            !hasCheckpoints && !partitions.isEmpty
            && partitions.allSatisfy { $0.partition?.topic == PartitionDirectoryName.metadataTopic }
        return !isCleanlyStopped && !isController
    }

    func trust(_ partition: TopicPartition) -> Trust {
        if isCleanlyStopped { return .cleanlyStopped }
        if let point = recoveryPoints[partition] { return .flushed(below: point) }
        // Kafka syncs the metadata log before it counts as committed and keeps no recovery point.
        return partition.topic == PartitionDirectoryName.metadataTopic
            ? .alone : .flushed(below: .zero)
    }
}
