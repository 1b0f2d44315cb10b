internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Keeps a key's older changes from replacing its newer ones after added partitions have moved the key. Used by one task.
///
/// While a topic is *watched*, a table in the target has the partition and the time of each key's last change, committed
/// with the rows. A topic of several partitions is watched from each `open`, and from each change of their number. That ends
/// once all instances have committed what the topic had when its producers must have learnt of its partitions.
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
        fileprivate var latest: [String: Latest] = [:]
        fileprivate var touched: Set<String> = []

        /// Returns false if a later change has replaced this one. If that has only some fields, this one keeps the others.
        mutating func admit(_ change: inout SinkChange, in table: String, at time: Int64) -> Bool {
            func hash(_ field: SinkChange.Field) -> Int64 { Int64(Bytes(field.name).murmur2) }
            let key = identity(of: change, in: table)
            let last = latest[key]
            let isWrite = change.shape.action == .write
            let isSame = last?.partition == partition.partition
            if let last, !isSame, time < last.time {
                guard let written = last.fields, isWrite else { return false }
                change.withhold { written.contains(hash($0)) || $0.presence != .given }
                touched.insert(key)
                return true
            }
            var fields: Set<Int64>?
            if isWrite,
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

        /// FNV-1a with 128 bits, as the digits of a UUID.
        fileprivate func identity(of change: SinkChange, in table: String) -> String {
            var hash: UInt128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d
            let key = zip(change.shape.fields.prefix(change.shape.keyCount), change.values)
            let texts = key.map { ConnectDatum($0.schema, $1).javaText }
            for text in [connector, partition.topic, table] + texts {
                // No text has the byte that ends it.
                for byte in [Array(text.utf8), [0xff]].joined() {
                    hash = (hash ^ UInt128(byte)) &* 0x100_0000_0000_0000_0000_013b
                }
            }
            let digits = String(hash, radix: 16)
            return String(repeating: "0", count: 32 - digits.utf8.count) + digits
        }
    }

    private struct Watch {
        let partitions: Int
        let began: MonotonicTime
        var counted: MonotonicTime
        var reviewed: MonotonicTime
        var ends: [Int64]?
        var isOver: Bool
    }

    /// Twice the time after which Kafka's producers ask for a topic's partitions again.
    private static let learningMilliseconds: Int64 = 600_000
    private static let countMilliseconds: Int64 = 1000
    private static let reviewMilliseconds: Int64 = 10_000

    private let table: TableName
    private var watches: [String: Watch] = [:]
    private var exists = false

    init(_ settings: SinkSettings) { table = settings.keysTable }

    /// Whether the topic is watched. It creates the table if that is needed.
    mutating func isWatching(
        _ topic: String, on connection: PostgresConnection, _ context: any SinkContext
    ) async throws -> Bool {
        let now = context.host.runtime.now
        // Keys also move between old partitions, which may come before a rebalance. A single one has no such moves.
        let isDue = watches[topic].map {
            $0.partitions > 1 && now.milliseconds(since: $0.counted) >= Self.countMilliseconds
        }
        if isDue ?? true {
            let count = try await context.partitionCount(of: topic)
            if count > watches[topic]?.partitions ?? 0 {
                watches[topic] = Watch(
                    partitions: count, began: now, counted: now, reviewed: now, isOver: count == 1)
            }
            watches[topic]?.counted = now
        }
        guard watches[topic]?.isOver == false else { return false }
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
        var ledger = Ledger(connector: context.name, partition: partition)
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

    /// Ends the watches that are no longer needed.
    mutating func review(on connection: PostgresConnection, _ context: any SinkContext) async throws
    {
        let now = context.host.runtime.now
        for (topic, var watch) in watches
        where !watch.isOver && now.milliseconds(since: watch.began) >= Self.learningMilliseconds
            && now.milliseconds(since: watch.reviewed) >= Self.reviewMilliseconds
        {
            if watch.ends == nil { watch.ends = try await context.ends(of: topic) }
            let positions = try await context.positions(in: topic)
            watch.isOver = (watch.ends ?? []).enumerated().allSatisfy { positions[$0] ?? 0 >= $1 }
            watch.reviewed = now
            watches[topic] = watch
            guard watch.isOver else { continue }
            try await connection.run(
                "DELETE FROM \(table.quoted) WHERE connector = $1 AND topic = $2",
                [context.name, topic])
        }
    }

    private static func array(_ elements: [String]) -> String {
        "{" + elements.joined(separator: ",") + "}"
    }
}
