internal import CApusPlatform

extension PosixFileSystem {
    /// Removes the rights of others from a directory, which keeps them from all that is in it. The
    /// group's rights stay.
    ///
    /// - Returns: false if others keep their rights: the path is a link, the directory belongs to
    ///   another user or is sticky, or the file system refuses. End the path with `/.` to follow a link.
    @discardableResult package func closeToOthers(_ path: String) -> Bool {
        // Safe: the call keeps no pointer.
        unsafe apus_close_to_others(path) == 0
    }
}

extension FileSystem {
    /// Like `open(path, .create)`, for a file that is written for other programs. The umask alone
    /// decides who may read a new one.
    package func openExport(_ path: String) throws(FileError) -> any File {
        guard self is PosixFileSystem else { return try open(path, .create) }
        // Safe: the call keeps no pointer.
        let descriptor = try FileError.check(unsafe apus_open(path, APUS_OPEN_EXPORT), "open", path)
        return PosixFile(path: path, openDescriptor: descriptor)
    }
}
