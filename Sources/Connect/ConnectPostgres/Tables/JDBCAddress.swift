internal import ApusConnectData
internal import ApusPrimitives

/// The database that a JDBC connector's settings name, and how its sessions are set up.
struct JDBCAddress: Sendable {
    /// Parameters that only tune the Java driver. Values are always bound without a type, as with `stringtype=unspecified`.
    private static let harmless: Set<String> = [
        "stringtype", "applicationname", "rewritebatchedinserts", "preparethreshold",
        "preparedstatementcachequeries", "preparedstatementcachesizemib", "defaultrowfetchsize",
        "connecttimeout", "logintimeout", "sockettimeout", "cancelsignaltimeout", "tcpkeepalive",
        "tcpnodelay", "loggerlevel", "loglevel", "binarytransfer", "preferquerymode", "autosave",
        "assumeminserverversion", "autoreconnect", "usessl", "useunicode", "characterencoding",
        "charset", "servertimezone", "targetservertype", "loadbalancehosts", "hostrecheckseconds",
        "readonly",
    ]

    var login = PostgresLogin()
    /// The search path.
    var schemas: String?
    /// The zone of the columns that have none.
    var zone = "UTC"

    /// Reads `jdbc:postgresql://host:port,…/database?name=value&…`. An error repeats no value.
    init(url: String) throws(ConnectError) {
        let scheme = "jdbc:postgresql:"
        guard url.exact.hasPrefix(scheme) else {
            throw ConnectError(
                .settings,
                "it must begin with jdbc:postgresql://; for another database use Kafka Connect, which runs on Apus"
            )
        }
        let (place, query) = Self.split(Array(url.utf8)[scheme.utf8.count...], at: "?")
        var database = place
        if place.starts(with: "//".utf8) {
            let (hosts, path) = Self.split(place.dropFirst(2), at: "/")
            database = path
            try setHosts(hosts)
        }
        login.database = try Self.decoded(database)
        var parameters: [String: String] = [:]
        for parameter in query.split(separator: UInt8(ascii: "&")) {
            let (name, value) = Self.split(parameter, at: "=")
            parameters[try Self.decoded(name).lowercased()] = try Self.decoded(value)
        }
        try apply(parameters)
        // Messages show these.
        let shown = [login.host, login.database, login.user, schemas ?? ""]
        if shown.contains(where: { $0.lowercased().contains("password=") }) {
            throw ConnectError(
                .settings, "write ? before its first parameter, and & before the others")
        }
    }

    /// - Parameter zones: the names of the setting for the time zone, the newest first.
    init(_ settings: SettingsReader, user: String, zones: String...) {
        let url = settings.requiredText(
            "connection.url", "The database, as jdbc:postgresql://host:port/database.")
        if let parsed = settings.checking("connection.url", { try JDBCAddress(url: url) }) {
            self = parsed
        }
        let name = settings.optionalText(user, "The database's user.")
        let password = settings.secret("connection.password", "The user's password.")
        // As in the Java driver, the URL's own come first.
        if login.user.isEmpty { login.user = name ?? "" }
        login.password = login.password ?? password
        for setting in zones.reversed() {
            guard let text = settings.optionalText(setting, "The zone of columns that have none.")
            else { continue }
            zone = text
            // PostgreSQL would read the sign of such an offset the other way round.
            if !text.contains("/"), text.contains(where: { "+-".contains($0) }) {
                settings.refuse(setting, "name a zone such as Europe/Paris, not an offset")
            }
        }
        if let mode = settings.optionalText("connection.sslmode", "Whether and how TLS is used.") {
            settings.checking("connection.sslmode") { try apply(["sslmode": mode]) }
        }
        for path in [login.rootCertificateFile, login.certificateFile, login.keyFile].compactMap(
            \.self)
        {
            _ = settings.checking("connection.url") { try settings.host.allowedPath(path) }
        }
        settings.allowOnly("date.calendar.system", "PROLEPTIC_GREGORIAN")
        settings.allowOnly("dialect.name", "PostgreSqlDatabaseDialect")
        settings.ignore("connection.attempts", "connection.backoff.ms")
    }

    /// Throws a `ConnectError`, or `CancellationError`.
    func connect(_ host: ConnectHost) async throws -> PostgresConnection {
        let connection = try await PostgresConnection(login, host)
        do {
            try await connection.run("SELECT set_config('TimeZone', $1, false)", [zone])
            if let schemas {
                try await connection.run("SELECT set_config('search_path', $1, false)", [schemas])
            }
        } catch {
            await connection.close()
            throw (error as? PostgresError)?.connectError("cannot use \(login.address)") ?? error
        }
        return connection
    }

    private mutating func setHosts(_ text: ArraySlice<UInt8>) throws(ConnectError) {
        guard !text.contains(UInt8(ascii: "@")) else {
            throw ConnectError(
                .settings, "give the user and the password as settings, not before the host")
        }
        var names: [String] = []
        var ports: [String] = []
        for host in text.split(separator: UInt8(ascii: ",")) {
            var (name, port) = Self.split(host, at: ":")
            if host.first == UInt8(ascii: "[") {
                (name, port) = Self.split(host.dropFirst(), at: "]")
                port = port.dropFirst()
            }
            guard let number = port.isEmpty ? 5432 : UInt16(String(decoding: port, as: UTF8.self)),
                number > 0, !name.isEmpty
            else {
                throw ConnectError(.settings, "each host must have a name, and a port up to 65535")
            }
            names.append(String(decoding: name, as: UTF8.self))
            ports.append("\(number)")
        }
        if names.isEmpty { return }
        login.host = names.joined(separator: ",")
        login.port = ports.joined(separator: ",")
    }

    private mutating func apply(_ parameters: [String: String]) throws(ConnectError) {
        let skipsChecks = parameters["sslfactory"] == "org.postgresql.ssl.NonValidatingFactory"
        if let flag = parameters["ssl"], flag.lowercased() != "false" {
            login.sslMode = skipsChecks ? .require : .verifyFull
        }
        for (name, value) in parameters.sorted(by: { $0.key < $1.key }) {
            switch name {
            case "user": login.user = value
            case "password": login.password = value
            case "currentschema": schemas = value
            case "sslrootcert": login.rootCertificateFile = value
            case "sslcert": login.certificateFile = value
            case "sslkey":
                // libpq would load what comes before a colon as a library of OpenSSL.
                if value.utf8.contains(UInt8(ascii: ":")) {
                    throw ConnectError(.settings, "sslkey must be a file whose path has no colon")
                }
                login.keyFile = value
            case "sslpassword": login.keyPassword = value
            case "sslmode":
                guard let mode = PostgresLogin.SSLMode(rawValue: value.lowercased()) else {
                    let modes = PostgresLogin.SSLMode.allCases.map(\.rawValue)
                    throw ConnectError(
                        .settings, "sslmode must be one of " + modes.joined(separator: ", "))
                }
                login.sslMode = mode
            case "ssl": break
            case "sslfactory" where skipsChecks || value == "org.postgresql.ssl.LibPQFactory": break
            case _ where Self.harmless.contains(name): break
            default:
                // After an ampersand that was not escaped, the name is a part of the password.
                let hasSecret = parameters.keys.contains { $0.hasSuffix("password") }
                let shown = hasSecret ? nil : "the parameter \(name.prefix(40))"
                throw ConnectError(
                    .settings,
                    "\(shown ?? "one of its parameters") is not supported; Apus takes user, password, "
                        + "currentSchema, ssl, sslmode, sslrootcert, sslcert, sslkey and sslpassword"
                )
            }
        }
    }

    private static func split(_ text: ArraySlice<UInt8>, at mark: Unicode.Scalar)
        -> (ArraySlice<UInt8>, ArraySlice<UInt8>)
    {
        guard let index = text.firstIndex(of: UInt8(ascii: mark)) else { return (text, []) }
        return (text[..<index], text[(index + 1)...])
    }

    private static func decoded(_ text: ArraySlice<UInt8>) throws(ConnectError) -> String {
        guard let bytes = PercentEncoding.decoded(text.map { $0 == UInt8(ascii: "+") ? 0x20 : $0 }),
            !bytes.contains(0)
        else { throw ConnectError(.settings, "write a percent sign in it as %25") }
        return String(decoding: bytes, as: UTF8.self)
    }
}
