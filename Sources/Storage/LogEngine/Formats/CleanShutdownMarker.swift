package import ApusPrimitives

/// The file that says that a log directory's last owner has stopped cleanly.
///
/// While there is a journal, a directory has the marker's name: the *barrier*. A release that does not know the
/// journal takes it for the marker, and removes the marker before it opens any log. That fails, so it stops there.
package enum CleanShutdownMarker {
    package static let fileName = ".kafka_cleanshutdown"
    /// An empty file in the barrier, for the operator who looks into it.
    private static let hint = "start-apus-0.4-or-later-to-replay-the-journal"

    package static func exists(in root: String, _ files: any FileSystem) throws(FileError) -> Bool {
        try kind(in: root, files).map { $0 != .directory } ?? false
    }

    /// nil if there is neither the marker nor the barrier.
    static func kind(
        in root: String, _ files: any FileSystem
    ) throws(FileError) -> FileAttributes.Kind? {
        try files.attributes(root + "/" + fileName)?.kind
    }

    /// The barrier is on disk once `root` has been synced.
    static func createBarrier(in root: String, _ files: any FileSystem) throws(FileError) {
        try files.createDirectory(root + "/" + fileName)
        _ = try files.open("\(root)/\(fileName)/\(hint)", .create)
    }

    /// Returns whether there was one.
    static func removeBarrier(in root: String, _ files: any FileSystem) throws(FileError) -> Bool {
        guard try kind(in: root, files) == .directory else { return false }
        let barrier = root + "/" + fileName
        for name in try files.list(barrier) { try files.remove(barrier + "/" + name) }
        try files.removeDirectory(barrier)
        return true
    }
}
