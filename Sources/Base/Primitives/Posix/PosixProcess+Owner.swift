internal import CApusPlatform

extension PosixProcess {
    /// The id of the user who owns a file, if this process runs as root and that user is another. Files
    /// that the process creates beside it would be closed to that user.
    public static func ownerOtherThanRoot(of path: String) -> UInt32? {
        var status = apus_file_status()
        // Safe: the call fills `status` and keeps no pointer.
        guard apus_user() == 0, unsafe apus_path_status(path, &status) == 0 else { return nil }
        return status.owner == 0 ? nil : status.owner
    }
}
