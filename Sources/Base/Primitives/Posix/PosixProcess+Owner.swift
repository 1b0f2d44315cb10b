internal import Glibc

extension PosixProcess {
    /// The id of the user who owns a file, if this process runs as root and that user is another. Files
    /// that the process creates beside it would be closed to that user.
    public static func ownerOtherThanRoot(of path: String) -> UInt32? {
        var status = stat()
        // Safe: the kernel fills `status` and keeps no pointer.
        guard geteuid() == 0, unsafe stat(path, &status) == 0, status.st_uid != 0 else {
            return nil
        }
        return status.st_uid
    }
}
