package import ApusPrimitives
package import ApusSecurity
package import ApusWireProtocol

/// The broker, as the console sees it. `ask` and `checkLogin` are called in the lane `.requests`.
package protocol ConsoleBackend: Sendable {
    /// Carries out a request with the rights of `user` at `address`. Must not wait for the answer.
    ///
    /// - Parameters:
    ///   - broker: nil for this one. It may also be this one's id, or an id that no broker has.
    ///   - user: nil unless users log in.
    ///   - answer: called exactly once, on any thread; with nil when the broker gives no answer.
    ///     Records are `.bytes`.
    func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of broker: BrokerID?, as user: String?,
        from address: String, answer: @escaping @Sendable (Request.Response?) -> Void)

    /// Whether the cluster has this user with this password. May be slow.
    func checkLogin(user: String, password: Secret) -> Bool

    /// Something that changes when the user is deleted or gets another password. Called on a loop.
    func revision(of user: String) -> [Bytes]
}

/// Who may use the console, and for what.
package struct ConsoleSettings: Sendable {
    /// `console.write`.
    package var isWritable = false
    /// `console.password`. Not used when users log in.
    package var password: Secret?
    /// Everybody logs in as a user of the cluster.
    package var needsUserLogin = false
    /// Host names that the console answers to, besides `localhost` and numeric addresses.
    package var allowedHosts: [String] = []
    /// `console.schema.registry.url`.
    package var registry: RegistryRelay?
    /// `console.sql.url`.
    package var sql: SQLRelay?
    /// Gets the user, if that is one with SCRAM credentials, and the client's address.
    package var loginFailed: @Sendable (String?, String) -> Void = { _, _ in }

    package init() {}

    var needsLogin: Bool { needsUserLogin || password != nil }

    var gateways: [GatewayLink.Service: GatewayLink] {
        [.registry: registry?.link, .sql: sql?.link].compactMapValues { $0 }
    }
}
