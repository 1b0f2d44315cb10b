internal import CApusPlatform

/// Where a path leads on this machine.
package enum RealPath {
    /// The absolute path without symbolic links, `.` and `..`; nil if it leads nowhere.
    package static func of(_ path: String) -> String? {
        unsafe String(taking: apus_real_path(path))
    }
}
