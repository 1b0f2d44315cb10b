internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import CApusPostgres

/// A connection to PostgreSQL for tasks. Callable from any task; calls run one after another on a thread of its own,
/// because libpq blocks while it looks up a name.
///
/// States: *open*; *interrupted*, after a call's task was cancelled, when every wait throws; *closed*.
///
/// It is safe to send: only its one thread touches `session`, and `login` does not change after `init`.
final class PostgresConnection: @unchecked Sendable {
    /// Values are read and written as text, so their spelling must not depend on the server's settings.
    private static let settings = """
        SET DateStyle = 'ISO, MDY'; SET IntervalStyle = 'iso_8601'; SET TimeZone = 'UTC'; SET extra_float_digits = 3;
        SET bytea_output = 'hex'; SET standard_conforming_strings = on
        """

    private let thread = BackgroundThreads()
    private let interrupter: (reading: Int32, writing: Int32)
    private var session: PostgresSession?
    /// It names only the server that was reached, so a further connection with it goes to the same one.
    private(set) var login: PostgresLogin

    /// Throws a `ConnectError`, or `CancellationError`.
    ///
    /// libpq does not say why a server has refused a login, and the role or the database may be about to be created. So
    /// every failure to connect counts as an outage.
    init(_ login: PostgresLogin, _ host: ConnectHost, isReplication: Bool = false) async throws {
        // The C strings are static, and the two numbers are written during the call.
        if let problem = unsafe apus_pg_load() {
            throw ConnectError(.failure, unsafe String(cString: problem))
        }
        self.login = login
        let hosts = try login.hosts()
        for each in hosts { _ = try each.parameters(host, isReplication: isReplication) }
        var ends: (reading: Int32, writing: Int32) = (-1, -1)
        guard unsafe apus_pg_open_interrupter(&ends.reading, &ends.writing) == 0 else {
            throw ConnectError(
                .outage, "cannot connect to \(login.address): the process has too many open files")
        }
        interrupter = ends
        let stall = ConnectorStall()
        try await ConnectorWaits.during("a connection to PostgreSQL at \(login.address)") {
            try await onThread(isInterruptible: true) { [self] in
                try connect(toFirstOf: hosts, host, isReplication: isReplication, stall)
            }
        }
    }

    /// Each address has a deadline of its own.
    private func connect(
        toFirstOf hosts: [PostgresLogin], _ host: ConnectHost, isReplication: Bool,
        _ stall: ConnectorStall
    ) throws {
        let clock = host.runtime.world.clock
        func open(_ server: PostgresLogin, isReplication: Bool, _ interrupter: Int32) throws
            -> PostgresSession
        {
            try PostgresSession(
                server.parameters(host, isReplication: isReplication), interrupter: interrupter,
                clock: clock)
        }
        var problems: [String] = []
        for name in hosts {
            for server in name.addresses() {
                do {
                    let reading = interrupter.reading
                    let opened = try open(server, isReplication: isReplication, reading)
                    try opened.run(Self.settings)
                    let process = try ServerProcess(of: opened) {
                        try open(server, isReplication: false, reading)
                    }
                    opened.watch = SilenceWatch(
                        process, address: server.address, clock: clock, stall: stall)
                    session = opened
                    login = server
                    return
                } catch let error as PostgresError {
                    // libpq's own messages name the address.
                    problems.append(
                        error.isSilence
                            ? "\(error) from \(server.numericHost ?? server.host)" : "\(error)")
                }
            }
        }
        throw ConnectError(
            .outage, "cannot connect to \(login.address): \(problems.joined(separator: "; "))")
    }

    deinit { apus_pg_close_interrupter(interrupter.reading, interrupter.writing) }

    /// Runs blocking calls. Throws what `body` throws, which is mostly `PostgresError`.
    ///
    /// - Parameter isInterruptible: false for short calls of a task that may be cancelled while others go on.
    @discardableResult func perform<Value: Sendable>(
        isInterruptible: Bool = true, _ body: @escaping @Sendable (PostgresSession) throws -> Value
    ) async throws -> Value {
        try await onThread(isInterruptible: isInterruptible) { [self] in
            guard let session else { throw PostgresError(message: "the connection is closed") }
            return try body(session)
        }
    }

    /// Without values, the text may have several statements.
    @discardableResult func run(_ text: String, _ values: [String?] = []) async throws
        -> PostgresResult
    {
        try await perform { values.isEmpty ? try $0.run(text) : try $0.run(text, values) }
    }

    /// Ends its process from a second connection, because a close may not reach the server. It is for a connection that
    /// holds a slot, after another to the same server has fallen silent.
    func endProcess() async { try? await perform { $0.watch?.process.end() } }

    /// Ends the calls that are under way. The server rolls back what is not committed.
    func close() async {
        apus_pg_interrupt(interrupter.writing)
        try? await onThread(isInterruptible: false) { [self] in session = nil }
    }

    private func onThread<Value: Sendable>(
        isInterruptible: Bool, _ body: @escaping @Sendable () throws -> Value
    )
        async throws -> Value
    {
        if isInterruptible { try Task.checkCancellation() }
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { caller in
                // Work of this kind gets one thread, at normal priority.
                if thread.submit(to: .publication, { caller.resume(with: Result(catching: body)) })
                {
                    return
                }
                caller.resume(
                    throwing: ConnectError(.outage, "cannot start a thread for PostgreSQL"))
            }
        } onCancel: {
            if isInterruptible { apus_pg_interrupt(interrupter.writing) }
        }
    }
}
