/// Why a schema registry could not do something.
///
///     catch let error as SchemaRegistryError where error.kind == .incompatible { … }
public struct SchemaRegistryError: Error, Sendable, CustomStringConvertible {
    /// The sort of an error. Later releases add kinds, so a `switch` needs a `default`.
    public struct Kind: Sendable, Hashable, CustomStringConvertible {
        /// The name of the kind, such as `notFound`.
        public let description: String

        /// A setting is not valid.
        public static let invalidSettings = Kind(description: "invalidSettings")
        /// The registry could not be reached, or cannot serve now. A later call may succeed.
        public static let unavailable = Kind(description: "unavailable")
        /// The login or the operation is not allowed.
        public static let denied = Kind(description: "denied")
        /// The registry has said that the subject, the version or the schema does not exist.
        public static let notFound = Kind(description: "notFound")
        /// The schema is not valid, or none can be derived from the type.
        public static let invalidSchema = Kind(description: "invalidSchema")
        /// The subject's compatibility level forbids the schema.
        public static let incompatible = Kind(description: "incompatible")
        /// The registry returned another error. `code` says which.
        public static let rejected = Kind(description: "rejected")
        /// The response is not one of a schema registry.
        public static let malformedResponse = Kind(description: "malformedResponse")
    }

    /// The sort of the error.
    public let kind: Kind
    /// What went wrong. It never holds a secret.
    public let description: String
    /// The registry's `error_code`, such as 40401, if it returned one.
    public let code: Int?

    package init(_ kind: Kind, _ description: String, code: Int? = nil) {
        (self.kind, self.description, self.code) = (kind, description, code)
    }
}
