package import ApusPrimitives

/// Keeps a new log from taking the directory of another.
extension LogDirectory {
    /// Whether names that differ only in case are one name here, as is usual on macOS and Windows.
    package var ignoresCase: Bool {
        get throws(LogError) {
            try context.reading { () throws(FileError) in
                try context.files.attributes(path + "/" + Self.lockName.uppercased()) != nil
            }
        }
    }

    /// Removes the directories that a failed `createLogs` has left of these partitions. It keeps any that a log uses
    /// or that has records. The removal is on disk when this returns.
    package func removeUnusedDirectories(of partitions: [TopicPartition]) throws(LogError) {
        try changes.withLock { (_) throws(LogError) in
            let used = try logsByFoldedName() ?? [:]
            for partition in partitions where log(partition) == nil && used[partition.folded] == nil
            {
                if try leftovers(of: partition) == .unused { try removeDirectory(of: partition) }
            }
            try context.synchronizeNames(in: path)
        }
    }

    /// Returns when creating these logs replaces nothing that is needed.
    ///
    /// - Precondition: `changes` is held, and the partitions have no logs.
    func requireFreeNames(of partitions: [TopicPartition]) throws(LogError) {
        var used = try logsByFoldedName()
        for partition in partitions {
            if let other = used?.updateValue(partition, forKey: partition.folded) {
                throw .differsOnlyInCase(partition, from: other)
            }
            switch try leftovers(of: partition) {
            case .absent, .otherFiles: break
            // It may be spelt differently, and the next start names a log after its directory.
            case .unused: if used != nil { try removeDirectory(of: partition) }
            case .records:
                throw .unusableDirectory(
                    path + "/\(partition)",
                    reason: "it has records that belong to no open log; move it away")
            }
        }
    }

    /// Throws `differsOnlyInCase` if the volume takes the partition's name for that of another log.
    func requireNoOtherSpelling(of partition: TopicPartition) throws(LogError) {
        if let other = try logsByFoldedName()?[partition.folded], other != partition {
            throw .differsOnlyInCase(partition, from: other)
        }
    }

    /// nil unless the volume ignores case.
    private func logsByFoldedName() throws(LogError) -> [TopicPartition: TopicPartition]? {
        guard try ignoresCase else { return nil }
        let all = logs(where: { _ in true }).map(\.topicPartition)
        return Dictionary(all.map { ($0.folded, $0) }) { first, _ in first }
    }

    /// What a partition without a log has under its name.
    private enum Leftovers {
        case absent
        /// No more than a creation writes.
        case unused
        /// Files that a creation leaves alone, such as the snapshot with which a metadata log begins.
        case otherFiles
        case records
    }

    private func leftovers(of partition: TopicPartition) throws(LogError) -> Leftovers {
        let (files, directory) = (context.files, path + "/\(partition)")
        return try context.writing { () throws(FileError) -> Leftovers in
            guard try files.attributes(directory)?.kind == .directory else { return .absent }
            var found = Leftovers.unused
            for name in try files.list(directory) where !name.hasPrefix(PartitionMetadata.fileName)
            {
                switch LogFileName(name) {
                case .live(.zero, .log)
                where try files.attributes(directory + "/" + name)?.size == 0:
                    continue
                case .live(_, .log), .swap(_, .log): return .records
                default: found = .otherFiles
                }
            }
            return found
        }
    }

    private func removeDirectory(of partition: TopicPartition) throws(LogError) {
        let (files, directory) = (context.files, path + "/\(partition)")
        try context.writing { () throws(FileError) in
            for name in try files.list(directory) { try files.remove(directory + "/" + name) }
            try files.removeDirectory(directory)
        }
    }
}

extension TopicPartition {
    fileprivate var folded: TopicPartition {
        TopicPartition(topic: topic.lowercased(), partition: partition)
    }
}
