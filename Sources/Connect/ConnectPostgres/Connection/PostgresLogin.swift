internal import ApusConnectData
internal import ApusPrimitives
internal import CApusPostgres

/// Where a database is, and how to log in. It holds passwords, so it does not print.
struct PostgresLogin: Sendable, CustomReflectable {
    /// The raw values are libpq's.
    enum SSLMode: String, CaseIterable {
        case disable, allow, prefer, require
        case verifyCA = "verify-ca"
        case verifyFull = "verify-full"
    }

    /// One name or address, or several with commas between them. The first that accepts writes is used.
    var host = "localhost"
    /// One, or one for each host.
    var port = "5432"
    var database = ""
    var user = ""
    var password: String?
    var sslMode = SSLMode.prefer
    var rootCertificateFile: String?
    var certificateFile: String?
    var keyFile: String?
    var keyPassword: String?
    /// Whether all requests fit the socket's buffers, so that one that stays unsent for a minute means a lost server.
    var sendsLittle = false
    /// These two are set in the login for one of several servers.
    var numericHost: String?
    var needsPrimary = false

    var customMirror: Mirror { Mirror(self, children: [:]) }

    /// For messages.
    var address: String { "\(host):\(port)/\(database)" }

    /// A login for each of its hosts, in order.
    func hosts() throws -> [PostgresLogin] {
        func list(_ text: String) -> [String] {
            text.split(separator: ",", omittingEmptySubsequences: false).map {
                ConfigurationText.trim(String($0))
            }
        }
        let names = list(host)
        let ports = list(port)
        guard ports.count == 1 || ports.count == names.count else {
            throw ConnectError(.settings, "name one port, or one for each host")
        }
        return names.enumerated().map { index, name in
            var one = self
            one.host = name
            one.port = ports[index % ports.count]
            one.needsPrimary = needsPrimary || names.count > 1
            return one
        }
    }

    /// A login for each address of its one host. It blocks while it looks up the name.
    func addresses() -> [PostgresLogin] {
        if numericHost != nil || isSocket { return [self] }
        var text = [CChar](repeating: 0, count: 1024)
        // The C function writes no more than it is told.
        unsafe apus_pg_addresses(host, &text, 1024)
        let found = text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }.split(
            separator: 0x20)
        // For a name without an address, libpq has the message.
        guard found.count > 1 else { return [self] }
        return found.map { address in
            var one = self
            one.numericHost = String(decoding: address, as: UTF8.self)
            return one
        }
    }

    private var isSocket: Bool { host.isEmpty || "/@".utf8.contains(host.utf8.first ?? 0) }

    /// libpq's parameters, for a login with one host. It blocks while it checks the files.
    func parameters(_ context: ConnectHost, isReplication: Bool) throws -> [(String, String)] {
        // A socket lets the server take the process's own user for the login.
        guard context.lendsCredentials || !isSocket && !user.isEmpty else {
            throw ConnectError(
                .settings, "name a user and a host; a Unix socket would use the gateway's own login"
            )
        }
        // libpq would load what stands before a colon as an engine of OpenSSL.
        guard try keyFile.map({ try context.allowedPath($0) })?.contains(":") != true else {
            throw ConnectError(.settings, "the path of the key's file must not have a colon")
        }
        // Without a path libpq would look in the home directory.
        let absent = context.lendsCredentials ? nil : "/nonexistent/apus"
        func file(_ path: String?) throws -> String? {
            try path.map { try context.allowedPath($0) } ?? absent
        }
        let all: [(String, String?)] = [
            ("host", host), ("hostaddr", numericHost), ("port", port), ("dbname", database),
            ("user", user),
            ("password", password),
            ("passfile", absent), ("sslmode", sslMode.rawValue),
            ("sslrootcert", try file(rootCertificateFile)),
            ("sslcert", try file(certificateFile)), ("sslkey", try file(keyFile)),
            ("sslcrl", absent),
            // Without a password for the key, OpenSSL would ask on the terminal.
            ("sslpassword", keyPassword ?? "-"), ("gssencmode", "disable"),
            ("replication", isReplication ? "database" : nil), ("client_encoding", "UTF8"),
            ("application_name", "Apus"),
            ("target_session_attrs", needsPrimary ? "primary" : nil),
            ("keepalives_idle", "15"), ("keepalives_interval", "5"), ("keepalives_count", "3"),
            // TCP sends no keep-alive while a request is under way, and would repeat that for a quarter of an hour.
            ("tcp_user_timeout", isReplication || sendsLittle ? "60000" : nil),
        ]
        return all.compactMap { name, value in value.map { (name, $0) } }
    }
}

/// The variables from which libpq takes what a connector has not set.
package enum PostgresVariables {
    /// Removes them from the process. Call it before there are other threads.
    package static func remove() {
        // The C function only reads the name.
        for name in PosixProcess.variables().keys where name.hasPrefix("PG") {
            unsafe apus_pg_unset(name)
        }
    }
}

/// Names and text in statements.
enum PostgresName {
    static func quoted(_ name: String) -> String { enclosed(name, in: UInt8(ascii: "\"")) }

    /// For the commands of replication, which take no parameters and know no backslashes.
    static func replicationLiteral(_ text: String) -> String {
        enclosed(text, in: UInt8(ascii: "'"))
    }

    private static func enclosed(_ text: String, in quote: UInt8) -> String {
        let doubled = text.utf8.flatMap { $0 == quote ? [quote, quote] : [$0] }
        return String(decoding: [quote] + doubled + [quote], as: UTF8.self)
    }
}
