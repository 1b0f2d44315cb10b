/// Why a connector cannot go on. The message is shown to users, and names the way past the error if there is one.
package struct ConnectError: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// A setting is wrong or not supported.
        case settings
        /// One record cannot be handled. With `errors.tolerance=all` it is set aside.
        case record
        /// It may pass by itself, so the connector is started again.
        case outage
        /// It stays until somebody acts, so the connector stops.
        case failure
    }

    package let kind: Kind
    package let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
