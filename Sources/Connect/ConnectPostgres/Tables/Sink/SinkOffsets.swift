internal import ApusConnectData
internal import ApusEvents

/// The sink's own table in the target, which has a row for each connector, topic and partition. Used by one task.
///
/// Invariant: a row's offset changes only in the transaction that writes the records before it, or when an operator moves it.
/// Opening a partition gives its row a new epoch, and a transaction commits only if both epoch and offset are as it expects.
struct SinkOffsets {
    private struct Claim {
        let epoch: String
        var next: Int64?
    }

    private let table: TableName
    private let tableFormat: String
    private var connector = ""
    private var claims: [EventPartition: Claim] = [:]

    init(_ settings: SinkSettings) {
        table = settings.offsetsTable
        tableFormat = settings.tableFormat
    }

    /// What the target has taken of the open partitions.
    var durable: [EventPartition: Int64] { claims.compactMapValues(\.next) }

    subscript(partition: EventPartition) -> Int64? {
        get { claims[partition]?.next }
        set { claims[partition]?.next = newValue }
    }

    /// The error of a task whose claim no longer holds. The next one reads the offsets again.
    var lost: ConnectError {
        ConnectError(
            .outage,
            "the offsets in \(table) have changed: another instance has taken over or has applied a truncation, or the database was restored"
        )
    }

    /// Takes the partitions over. It waits for a transaction of their former owner.
    mutating func open(
        _ partitions: [EventPartition], on connection: PostgresConnection,
        _ context: any ConnectorContext
    ) async throws {
        connector = context.name
        claims = [:]
        do {
            try await SinkOwnTable.offsets(table).create(on: connection)
            for partition in partitions {
                claims[partition] = try await claim(partition, on: connection, context)
            }
        } catch let error as PostgresError {
            throw await SinkOwnTable.offsets(table).explained(error, on: connection)
        }
    }

    /// The statement that advances a partition. It changes no row if the claim is lost.
    func advance(_ partition: EventPartition, to next: Int64) -> (text: String, values: [String?]) {
        (
            "UPDATE \(table.quoted) SET next_offset = $6 WHERE connector = $1 AND topic = $2 AND partition = $3 "
                + "AND epoch = $4 AND next_offset IS NOT DISTINCT FROM $5",
            key(of: partition) + [
                claims[partition]?.epoch, self[partition].map { "\($0)" }, "\(next)",
            ]
        )
    }

    /// The statement after which a partition's owner has to open it again. It waits for a transaction of that owner.
    func fence(_ partition: EventPartition) -> (text: String, values: [String?]) {
        (claiming, key(of: partition) + [partition.topicID, tableFormat])
    }

    private var claiming: String {
        "INSERT INTO \(table.quoted) AS kept (connector, topic, partition, topic_id, tables, epoch) "
            + "VALUES ($1, $2, $3, $4, $5, 1) ON CONFLICT (connector, topic, partition) "
            + "DO UPDATE SET epoch = kept.epoch + 1 RETURNING epoch, next_offset, topic_id, tables"
    }

    /// Throws if the target no longer has the offsets that were committed.
    func verify(on connection: PostgresConnection) async throws {
        let rows: [[String?]]
        do {
            rows = try await connection.run(
                "SELECT topic, partition, next_offset FROM \(table.quoted) WHERE connector = $1",
                [connector]
            ).rows
        } catch let error as PostgresError {
            throw error.code == "42P01" ? lost : error.tableError("cannot read \(table)")
        }
        let stored = Set(rows)
        for (partition, next) in durable
        where !stored.contains([partition.topic, "\(partition.partition)", "\(next)"]) {
            throw lost
        }
    }

    private func key(of partition: EventPartition) -> [String?] {
        [connector, partition.topic, "\(partition.partition)"]
    }

    private func claim(
        _ partition: EventPartition, on connection: PostgresConnection,
        _ context: any ConnectorContext
    ) async throws -> Claim {
        let identity = key(of: partition) + [partition.topicID, tableFormat]
        try await connection.run("BEGIN")
        let row = try await connection.run(claiming, identity).rows.first ?? []
        guard row.count == 4, let epoch = row[0] else { throw lost }
        let stored = row[1].flatMap { Int64($0) }
        let isOtherTopic = row[2] != partition.topicID
        let isForeign = isOtherTopic || row[3] != tableFormat
        let next = partition.movedTo ?? (isForeign ? nil : stored)
        if isForeign || next != stored {
            try await connection.run(
                "UPDATE \(table.quoted) SET topic_id = $4, tables = $5, next_offset = $6 "
                    + "WHERE connector = $1 AND topic = $2 AND partition = $3",
                identity + [next.map { "\($0)" }])
        }
        try await connection.run("COMMIT")
        if let stored, next == nil {
            context.warn(
                "the target's offset \(stored) of \(partition) is not used, because "
                    + (isOtherTopic
                        ? "the topic was created again or restored; records may repeat"
                        : "it was kept for other tables; to write earlier records too, reset the connector's offsets")
            )
        }
        return Claim(epoch: epoch, next: next)
    }
}

extension PostgresError {
    /// Whether another session has just created the same table.
    var isLostRace: Bool { ["23505", "42P07", "42710"].contains(code) }

    /// Like `connectError`, for a session that ends if it is idle in a transaction.
    func tableError(_ doing: String) -> ConnectError {
        code == "25P03" ? ConnectError(.outage, "\(doing): \(self)") : connectError(doing)
    }
}
