internal import ApusPatterns

/// A regular expression of a setting, which matches whole names. It never backtracks, so it has no look-around.
package struct NamePattern: Sendable {
    private static let stepLimit = 50_000_000

    private let pattern: TextPattern

    package init(_ source: String) throws(ConnectError) {
        do {
            // Alone first, so that a stray parenthesis cannot close the group around it.
            _ = try TextPattern(source)
            pattern = try TextPattern("^(?:\(source))$")
        } catch {
            throw ConnectError(.settings, "the regular expression is not supported: \(error)")
        }
    }

    package func matches(_ name: String) -> Bool {
        pattern.search(name, stepLimit: Self.stepLimit).found == true
    }
}
