internal import ApusLogEngine
internal import ApusPrimitives

extension StoreDirectory {
    /// Keeps other users out of a log directory that an earlier release, Kafka or an operator has
    /// created. A failure is ignored, because some file systems have no rights.
    ///
    /// A directory with somebody else's files or subdirectories, such as `/var/lib`, keeps its rights, and so
    /// does one that refuses the change. The directories with records in it are made private instead.
    static func makePrivate(_ path: String, _ files: any FileSystem) {
        guard files is PosixFileSystem || files is ClaimedFiles else { return }
        let machine = PosixFileSystem()
        guard let names = try? machine.list(path) else { return }
        let logs = Set(names.filter { holdsRecords($0, in: path) })
        // Kafka's format step writes SCRAM credentials there, and lets everybody read them.
        let mayHaveSecrets = names.contains("bootstrap.checkpoint")
        let isShared = names.contains { name in
            if logs.contains(name) || name == "lost+found" || StoreFiles.isOfJournal(name) {
                return false
            }
            return (try? machine.attributes("\(path)/\(name)"))?.kind == .directory
                || !(mayHaveSecrets || OwnFileName.isOfLogDirectory(name))
        }
        if !isShared, machine.closeToOthers(path + "/.") { return }
        for name in logs { machine.closeToOthers("\(path)/\(name)") }
    }

    private static func holdsRecords(_ name: String, in path: String) -> Bool {
        switch PartitionDirectoryName(name) {
        case .live: (try? PartitionFolder(name, in: path, PosixFileSystem()).contents()) == .log
        case .deleted: true
        case .other: name == JournalFile.directoryName || PartitionDirectoryName.isStray(name)
        }
    }
}
