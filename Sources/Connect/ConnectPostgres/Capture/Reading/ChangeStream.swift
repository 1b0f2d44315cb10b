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
    private static let mostTransactions = 4096

    /// The IDs of the last transactions, at least half of `mostTransactions` once there have been so many.
    private(set) var latestTransactions: [UInt32] = []
    private let catalog: CaptureCatalog
    private let progress: CaptureProgress
    /// A table that is not chosen has nil.
    private var tables: [UInt32: CapturedTable?] = [:]
    /// The tables that are not chosen, until the position has noted that a change was left out.
    private var unnoted: [UInt32: (relation: CapturedRelation, isPartition: Bool)] = [:]
    private var signalTable: UInt32?
    /// Whether the current read has had more than replies to our own requests.
    private var hasNews = false
    private var typeNames: [UInt32: String] = [:]
    private var rows = ReplicationMessage.Rows()
    private var transaction: Transaction?
    /// Whether the position has moved since the last send.
    private var hasMoved = false
    /// Whether the next send should not wait for `nextQuietSend`.
    private var isUrgent = false
    private var nextQuietSend: MonotonicTime

    init(_ server: CaptureServer, _ progress: CaptureProgress) {
        catalog = progress.catalog(server)
        self.progress = progress
        nextQuietSend = progress.context.host.runtime.now
    }

    var isBetweenTransactions: Bool { transaction == nil && progress.position.partial == nil }

    /// Handles what one read has returned, which may be nothing. Returns whether the log has moved, or the server waits.
    nonisolated(nonsending) func handle(_ messages: [Bytes]) async throws -> Bool {
        hasNews = false
        for bytes in messages {
            try await handle(ReplicationMessage(bytes, rows: &rows))
            if progress.output.isFull { try await send() }
        }
        if hasMoved, isUrgent || progress.context.host.runtime.now >= nextQuietSend {
            try await send()
        }
        return hasNews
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
            if isBetweenTransactions, lsn > progress.position.lsn {
                progress.position.lsn = lsn
                hasMoved = true
                hasNews = true
            }
            if wantsReply { hasNews = true }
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
            if latestTransactions.count >= Self.mostTransactions {
                latestTransactions.removeFirst(Self.mostTransactions / 2)
            }
            latestTransactions.append(id)
        case .origin(let name, let lsn): transaction?.source.origin = (name, lsn)
        case .commit(let end): try await commit(at: end)
        case .type(let id, let name): typeNames[id] = name
        case .relation(let relation): try await describe(relation)
        case .change(let operation, let id, let lsn):
            let source = try await beginChange(at: lsn)
            if let table = try table(id, for: operation), !isLeftToCopy(id) {
                try await add(operation, table, source)
            }
            if id == signalTable, operation == .create, !progress.records.isReplaying {
                CaptureSignal(rows.new).apply(to: progress)
            }
            endChange()
        case .truncate(let ids, let lsn): try await truncate(ids, at: lsn)
        }
    }

    /// Within a commit, a record that names its partition has no order with those that leave the choice to their keys. So
    /// a truncation gets a commit of its own.
    private nonisolated(nonsending) func truncate(_ ids: [UInt32], at lsn: Int64) async throws {
        let chosen = try ids.compactMap { try table($0, for: .truncate) }
        if !chosen.isEmpty { try await progress.commit() }
        let source = try await beginChange(at: lsn)
        for table in chosen { try await progress.records.add(.truncate, table, source) }
        endChange()
        if !chosen.isEmpty { try await progress.commit() }
    }

    private nonisolated(nonsending) func describe(_ relation: CapturedRelation) async throws {
        defer { typeNames = [:] }
        guard tables.count < Self.mostTables else {
            throw ConnectError(
                .outage, "the stream starts again, to forget tables that have been dropped")
        }
        if progress.settings.isSignalTable(relation.name) {
            signalTable = relation.id
        } else if signalTable == relation.id {
            signalTable = nil
        }
        unnoted[relation.id] = nil
        if !progress.settings.chooses(relation.name) {
            let ancestors = try await catalog.ancestors(of: relation.id)
            let inherits = ancestors.contains {
                !$0.isPartitioned && progress.settings.chooses($0.name)
            }
            // The catalog no longer knows the parent of a table that has been dropped.
            let wasChosen =
                tables[relation.id]??.shape.name.quoted.exact == relation.name.quoted.exact
            guard inherits || wasChosen, !progress.settings.excludes(relation.name) else {
                tables[relation.id] = .some(nil)
                unnoted[relation.id] = (relation, ancestors.contains { $0.isPartitioned })
                return
            }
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
        if table == nil, let skipped = unnoted.removeValue(forKey: id) {
            progress.noteSkipped(skipped.relation, isPartition: skipped.isPartition)
        }
        return progress.settings.skipped.contains(operation) ? nil : table
    }

    /// Whether the change is an update that lacks a large value, of a row that the topic may not have yet. A sink could not
    /// apply it, and the copy brings the whole row.
    private func isLeftToCopy(_ id: UInt32) -> Bool {
        !rows.hasOld && rows.new.contains { if case .unchanged = $0 { true } else { false } }
            && progress.awaitsCopy(of: id)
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
        hasNews = true
        hasMoved = true
    }

    private static var disorder: ConnectError {
        ConnectError(.failure, "the server has sent a change without its transaction or its table")
    }

    private var differentTransaction: ConnectError {
        progress.settings.gap(
            "the server has not sent again the transaction in which the connector stopped",
            slot: .useful)
    }
}
