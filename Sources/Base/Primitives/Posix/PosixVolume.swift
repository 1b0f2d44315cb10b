internal import CApusPlatform

/// A file system of the machine, held by a descriptor on one of its directories.
///
/// The descriptor lives as long as the object because the kernel reports a failed write-back once
/// to each descriptor that was open when it happened.
final class PosixVolume: Volume {
    private let path: String
    private let descriptor: CInt

    /// nil if one call for the whole file system says too little (see `apus_can_sync_volume`).
    init?(holding path: String) throws(FileError) {
        let opened = try FileError.check(
            unsafe apus_open(path, APUS_OPEN_DIRECTORY), "open directory", path)
        self.path = path
        descriptor = opened
        if !apus_can_sync_volume(opened) { return nil }
    }

    deinit { apus_close(descriptor) }

    func synchronize() throws(FileError) {
        try FileError.check(apus_sync_volume(descriptor), "sync file system", path)
    }
}
