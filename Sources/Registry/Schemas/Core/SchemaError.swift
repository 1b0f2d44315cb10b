/// Why a schema or a record's data was refused.
package struct SchemaError: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The text is not a schema of its type.
        case invalidSchema
        /// A reference is missing, has another type, or is part of a cycle.
        case invalidReference
        /// The data does not fit the schema.
        case invalidData
        /// One of the `SchemaLimits` was reached.
        case tooLarge
    }

    package var kind: Kind
    package var message: String
    /// The place in the schema or the data, such as `/lines/2/price`. Empty for the whole.
    package var path: String

    package init(_ kind: Kind, _ message: String, at path: String = "") {
        (self.kind, self.message, self.path) = (kind, message, path)
    }

    /// `error` itself if it is a `SchemaError`, and otherwise its description as one of `kind`.
    package init(wrapping error: any Error, as kind: Kind) {
        self = error as? SchemaError ?? SchemaError(kind, "\(error)")
    }

    /// The same error as the enclosing value sees it. Paths are built while an error unwinds, so
    /// they cost nothing while all is well.
    package func within(_ component: some CustomStringConvertible) -> SchemaError {
        SchemaError(kind, message, at: "/\("\(component)".abridged)\(path)")
    }

    package var description: String { path.isEmpty ? message : "at \(path): \(message)" }
}

extension String {
    /// At most 120 scalars, for quoting text from outside in a message.
    package var abridged: String {
        let head = unicodeScalars.prefix(120)
        return head.endIndex == endIndex ? self : String(head) + "..."
    }
}
