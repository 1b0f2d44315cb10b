internal import ApusLogEngine
package import ApusPrimitives

/// What belongs to a store in a directory that may also have a user's files. It does not open the store.
package struct StoreFiles {
    private let path: String
    private let files: any FileSystem

    package init(in path: String, _ files: any FileSystem) {
        self.path = path
        self.files = files
    }

    /// The topics that have a log there. There are none if the directory is missing. Topic names are ASCII.
    package func topics() throws(FileError) -> Set<String> {
        guard try files.attributes(path)?.kind == .directory else { return [] }
        var found: Set<String> = []
        for name in try files.list(path) {
            guard case .live(let id) = PartitionDirectoryName(name),
                try PartitionFolder(name, in: path, files).isLog()
            else { continue }
            found.insert(id.topic)
        }
        return found
    }

    /// Removes the store's files, and the directories that are empty then. It follows no symbolic link.
    ///
    /// - Precondition: the caller holds the directory's lock.
    package func remove(sparing spared: [String]) throws(FileError) {
        for name in try files.list(path) where !spared.contains(name) {
            let folder = PartitionFolder(name, in: path, files)
            guard try files.attributes(folder.path)?.kind == .directory else {
                if OwnFileName.isOfLogDirectory(name) { try files.remove(folder.path) }
                continue
            }
            if folder.isLink { continue }
            if Self.isOfJournal(name) {
                for file in try files.list(folder.path) {
                    try files.remove(folder.path + "/" + file)
                }
                try files.removeDirectory(folder.path)
            } else if PartitionDirectoryName(name) != .other, try folder.contents() != .foreign {
                try folder.remove()
            }
        }
    }

    /// Whether a subdirectory of this name is the journal or its barrier.
    static func isOfJournal(_ name: String) -> Bool {
        name == JournalFile.directoryName || name == CleanShutdownMarker.fileName
    }
}
