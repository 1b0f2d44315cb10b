internal import CApusPlatform

/// The shell's patterns for names: `*`, `?` and `[a-z]`.
package enum Glob {
    package static func matches(_ pattern: String, _ name: String) -> Bool {
        // Safe: the call does not keep the two strings.
        unsafe apus_matches_glob(pattern, name)
    }
}
