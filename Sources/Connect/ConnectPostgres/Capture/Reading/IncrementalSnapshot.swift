internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Reads the requested snapshots a chunk at a time, between the stream's transactions. Used by one task.
///
/// A chunk is read in a snapshot that has every transaction that the stream has given, and the stream gives all others
/// after it. So each key ends with its row's last state, and nothing needs to be written to the database.
/// A table without a key is one chunk.
final class IncrementalSnapshot {
    private typealias Request = RequestedSnapshots.Request

    private let server: CaptureServer
    private let progress: CaptureProgress
    private var nextTry: MonotonicTime

    private var connection: PostgresConnection { server.connection }
    private var runtime: EventRuntime { progress.context.host.runtime }

    init(_ server: CaptureServer, _ progress: CaptureProgress) {
        self.server = server
        self.progress = progress
        // A signal that stops a failing snapshot must get its turn first.
        nextTry = progress.context.host.runtime.now.adding(milliseconds: 1000)
    }

    var hasWork: Bool {
        let snapshots = progress.position.snapshots
        return !snapshots.queue.isEmpty && !snapshots.isPaused && runtime.now >= nextTry
    }

    /// - Parameter streamed: the latest transactions of the stream.
    nonisolated(nonsending) func readChunk(after streamed: [UInt32]) async throws {
        guard var request = progress.position.snapshots.queue.first else { return }
        guard let order = progress.published.first(where: { $0.store.id == request.store }) else {
            return try await finish(
                warning: "a snapshot has ended, because its table is not captured any more")
        }
        if let obstacle = order.obstacle(role: server.role) {
            return try await finish(warning: obstacle)
        }
        var failure: PostgresError?
        var isDone = false
        do {
            if let source = try await begin(after: streamed) {
                isDone = try await read(&request, order, source)
            } else {
                nextTry = runtime.now.adding(milliseconds: 100)
            }
        } catch let error as PostgresError { failure = error }
        // If the connection is lost, this throws.
        try await connection.run("ROLLBACK")
        if let failure, failure.isOutage || ["42P01", "3F000"].contains(failure.code) {
            // The other tables go first, and the next review finds this one if it has been renamed.
            progress.warnings.warn("the snapshot of \(order.store.name) is tried again: \(failure)")
            progress.position.snapshots.queue.removeFirst()
            progress.position.snapshots.queue.append(request)
            nextTry = runtime.now.adding(milliseconds: 1000)
        } else if let failure {
            try await finish(warning: "the snapshot of \(order.store.name) has failed: \(failure)")
        } else if isDone {
            progress.context.inform("has read the snapshot of \(order.store.name)")
            try await finish(warning: nil)
        } else {
            progress.position.snapshots.queue[0] = request
            try await progress.send()
        }
    }

    private nonisolated(nonsending) func finish(warning: String?) async throws {
        if let warning { progress.context.warn(warning) }
        progress.position.snapshots.queue.removeFirst()
        try await progress.send()
    }

    /// Begins the transaction. Returns nil if it does not see all that was streamed: a commit is in the log before others
    /// see it, for as long as a synchronous standby takes.
    private nonisolated(nonsending) func begin(after streamed: [UInt32]) async throws
        -> ChangeSource?
    {
        let row = try await connection.catalogRow(
            """
            BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
            SELECT txid_snapshot_xmax(s) % 4294967296 AS next, ARRAY(SELECT txid_snapshot_xip(s) % 4294967296) AS running
            FROM txid_current_snapshot() s
            """)
        let next = row.id("next")
        let running = Set(try row.list("running")?.compactMap { UInt32($0) } ?? [])
        // The numbers wrap around. One that is far ahead is an old one.
        if streamed.contains(where: { running.contains($0) || $0 &- next < 1 << 20 }) { return nil }
        return ChangeSource(
            transaction: Int64(next), micros: runtime.wallTime &* 1000, lsn: progress.position.lsn,
            lastCommit: progress.position.lastCommit, snapshot: "incremental")
    }

    /// Returns whether this was the last chunk.
    private nonisolated(nonsending) func read(
        _ request: inout Request, _ order: CopyOrder, _ source: ChangeSource
    ) async throws -> Bool {
        let rows = try await TableRows(order, server, progress, patience: 50)
        let key = try await progress.catalog(server).key(of: order.store.id)
        // Comparisons must use the operators of the index, and a filter may name what the role usually sees.
        try await connection.run(
            """
            SELECT set_config('search_path', concat_ws(',', (SELECT string_agg(DISTINCT opcnamespace::regnamespace::text, ',')
                FROM pg_index JOIN pg_opclass o ON o.oid = ANY (indclass) WHERE indrelid = $1),
                (SELECT nullif(reset_val, '') FROM pg_settings WHERE name = 'search_path' AND $2)), true)
            """, ["\(order.store.id)", "\(request.filter != nil)"])
        let store = order.store.name.quoted
        let columns = key.map { "\(store).\(PostgresName.quoted($0))" }
        let list = columns.joined(separator: ", ")
        var conditions = [request.filter].compactMap(\.self)
        var ending = ""
        if !key.isEmpty {
            if !request.key.elementsEqual(key, by: { $0.exact == $1.exact }) {
                let highest = try await connection.run(
                    "SELECT \(list) FROM ONLY \(store) ORDER BY \(columns.map { $0 + " DESC" }.joined(separator: ", ")) LIMIT 1"
                )
                guard let end = highest.rows.first else { return true }
                request = Request(
                    store: request.store, filter: request.filter, key: key,
                    end: end.compactMap(\.self))
            }
            for (sign, texts) in [(">", request.after), ("<=", request.end)] where !texts.isEmpty {
                let values = texts.map(PostgresName.replicationLiteral).joined(separator: ", ")
                conditions.append("(\(list)) \(sign) (\(values))")
            }
            ending = "ORDER BY \(list) LIMIT \(server.settings.chunkRows)"
        }
        try await rows.begin(further: columns, where: conditions, ending: ending)
        var count = 0
        while let lines = try await rows.next() {
            for line in lines {
                try await progress.records.add(.read, rows.table, after: rows.row(line), source)
                count += 1
                guard progress.output.isFull || count == server.settings.chunkRows else { continue }
                request.after = try rows.further.map { cell in
                    guard case .text(let text) = cell else { throw CapturedText.malformed }
                    return try CapturedText.string(text)
                }
                progress.position.snapshots.queue[0] = request
                try await progress.send()
            }
        }
        return key.isEmpty || count < server.settings.chunkRows
    }
}
