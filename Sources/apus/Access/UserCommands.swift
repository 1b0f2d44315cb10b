internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusSecurity

/// `apus user`: who may log in by SCRAM.
enum UserCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "user",
            commands: [("list", UserList.self), ("set", UserSet.self), ("delete", UserDelete.self)])
    }
}

/// `apus user list`.
struct UserList: ClusterCommand {
    static let help = """
        usage: apus user list

        Lists the users that have a password for SCRAM.

          $ apus user list --json

        """

    static let options: [Option] = []

    init(_ options: Options) throws(UsageError) { try options.expectNoOperands() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        session.write(try await session.admin.credentials())
        return .success
    }
}

/// `apus user set`.
struct UserSet: ClusterCommand {
    static let help = """
        usage: apus user set USER [OPTION]...

        Creates a user or changes the password. It asks for the password on a terminal,
        or reads the first line of standard input.

          --password-file FILE    takes the first line of this file instead
          --mechanism NAME        SCRAM-SHA-256 or SCRAM-SHA-512; default both
          --iterations N          from 4096, the default, to 16384

          $ apus user set alice

        """

    static let options = [
        Option("--mechanism", "NAME"), Option("--iterations", "N"),
        Option("--password-file", "FILE"),
    ]

    private let credentials: [UserCredential]
    private let file: String?

    init(_ options: Options) throws(UsageError) {
        // The second operand is not repeated in the answer: it may be a password.
        if options.operands.count > 1 {
            throw UsageError(
                reason:
                    "one USER expected; give the password on standard input, or with --password-file"
            )
        }
        let user = try options.operand("USER")
        if user.hasPrefix("User:") {
            throw UsageError(reason: "\(user) is a principal; leave out User:")
        }
        let iterations =
            try options.number("--iterations", in: ScramMechanism.iterations)
            ?? ScramMechanism.iterations.lowerBound
        credentials = try options.mechanisms().map {
            UserCredential(user: user, mechanism: $0, iterations: Int32(iterations))
        }
        file = options.text("--password-file")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let password = try await readPassword(session)
        if password.isEmpty {
            throw UsageError(
                reason: "the password is empty; give one on standard input, or with --password-file"
            )
        }
        if password.first?.isWhitespace == true || password.last?.isWhitespace == true {
            session.note("the password starts or ends with a blank, which is part of it")
        }
        for credential in credentials {
            try await session.admin.set(credential, password: Secret(password))
        }
        session.write(credentials)
        return .success
    }

    private func readPassword(_ session: ClusterSession) async throws -> String {
        if file == nil, session.shell.ask != nil {
            guard let first = session.ask("New password: ", hidesAnswer: true) else { return "" }
            if first.exact == session.ask("Once more: ", hidesAnswer: true)?.exact { return first }
            throw ClientError.invalid("the two passwords differ; try again")
        }
        defer { session.restartTimeout() }
        let text =
            if let file { try session.shell.saved(file) } else {
                try await firstLine(of: session.shell.input)
            }
        return text.firstLine
    }

    private func firstLine(of input: Input) async throws -> TypedText {
        var lines = TypedLines(limit: 4096)
        while true {
            let piece = try await input.read()
            let line: Bytes?
            do { line = try lines.add(piece).first } catch {
                throw UsageError(reason: "the password's line \(error.reason)")
            }
            if line == nil, !piece.isEmpty { continue }
            guard let text = TypedText(line ?? .empty) else {
                throw UsageError(reason: "a password in UTF-8 expected")
            }
            return text
        }
    }
}

/// `apus user delete`.
struct UserDelete: ClusterCommand {
    static let help = """
        usage: apus user delete USER [--mechanism NAME] [--execute]

        Shows a user's credentials; --execute deletes them. The user's ACLs and quotas
        stay. Apus closes the connections that logged in with them.

          $ apus user delete alice --execute

        """

    static let options = [Option("--mechanism", "NAME"), Option("--execute")]

    private let user: String
    private let mechanisms: [ScramMechanism]
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        user = try options.operand("USER")
        mechanisms = try options.mechanisms()
        executes = options.has("--execute")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let found = try await session.admin.credentials().filter {
            $0.user.exact == user.exact && mechanisms.contains($0.mechanism)
        }
        if found.isEmpty {
            throw ClientError.invalid(
                "user \"\(user)\" has no such credential; apus user list shows all credentials")
        }
        for credential in found where executes { try await session.admin.delete(credential) }
        session.write(found)
        if !executes { session.writeDryRun("deletes") }
        return .success
    }
}

extension Options {
    /// Both unless one is named, so that no old password stays valid by oversight.
    fileprivate func mechanisms() throws(UsageError) -> [ScramMechanism] {
        let named = try value("--mechanism", expecting: "SCRAM-SHA-256 or SCRAM-SHA-512") {
            ScramMechanism(name: $0.uppercased())
        }
        return named.map { [$0] } ?? ScramMechanism.allCases
    }
}

extension ClusterSession {
    fileprivate func write(_ credentials: [UserCredential]) {
        let listing = Listing<UserCredential>([
            .init("USER", "user") { .text($0.user) },
            .init("MECHANISM", "mechanism") { .text($0.mechanism.name) },
            .init("ITERATIONS", "iterations") { .number(Int64($0.iterations)) },
        ])
        listing.write(listing.sorted(credentials), self)
    }
}
