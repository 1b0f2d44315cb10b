/// Which earlier versions a new schema is compared with, and in which direction.
package enum CompatibilityLevel: String, Sendable, CaseIterable {
    case none = "NONE"
    case backward = "BACKWARD"
    case backwardTransitive = "BACKWARD_TRANSITIVE"
    case forward = "FORWARD"
    case forwardTransitive = "FORWARD_TRANSITIVE"
    case full = "FULL"
    case fullTransitive = "FULL_TRANSITIVE"

    /// Whether all live versions count, not just the latest.
    package var isTransitive: Bool {
        [.backwardTransitive, .forwardTransitive, .fullTransitive].contains(self)
    }
    /// Whether the new schema must read old data.
    package var isBackward: Bool {
        [.backward, .backwardTransitive, .full, .fullTransitive].contains(self)
    }
    /// Whether the old schema must read new data.
    package var isForward: Bool {
        [.forward, .forwardTransitive, .full, .fullTransitive].contains(self)
    }
}

/// What a compatibility check needs besides the two schemas.
package struct CompatibilityOptions: Sendable {
    /// `compatibilityPolicy=LENIENT`, which only JSON Schema knows.
    package var isLenient: Bool
    /// Whether the reader is the new schema. It changes the wording, never the verdict.
    package let readerIsNew: Bool
    /// What messages call the two schemas.
    package var reader: String
    package var writer: String

    package init(isLenient: Bool = false, readerIsNew: Bool = true) {
        (self.isLenient, self.readerIsNew) = (isLenient, readerIsNew)
        reader = readerIsNew ? "the new schema" : "the old schema"
        writer = readerIsNew ? "the old schema" : "the new schema"
    }
}

/// One reason why a reader cannot read a writer's data, or may misread it.
package struct CompatibilityProblem: Sendable, Hashable, CustomStringConvertible {
    /// The rule in capitals, with Confluent's name if it has one: `TYPE_MISMATCH`.
    package var rule: String
    /// The place, by the names of fields: `/customer/address`. The whole schema is `/`.
    package var path: String
    /// What is wrong, as a clause without a final period.
    package var message: String
    /// What the author of the new schema can do, likewise.
    package var remedy: String
    /// A warning does not make the schemas incompatible.
    package var isWarning: Bool

    package init(
        _ rule: String, at path: String, _ message: String, remedy: String, isWarning: Bool = false
    ) {
        (self.rule, self.path) = (rule, path.isEmpty ? "/" : path)
        (self.message, self.remedy, self.isWarning) = (message, remedy, isWarning)
    }

    package var description: String {
        "\(isWarning ? "warning: " : "")\(rule) at \(path): \(message); \(remedy)"
    }
}

extension Sequence<CompatibilityProblem> {
    /// Whether there is nothing but warnings.
    package var areCompatible: Bool { allSatisfy(\.isWarning) }
}
