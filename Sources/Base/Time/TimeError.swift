/// A pattern or a zone cannot be used.
package struct TimeError: Error, CustomStringConvertible {
    /// A sentence for the user.
    package let description: String

    init(_ description: String) { self.description = description }
}
