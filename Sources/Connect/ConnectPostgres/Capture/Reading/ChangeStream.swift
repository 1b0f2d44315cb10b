internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Turns the stream's messages into records, and moves the position with them. Used by one task.
///
/// States: *between transactions*, where a keep-alive moves the position; *in a transaction*, whose first changes are
/// only counted if the position has them already.
///
/// Bound: it keeps the last shape of each table that has changed, and the server describes a table only once. So the
/// stream is started again when it has `mostTables`.
final class ChangeStream {
    private struct Transaction {
        let commit: Int64
        var source: ChangeSource
        var changes: Int64 = 0
    }

    private static let mostTables = 100_000

    private let catalog: CaptureCatalog
    private let progress: CaptureProgress
    /// A table that is not chosen has nil.
    private var tables: [UInt32: CapturedTable?] = [:]
    private var typeNames: [UInt32: String] = [:]
    private var rows = ReplicationMessage.Rows()
    private var transaction: Transaction?
    /// Whether the position has moved since the last send.
    private var hasMoved = false
    /// Whether the next send should not wait for `nextQuietSend`.
    private var isUrgent = false
    private var nextQuietSend: MonotonicTime

    init(_ server: CaptureServer, _ progress: CaptureProgress) {
        catalog = CaptureCatalog(server: server, warnings: progress.warnings)
        self.progress = progress
        nextQuietSend = progress.context.host.runtime.now
    }

    /// Handles what one read has returned, which may be nothing.
    nonisolated(nonsending) func handle(_ messages: [Bytes]) async throws {
        for bytes in messages {
            try await handle(ReplicationMessage(bytes, rows: &rows))
            if progress.output.isFull { try await send() }
        }
        if hasMoved, isUrgent || progress.context.host.runtime.now >= nextQuietSend {
            try await send()
        }
    }

    private nonisolated(nonsending) func send() async throws {
        hasMoved = false
        isUrgent = false
        nextQuietSend = progress.context.host.runtime.now.adding(
            milliseconds: progress.settings.quietMilliseconds)
        try await progress.send()
    }

    private nonisolated(nonsending) func handle(_ message: ReplicationMessage) async throws {
        switch message {
        case .keepAlive(let lsn, let wantsReply):
            if transaction == nil, progress.position.partial == nil, lsn > progress.position.lsn {
                progress.position.lsn = lsn
                hasMoved = true
            }
            // A server that is shutting down waits until all that it has sent is confirmed.
            if wantsReply, hasMoved { isUrgent = true }
        case .begin(let lsn, let commit, let micros, let id):
            if let partial = progress.position.partial, partial.commit != commit {
                throw differentTransaction
            }
            let source = ChangeSource(
                transaction: Int64(id), micros: micros, lsn: lsn,
                lastCommit: progress.position.lastCommit)
            transaction = Transaction(commit: commit, source: source)
        case .origin(let name, let lsn): transaction?.source.origin = (name, lsn)
        case .commit(let end): try await commit(at: end)
        case .type(let id, let name): typeNames[id] = name
        case .relation(let relation): try await describe(relation)
        case .change(let operation, let id, let lsn):
            let source = try await beginChange(at: lsn)
            if let table = try table(id, for: operation) { try await add(operation, table, source) }
            endChange()
        case .truncate(let ids, let lsn):
            let source = try await beginChange(at: lsn)
            for id in ids {
                if let table = try table(id, for: .truncate) {
                    try await progress.records.add(.truncate, table, source)
                }
            }
            endChange()
        }
    }

    private nonisolated(nonsending) func describe(_ relation: CapturedRelation) async throws {
        defer { typeNames = [:] }
        guard tables.count < Self.mostTables else {
            throw ConnectError(
                .outage, "the stream starts again, to forget tables that have been dropped")
        }
        guard progress.settings.chooses(relation.name) else {
            tables[relation.id] = .some(nil)
            progress.noteUnchosen(relation)
            return
        }
        let shape = try await catalog.shape(
            of: relation, earlier: tables[relation.id]??.shape, typeNames: typeNames)
        tables[relation.id] = try CapturedTable(shape, progress.settings, progress.warnings)
    }

    /// nil if the change is left out.
    private func table(_ id: UInt32, for operation: CaptureSettings.Operation) throws
        -> CapturedTable?
    {
        guard let table = tables[id] else { throw Self.disorder }
        guard progress.settings.skipped.contains(where: { $0 == operation })
        else { return table }
        if operation == .truncate, let table, !progress.settings.namesSkipped {
            progress.warnings.warn(
                "\(table.shape.name) has been truncated, which its topic does not show; for a record of each truncation, set skipped.operations=none"
            )
        }
        return nil
    }

    private nonisolated(nonsending) func add(
        _ operation: CaptureSettings.Operation, _ table: CapturedTable, _ source: ChangeSource
    ) async throws {
        let before = rows.hasOld ? try table.oldRow(rows.old) : nil
        if operation == .delete {
            return try await progress.records.add(.delete, table, before: before, source)
        }
        let after = try table.row(rows.new, old: rows.old)
        if operation == .create {
            return try await progress.records.add(.create, table, after: after, source)
        }
        try await progress.records.addUpdate(table, before: before, after: after, source)
    }

    private nonisolated(nonsending) func beginChange(at lsn: Int64) async throws -> ChangeSource {
        guard var current = transaction else { throw Self.disorder }
        progress.records.isReplaying = current.changes < progress.position.partial?.changes ?? 0
        // The record of the beginning goes with the first change, so that the count covers it.
        if current.changes == 0 {
            try await progress.records.addBoundary(isEnd: false, current.source)
        }
        current.source.lsn = lsn
        return current.source
    }

    private func endChange() {
        transaction?.changes += 1
        guard !exchange(&progress.records.isReplaying, with: false), let transaction else { return }
        progress.position.partial = (transaction.commit, transaction.changes)
        hasMoved = true
        isUrgent = true
    }

    private nonisolated(nonsending) func commit(at end: Int64) async throws {
        guard var done = transaction.take() else { throw Self.disorder }
        if done.changes < progress.position.partial?.changes ?? 0 { throw differentTransaction }
        done.source.lsn = end
        if done.changes > 0 {
            try await progress.records.addBoundary(isEnd: true, done.source)
            isUrgent = true
        }
        progress.position.lsn = max(progress.position.lsn, end)
        progress.position.lastCommit = end
        progress.position.partial = nil
        hasMoved = true
    }

    private static var disorder: ConnectError {
        ConnectError(.failure, "the server has sent a change without its transaction or its table")
    }

    private var differentTransaction: ConnectError {
        progress.settings.gap(
            "the server has not sent again the transaction in which the connector stopped")
    }
}
