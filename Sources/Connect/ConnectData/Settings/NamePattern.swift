internal import ApusPatterns

/// A setting's regular expression in Java's syntax, which matches whole names. It never backtracks, so it has no look-around.
package struct NamePattern: Sendable {
    private static let stepLimit = 50_000_000

    private let pattern: TextPattern

    package init(_ source: String) throws(ConnectError) {
        do {
            pattern = try TextPattern(java: source)
        } catch {
            throw ConnectError(.settings, "the regular expression is not supported: \(error)")
        }
    }

    package func matches(_ name: String) -> Bool {
        pattern.search(name, stepLimit: Self.stepLimit).found == true
    }
}
