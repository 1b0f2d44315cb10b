internal import ApusHTTP
internal import ApusPrimitives

/// What the console needs of SQL besides ksqlDB's routes: a token, statements that cannot write, and changes of
/// connectors.
enum ConsoleSQL {
    /// As `/ksql`, but it runs nothing if one of the statements writes.
    static let readOnlyPath = "/apus/read-only"
    /// See `ConsoleConnectors`.
    static let connectorsPath = "/apus/connectors"
    /// No token of the registry begins like this, because those have no full stop.
    static let tokenPrefix = ConsoleTokens.prefix + "sql."

    static func hasToken(_ request: HTTPRequest) -> Bool {
        request.fields["authorization"]?.utf8.starts(with: "Bearer \(tokenPrefix)".utf8) == true
    }

    /// Whether the console's token in this request is good for its path.
    static func tokenFits(_ request: HTTPRequest) -> Bool {
        hasToken(request)
            ? ["/query", "/ksql", readOnlyPath, connectorsPath].contains(request.path)
            : ConsoleRoutes.Path(rawValue: request.path) != nil
    }

    /// Refuses the token of an earlier process that had logins. Its user would otherwise be anonymous.
    static func refuseToken(in request: HTTPRequest) throws {
        if hasToken(request) { throw RegistryError.notLoggedIn("This gateway has no logins.") }
    }
}
