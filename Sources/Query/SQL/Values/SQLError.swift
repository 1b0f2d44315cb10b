/// Why a statement was refused or could not go on, and where in its text.
public struct SQLError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The sort of an error. Later releases add kinds, so a `switch` needs a `default`.
    public struct Kind: Sendable, Hashable, CustomStringConvertible {
        /// The name of the kind, such as `unsupported`.
        public let description: String

        /// The statement has a mistake.
        public static let invalidStatement = Kind(description: "invalidStatement")
        /// The statement uses a feature that Apus does not have.
        public static let unsupported = Kind(description: "unsupported")
        /// The statement names a topic, a stream, a table or a query that does not exist.
        public static let unknownTopic = Kind(description: "unknownTopic")
        /// The query needs more memory than it may have.
        public static let memoryLimit = Kind(description: "memoryLimit")
        /// A record has a value for which the query has no right answer, such as text where it needs a number.
        public static let invalidData = Kind(description: "invalidData")
    }

    /// The sort of the error.
    public let kind: Kind
    /// What is wrong, and what to do about it.
    public let message: String
    /// The line of the text, from 1.
    public let line: Int
    /// The column in Unicode scalars, from 1.
    public let column: Int

    init(_ message: String, at place: TextPlace, _ kind: Kind = .invalidStatement) {
        (self.kind, self.message, line, column) = (kind, message, place.line, place.column)
    }

    static func unsupported(_ feature: String, at place: TextPlace, _ advice: String = "") -> Self {
        SQLError(
            "\(feature) is not supported\(advice.isEmpty ? "" : "; \(advice)")", at: place,
            .unsupported)
    }

    /// The place and the message.
    public var description: String { "line \(line), column \(column): \(message)" }
}

struct TextPlace: Sendable, Hashable, CustomStringConvertible {
    var line = 1
    var column = 1

    var description: String { "line \(line), column \(column)" }
}

/// Why an expression has no value for one row. Only a query in ksqlDB's dialect goes on, and not even that if `endsQuery`.
///
/// A class, so that the closures which may throw it return little.
final class Failure: Error, CustomStringConvertible {
    let reason: String
    let endsQuery: Bool

    init(_ reason: String, endsQuery: Bool = false) {
        (self.reason, self.endsQuery) = (reason, endsQuery)
    }

    var description: String { reason }

    static var overflow: Failure { Failure("the result is too large for its type") }

    static func expected(_ what: String, _ found: SQLValue) -> Failure {
        Failure("\(what) is expected, and the value is \(found.sample)")
    }
}
