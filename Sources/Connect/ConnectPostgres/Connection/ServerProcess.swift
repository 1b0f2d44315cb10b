internal import ApusPrimitives

/// The process that serves a session. A second connection asks the server about it.
struct ServerProcess {
    enum Finding: Equatable {
        case working
        /// It has the processes that hold the lock.
        case locked(by: String)
        /// It has nothing to do, or cannot send, so the connection loses what is sent.
        case waitingForClient
        case gone
        /// The second connection gets no response either.
        case silent
        /// The server responds, but does not tell. It has the reason.
        case unknown(String)
    }

    private static let identification = """
        SELECT pg_backend_pid(), extract(epoch FROM pg_postmaster_start_time()), extract(epoch FROM clock_timestamp())
        """
    /// A later process may have the same number.
    private static let isOwn = """
        pid = $1::int AND extract(epoch FROM pg_postmaster_start_time())::text = $2
            AND (extract(epoch FROM backend_start) <= $3::numeric) IS NOT FALSE
        """
    /// A pooler may run the statement in any process of this user. A pipeline that arrives slowly keeps changing the state.
    private static let activity = """
        SELECT pg_is_in_recovery() AND extract(epoch FROM pg_postmaster_start_time())::text <> $2, pid,
            backend_start IS NULL, array_to_string(pg_blocking_pids(pid), ', '),
            (wait_event_type IN ('Client', 'Activity') AND (state_change > clock_timestamp() - interval '5 s') IS NOT TRUE) IS TRUE
        FROM (SELECT) one LEFT JOIN pg_stat_activity ON \(isOwn)
            OR $4::bool AND application_name = 'Apus' AND usename = session_user AND backend_type = 'client backend'
                AND pid <> pg_backend_pid()
        ORDER BY 5 LIMIT 1
        """

    /// The values for `isOwn`. It is empty if the server has refused them.
    private let identity: [String?]
    private let isPooled: Bool
    private let connect: () throws -> PostgresSession

    /// - Parameter connect: opens an ordinary session to the same address, which has a deadline.
    init(of session: PostgresSession, connect: @escaping () throws -> PostgresSession) throws {
        do {
            identity = try session.run(Self.identification).rows.first ?? []
        } catch let error as PostgresError where !error.isOutage {
            identity = []
        }
        isPooled = identity.first != "\(session.announcedProcess)"
        self.connect = connect
    }

    /// Throws only `CancellationError`.
    func find() throws -> Finding {
        do {
            let session = try connect()
            guard !identity.isEmpty,
                let row = try session.run(Self.activity, identity + ["\(isPooled)"]).rows.first,
                row.count == 5
            else { return .unknown("it does not show its processes") }
            if row[0] == "t" { return .unknown("its address leads to several servers") }
            if row[1] == nil { return .gone }
            if row[2] == "t" { return .unknown("the role may not see its own process") }
            if let holders = row[3], !holders.isEmpty { return .locked(by: holders) }
            return row[4] == "t" ? .waitingForClient : .working
        } catch let error as PostgresError {
            return error.isSilence ? .silent : .unknown("\(error)")
        }
    }

    /// Ends the process, which would keep its transaction or its slot from the next connection.
    ///
    /// The statement checks that it is still the one that the session began with. A pooler's may be serving somebody else.
    func end() {
        if isPooled { return }
        _ = try? connect().run(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE \(Self.isOwn)", identity)
    }
}
