internal import ApusPrimitives

/// How far one table or query may be read, so that no row appears later among those that were read.
///
/// A *mark* is the highest number, or the latest time in microseconds, among the rows that are not read yet. Only a
/// transaction that was open after the mark had been found can still commit a row up to it. Once those have ended, the
/// mark is safe. That needs only `pg_locks`, which every role may read. Where the server also shows when a transaction
/// began, the times before that are safe at once.
///
/// Bound: it waits for one mark at a time.
struct PollingHorizon {
    struct Transaction {
        let id: String
        /// nil if it is prepared, or runs on the primary of a standby.
        let process: String?
        /// The highest mark that its rows are known to be above.
        let limit: Int64?
    }

    /// The rows up to it may be read.
    private(set) var safe: Int64?
    private(set) var pending: (mark: Int64, since: MonotonicTime, blockers: [Transaction])?

    /// - Parameter open: they were listed after the mark had been found.
    mutating func propose(_ mark: Int64, open: [Transaction], at time: MonotonicTime) {
        pending = (mark, time, open)
        review(open)
    }

    /// - Parameter open: those that are open now.
    mutating func review(_ open: [Transaction]) {
        guard let (mark, since, former) = pending else { return }
        // A transaction may get another id when it is prepared.
        let mayBePrepared = former.contains { $0.process != nil }
        let ids = former.map(\.id).exactSet
        let blockers = open.filter {
            (ids.contains($0.id) || mayBePrepared && $0.process == nil) && ($0.limit ?? .min) < mark
        }
        pending = blockers.isEmpty ? nil : (mark, since, blockers)
        let limits = blockers.compactMap(\.limit)
        if limits.count == blockers.count { safe = max(safe ?? .min, limits.min() ?? mark) }
    }

    /// The words after "waits for".
    var obstacle: String? {
        guard let first = pending?.blockers.min(by: { $0.limit ?? .min < $1.limit ?? .min }) else {
            return nil
        }
        if let process = first.process {
            return "the open transaction of PostgreSQL's process \(process)"
        }
        return Int64(first.id) == nil
            ? "a prepared transaction in pg_prepared_xacts" : "an open transaction on the primary"
    }

    // MARK: Listing transactions

    /// Any transaction can write the time at which it began, even one that has not written yet.
    private static let anyTransaction = """
        l.locktype = 'virtualxid' AND a.datname = current_database() AND a.usesysid IS NOT NULL
            AND a.backend_type IS DISTINCT FROM 'walsender' AND l.pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
        OR l.pid IS NULL AND \(isWriting)
        """
    /// A transaction that has drawn a number keeps a lock on its sequence, or on the table. Ours has locked the tables
    /// that it reads, also those behind a view or a query.
    private static let numberHolder = """
        \(isWriting) AND l.relation IN (SELECT oid FROM pg_class WHERE relkind = 'S' OR relkind IN ('r', 'p')
            AND relnamespace <> 'pg_catalog'::regnamespace AND oid IN (SELECT relation FROM locks WHERE pid = pg_backend_pid()))
        """
    private static let isWriting = """
        l.mode = 'RowExclusiveLock' AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
        """

    /// Lists the open transactions that may commit rows of the query. It must run in the transaction that has
    /// found the mark.
    ///
    /// A standby sees none of the primary's locks. There, all transaction ids below the next one count as one transaction.
    func transactions(of query: PollingQuery, on connection: PostgresConnection) async throws
        -> [Transaction]
    {
        let limit = query.cutoff(before: "a.xact_start")
        let next = pending?.blockers.first.flatMap { Int64($0.id) }.map { "\($0)" }
        let text = """
            SELECT pg_stat_clear_snapshot();
            WITH locks AS (SELECT * FROM pg_locks)
            SELECT l.virtualtransaction, l.pid, \(limit ?? "NULL::timestamptz")
            FROM locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid
            WHERE NOT pg_is_in_recovery() AND l.pid IS DISTINCT FROM pg_backend_pid()
                AND (\(limit == nil ? Self.numberHolder : Self.anyTransaction))
            UNION SELECT id::text, NULL, NULL
            FROM txid_current_snapshot() s, LATERAL (SELECT \(next ?? "txid_snapshot_xmax(s)") AS id) later
            WHERE pg_is_in_recovery() AND txid_snapshot_xmin(s) < id
            """
        return try await connection.run(text).rows.filter { $0.count == 3 }.map { row in
            Transaction(
                id: row[0] ?? "", process: row[1],
                limit: row[2].flatMap(PollingQuery.microseconds).map { $0 - 1 })
        }
    }
}
