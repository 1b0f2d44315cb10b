/// Decides which entries of a catalog's topic count. Performs no I/O.
///
/// An entry counts if it was decided on the revision that it follows. So of two writers that decide at the same time, the
/// first in the topic wins on every instance, and the other decides again.
package struct CatalogRevisions: Sendable {
    /// Of the entries that have counted. Each is random.
    private var tokens: [String] = []

    package init() {}

    package var current: Int { tokens.count }

    /// Returns whether the entry counts.
    package mutating func admit(revision: Int, token: String) throws(CatalogDamage) -> Bool {
        if revision < current { return false }
        guard revision == current else {
            throw CatalogDamage("entry \(current) is missing; restore the topic from a backup")
        }
        tokens.append(token)
        return true
    }

    package func hasAccepted(revision: Int, token: String) -> Bool {
        tokens.dropFirst(revision).first == token
    }

    /// Whether its entries begin with all those of the other.
    package func continues(_ other: CatalogRevisions) -> Bool {
        // Tokens are random, so one that is equal stands for all before it.
        current >= other.current && tokens[..<other.current].last == other.tokens.last
    }
}

/// A catalog's topic cannot be used as it is.
package struct CatalogDamage: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }

    package static let laterRelease = Self(
        "a later release has written to it; upgrade this program")
}
