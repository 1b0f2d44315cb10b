internal import Glibc

/// The shell's patterns for names: `*`, `?` and `[a-z]`.
package enum Glob {
    package static func matches(_ pattern: String, _ name: String) -> Bool {
        // Safe: fnmatch does not keep the two strings.
        unsafe fnmatch(pattern, name, 0) == 0
    }
}
