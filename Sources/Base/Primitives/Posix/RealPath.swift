internal import Glibc

/// Where a path leads on this machine.
package enum RealPath {
    /// The absolute path without symbolic links, `.` and `..`; nil if it leads nowhere.
    package static func of(_ path: String) -> String? {
        // Safe: the result is a new C string, which is copied before it is freed.
        guard let real = unsafe realpath(path, nil) else { return nil }
        defer { unsafe free(real) }
        return unsafe String(cString: real)
    }
}
