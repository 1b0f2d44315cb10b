internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Keeps a key's older changes from replacing its newer ones after added partitions have moved the key. Used by one task.
///
/// While `RepartitionWatch` watches a topic, a table in the target has the partition and the time of each key's last change,
/// committed with the rows.
///
/// Bound: the table has a row for each key that was written during a watch, and loses them at its end.
struct MovedKeys {
    /// A key's last change.
    fileprivate struct Latest {
        let partition: Int
        let time: Int64
        /// The hashes of the fields that this partition has written; nil if it has replaced or deleted the whole row.
        let fields: Set<Int64>?
    }

    /// The last changes of one transaction's keys.
    struct Ledger {
        fileprivate let connector: String
        fileprivate let partition: EventPartition
        fileprivate let mergesFields: Bool
        fileprivate var latest: [String: Latest] = [:]
        fileprivate var touched: Set<String> = []

        /// Returns false if a later change has replaced this one. If that has only some fields, this one keeps the others.
        mutating func admit(_ change: inout SinkChange, in table: String, at time: Int64) -> Bool {
            func hash(_ field: SinkChange.Field) -> Int64 { Int64(Bytes(field.name).murmur2) }
            let key = identity(of: change, in: table)
            let last = latest[key]
            let merges = mergesFields && change.shape.action == .write
            let isSame = last?.partition == partition.partition
            if let last, !isSame, time < last.time {
                guard let written = last.fields, merges else { return false }
                change.withhold { written.contains(hash($0)) || $0.presence != .given }
                touched.insert(key)
                return true
            }
            var fields: Set<Int64>?
            if merges,
                change.shape.fields.contains(where: { $0.presence != .given || $0.schema == nil })
            {
                let earlier: Set<Int64>? = isSame ? last?.fields : []
                fields = earlier?.union(
                    change.shape.fields.filter { $0.presence == .given }.map(hash))
            }
            latest[key] = Latest(
                partition: partition.partition, time: max(time, last?.time ?? time), fields: fields)
            touched.insert(key)
            return true
        }

        fileprivate func identity(of change: SinkChange, in table: String) -> String {
            let key = zip(change.shape.fields.prefix(change.shape.keyCount), change.values)
            return RepartitionWatch.identity(
                of: [connector, partition.topic, partition.topicID, table]
                    + key.map { ConnectDatum($0.schema, $1).javaText })
        }
    }

    private let table: TableName
    private let mergesFields: Bool
    private var watch = RepartitionWatch()
    private var exists = false

    init(_ settings: SinkSettings) {
        table = settings.keysTable
        mergesFields = settings.mode != .insert
    }

    /// Whether the topic is watched. It creates the table if that is needed.
    mutating func isWatching(
        _ topic: String, on connection: PostgresConnection, _ context: any SinkContext
    ) async throws -> Bool {
        guard try await watch.isWatching(topic, context) else { return false }
        if !exists {
            try await SinkOwnTable.keys(table).create(on: connection)
            exists = true
        }
        return true
    }

    /// Reads the last changes of these changes' keys.
    func ledger(
        for changes: [(change: SinkChange, table: String)], of partition: EventPartition,
        on connection: PostgresConnection, _ context: any SinkContext
    ) async throws -> Ledger {
        var ledger = Ledger(
            connector: context.name, partition: partition, mergesFields: mergesFields)
        let keys = changes.map { ledger.identity(of: $0.change, in: $0.table) }
        let found = try await connection.run(
            "SELECT replace(given::text, '-', ''), kept.* FROM unnest($1::uuid[]) AS given, LATERAL "
                + "(SELECT partition, changed, fields FROM \(table.quoted) WHERE key = given LIMIT 1) AS kept",
            [Self.array(keys)])
        for row in found.rows {
            guard row.count == 4, let key = row[0], let number = row[1].flatMap({ Int($0) }),
                let time = row[2].flatMap({ Int64($0) })
            else { continue }
            let fields = row[3].map { Set($0.split(separator: " ").compactMap { Int64($0) }) }
            ledger.latest[key] = Latest(partition: number, time: time, fields: fields)
        }
        return ledger
    }

    /// The statement that stores a ledger. It changes fewer rows if another instance has written a later change meanwhile.
    func storing(_ ledger: Ledger) -> (text: String, values: [String?], rows: Int) {
        // With one order, two instances do not lock each other out.
        let keys = ledger.touched.sorted()
        let changes = keys.compactMap { ledger.latest[$0] }
        let fields = changes.map { $0.fields?.map { String($0) }.joined(separator: " ") ?? "NULL" }
        return (
            "INSERT INTO \(table.quoted) AS kept (connector, topic, key, partition, changed, fields) SELECT $1, $2, * "
                + "FROM unnest($3::uuid[], $4::integer[], $5::bigint[], $6::text[]) ON CONFLICT (key) DO UPDATE "
                + "SET partition = excluded.partition, changed = excluded.changed, fields = excluded.fields "
                + "WHERE kept.changed <= excluded.changed",
            [
                ledger.connector, ledger.partition.topic, Self.array(keys),
                Self.array(changes.map { String($0.partition) }),
                Self.array(changes.map { String($0.time) }), Self.array(fields),
            ], keys.count
        )
    }

    /// Forgets the keys of topics whose watch has ended.
    mutating func review(on connection: PostgresConnection, _ context: any SinkContext) async throws
    {
        for topic in try await watch.takeEnded(context) {
            try await connection.run(
                "DELETE FROM \(table.quoted) WHERE connector = $1 AND topic = $2",
                [context.name, topic])
        }
    }

    private static func array(_ elements: [String]) -> String {
        "{" + elements.joined(separator: ",") + "}"
    }
}
