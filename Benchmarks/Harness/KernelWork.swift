internal import ApusPrimitives
internal import Glibc

/// The processor time of the kernel's own threads, which write files back on nobody's account.
///
/// It covers the whole machine, so that must be idle otherwise. A container does not show those threads.
struct KernelWork {
    private let before = Self.nanosecondsByThread()

    /// Writes everything in the directory's file system to the disk. Returns the seconds that this and the kernel's
    /// threads have taken since this value was created.
    func secondsUntilSynced(_ directory: String) throws(BenchmarkFailed) -> Double {
        let start = threadSeconds()
        try synchronizeFileSystem(of: directory)
        let own = threadSeconds() - start
        let others = Self.nanosecondsByThread().map { max($1 - (before[$0] ?? 0), 0) }
        return own + Double(others.reduce(0, +)) / 1e9
    }

    /// They are the children of `kthreadd`.
    private static func nanosecondsByThread() -> [Substring: Int] {
        guard readStatusFile("/proc/2/comm") == "kthreadd\n" else { return [:] }
        var found: [Substring: Int] = [:]
        for name in (try? PosixFileSystem().list("/proc")) ?? [] where Int(name) != nil {
            guard readStatusFile("/proc/\(name)/status")?.contains("\nPPid:\t2\n") == true else {
                continue
            }
            let fields = readStatusFile("/proc/\(name)/schedstat")?.split(separator: " ")
            found[name[...]] = fields?.first.flatMap { Int($0) }
        }
        return found
    }
}

/// How many bytes the disk that holds the directory has been given so far, by whichever process. NaN if it has no disk of its own.
func bytesWritten(toDiskOf directory: String) -> Double {
    var status = stat()
    guard unsafe stat(directory, &status) == 0 else { return .nan }
    let (major, minor) = (
        status.st_dev >> 8 & 0xfff, status.st_dev & 0xff | status.st_dev >> 12 & 0xfff00
    )
    let fields = readStatusFile("/sys/dev/block/\(major):\(minor)/stat")?.split(separator: " ")
    return 512 * (fields?.dropFirst(6).first.flatMap { Double($0) } ?? .nan)
}

/// It does nothing on a file system that cannot be synced as a whole.
func synchronizeFileSystem(of directory: String) throws(BenchmarkFailed) {
    do throws(FileError) { try PosixFileSystem().volume(directory)?.synchronize() } catch {
        throw BenchmarkFailed("\(error)")
    }
}
