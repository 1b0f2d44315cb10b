internal import ApusLogEngine
internal import ApusPrimitives

extension StoreDirectory {
    /// Keeps other users out of a log directory that an earlier release, Kafka or an operator has
    /// created. A failure is ignored, because some file systems have no rights.
    ///
    /// A directory with somebody else's subdirectories, such as `/var/lib`, keeps its rights, and so does
    /// one that refuses the change. The directories with records in it are made private instead.
    static func makePrivate(_ path: String, _ files: any FileSystem) {
        guard files is PosixFileSystem || files is ClaimedFiles else { return }
        let machine = PosixFileSystem()
        guard let names = try? machine.list(path) else { return }
        let isShared = names.contains { name in
            !holdsRecords(name) && name != "lost+found" && name != CleanShutdownMarker.fileName
                && (try? machine.attributes("\(path)/\(name)"))?.kind == .directory
        }
        if !isShared, machine.closeToOthers(path + "/.") { return }
        for name in names where holdsRecords(name) { machine.closeToOthers("\(path)/\(name)") }
    }

    private static func holdsRecords(_ name: String) -> Bool {
        PartitionDirectoryName(name) != .other || name == JournalFile.directoryName
            || name.hasSuffix("-stray")
    }
}
