internal import ApusConnectData
internal import ApusPrimitives

/// Adds tables to the publication and removes them, during one review. Used by one task.
///
/// The stream waits meanwhile. So a table that is known to be locked is left for a later review, and so are all others
/// once `mostTimeouts` locks were not granted.
struct PublicationChanges {
    private static let mostTimeouts = 3
    /// An automatic vacuum has a weaker lock, and gives way.
    private static let blockingModes = [
        "ShareLock", "ShareRowExclusiveLock", "ExclusiveLock", "AccessExclusiveLock",
    ]

    private let server: CaptureServer
    private let choice: CaptureChoice
    /// The tables that are locked, or that have a locked partition. It is read when it is first needed.
    private var locked: Set<UInt32>?
    private var timeouts = 0
    /// The tables that have been added or removed.
    private(set) var changed: Set<UInt32> = []

    init(_ server: CaptureServer, _ choice: CaptureChoice) {
        self.server = server
        self.choice = choice
    }

    func statement(_ verb: String, _ table: CatalogTable) -> String {
        "ALTER PUBLICATION \(PostgresName.quoted(server.settings.publication)) \(verb) TABLE ONLY \(table.name.quoted)"
    }

    /// Returns why the table could not be added.
    ///
    /// A transaction that writes to the table while it is added would be neither in the stream nor in the copy. So
    /// writers are excluded for a moment. A new slot waits for them by itself.
    nonisolated(nonsending) mutating func add(_ table: CatalogTable, excludesWriters: Bool)
        async throws -> ConnectError?
    {
        let lock =
            "; SET LOCAL lock_timeout = '200ms'; LOCK \(table.isPartitioned ? "" : "ONLY ")\(table.name.quoted) IN SHARE MODE"
        return try await change("ADD", table, then: excludesWriters ? lock : "")
    }

    /// Returns why the table could not be removed.
    nonisolated(nonsending) mutating func remove(_ table: CatalogTable) async throws
        -> ConnectError?
    {
        try await change("DROP", table, then: "")
    }

    private nonisolated(nonsending) mutating func change(
        _ verb: String, _ table: CatalogTable, then more: String
    ) async throws -> ConnectError? {
        let title = "the publication \(server.settings.publication)"
        let delay = ConnectError(
            .outage,
            "\(table.name) is \(verb == "ADD" ? "added to" : "removed from") \(title) once no long transaction uses it"
        )
        if locked == nil { locked = try await findLocked() }
        guard timeouts < Self.mostTimeouts, locked?.contains(table.id) == false else {
            return delay
        }
        do {
            // The statements are one transaction. The first wait blocks no writer, and outlasts an automatic vacuum.
            try await server.connection.run(
                "SET LOCAL lock_timeout = '2s'; \(statement(verb, table))\(more)")
        } catch let error as PostgresError where !error.code.isEmpty {
            if error.isOutage {
                timeouts += 1
                return delay
            }
            // Another connector has done it, or the table has been dropped.
            guard ["42710", "23505", "42704", "42P01"].contains(error.code) else {
                return ConnectError(
                    .failure,
                    "cannot change \(title) for \(table.name): \(error); run \(statement(verb, table)) as a superuser"
                )
            }
        }
        changed.insert(table.id)
        return nil
    }

    private nonisolated(nonsending) func findLocked() async throws -> Set<UInt32> {
        let locks = try await server.connection.locks(on: choice.all.map(\.id))
        let ids = Set(
            locks.filter { Self.blockingModes.contains($0.text("mode")) }.map { $0.id("relation") })
        return Set(
            choice.all.filter { ids.contains($0.id) }.flatMap { choice.line(of: $0).map(\.id) })
    }
}
