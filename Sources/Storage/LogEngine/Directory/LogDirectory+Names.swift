package import ApusPrimitives

/// Keeps a new log from taking the directory of another log, or of a user.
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
    /// or that has records or other files. The removal is on disk when this returns.
    package func removeUnusedDirectories(of partitions: [TopicPartition]) throws(LogError) {
        try changes.withLock { (_) throws(LogError) in
            let used = try logsByFoldedName() ?? [:]
            let free = partitions.filter { log($0) == nil && used[$0.folded] == nil }
            let found = try free.map(leftovers)
            // A creation that was refused has made no directory, so the empty ones are a user's.
            let wasRefused = found.contains(.foreign) || found.contains(.records)
            for (partition, left) in zip(free, found)
            where left == .unused || (left == .empty && !wasRefused) {
                try removeDirectory(of: partition)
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
            case .empty, .unused: if used != nil { try removeDirectory(of: partition) }
            case .records:
                throw .unusableDirectory(
                    path + "/\(partition)",
                    reason: "it has records that belong to no open log; move it away")
            case .foreign:
                throw .unusableDirectory(
                    path + "/\(partition)",
                    reason: "it has files that are not a log's; move it away, or choose another "
                        + "name for the topic")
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
        case empty
        /// No more than a creation writes.
        case unused
        /// A log's files that a creation leaves alone, such as the snapshot with which a metadata log begins.
        case otherFiles
        case records
        /// A user's files.
        case foreign
    }

    private func leftovers(of partition: TopicPartition) throws(LogError) -> Leftovers {
        let (files, folder) = (context.files, self.folder(of: partition))
        return try context.writing { () throws(FileError) -> Leftovers in
            if try files.attributes(folder.path) == nil { return .absent }
            if try folder.contents() == .foreign || folder.isAlias { return .foreign }
            let names = try files.list(folder.path).filter { $0 != PartitionFolder.lostAndFound }
            guard names.allSatisfy(OwnFileName.isOfLog) else { return .foreign }
            var found: Leftovers = names.isEmpty ? .empty : .unused
            for name in names where !name.hasPrefix(PartitionMetadata.fileName) {
                switch LogFileName(name) {
                case .live(.zero, .log)
                where try files.attributes(folder.path + "/" + name)?.size == 0:
                    continue
                case .live(_, .log), .swap(_, .log): return .records
                default: found = .otherFiles
                }
            }
            return found
        }
    }

    private func removeDirectory(of partition: TopicPartition) throws(LogError) {
        try context.writing { () throws(FileError) in _ = try folder(of: partition).remove() }
    }

    private func folder(of partition: TopicPartition) -> PartitionFolder {
        PartitionFolder("\(partition)", in: path, context.files)
    }
}

extension TopicPartition {
    fileprivate var folded: TopicPartition {
        TopicPartition(topic: topic.lowercased(), partition: partition)
    }
}
