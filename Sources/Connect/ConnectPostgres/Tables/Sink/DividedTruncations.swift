internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// Applies a truncation that change capture has written to each partition of its topic. Used by one task.
///
/// The partition that reaches its copy first empties the table. In that transaction it notes in the target that the other
/// partitions *await* their copies, and fences their owners, which then read the note. An awaiting partition skips its records.
///
/// Retention or compaction may have removed a copy. Its partition then goes on at a later truncation, or at a later change if
/// it has taken no row yet. Otherwise the sink stops.
///
/// Invariant: no record after a copy is written before the table is emptied, and none before a copy is written afterwards.
struct DividedTruncations {
    typealias Statement = (text: String, values: [String?])

    private struct Awaited {
        let position: String
        /// The copy lies before this offset.
        let end: Int64
        /// Whether it has written or skipped rows, which are lost if they are later than the truncation.
        var mayHaveLostRows: Bool
    }

    /// It says how many partitions have a copy.
    private static let header = "__apus.truncation.partitions"

    private let table: TableName
    private var connector = ""
    private var owned: [EventPartition] = []
    private var awaited: [EventPartition: Awaited] = [:]

    init(_ settings: SinkSettings) { table = settings.truncationsTable }

    /// Whether each of so many partitions has a copy of this truncation.
    static func isInEach(of count: Int, _ record: ConnectRecord) -> Bool {
        position(of: record) != nil
            && record.headers.contains { $0.name == header && $0.datum.javaText == String(count) }
    }

    /// Call it after the partitions have been claimed.
    mutating func open(
        _ partitions: [EventPartition], of connector: String, _ offsets: SinkOffsets,
        on connection: PostgresConnection
    ) async throws {
        self.connector = connector
        owned = partitions
        awaited = [:]
        let own = SinkOwnTable.truncations(table)
        do {
            guard try await own.exists(on: connection) else { return }
            let rows = try await connection.run(
                "SELECT topic, partition, topic_id, position, end_offset FROM \(table.quoted) WHERE connector = $1",
                [connector]
            ).rows
            for row in rows where row.count == 5 {
                guard
                    let found = partitions.first(where: {
                        $0.topic == row[0] && "\($0.partition)" == row[1]
                    }),
                    let position = row[3], let end = row[4].flatMap({ Int64($0) })
                else { continue }
                if found.topicID == row[2], found.movedTo == nil {
                    awaited[found] = Awaited(
                        position: position, end: end, mayHaveLostRows: offsets[found] != nil)
                } else {
                    let (text, values) = release(found)
                    try await connection.run(text, values)
                }
            }
        } catch let error as PostgresError {
            throw await own.explained(error, on: connection)
        }
    }

    /// Whether the table has been emptied of this record already.
    mutating func skips(_ record: ConnectRecord, adding statements: inout [Statement])
        throws(ConnectError) -> Bool
    {
        guard !awaited.isEmpty, let origin = record.origin, let copy = awaited[origin.partition]
        else { return false }
        let operation = record.value.changeOperation
        let isCopy = operation == "t" && Self.position(of: record) == copy.position
        let isPastEnd = origin.raw.offset >= copy.end
        // A truncation locks its table, so the log has it between the earlier and the later changes. Copied rows are not in the log.
        let isLater =
            operation != "r"
            && Self.position(of: record).flatMap { Int64($0) } ?? .min > Int64(copy.position)
                ?? .max
        if isCopy || isLater && operation == "t" || (isLater || isPastEnd) && !copy.mayHaveLostRows
        {
            awaited[origin.partition] = nil
            statements.append(release(origin.partition))
            return isCopy
        }
        try requireCopy(in: origin.partition, from: isLater ? copy.end : origin.raw.offset)
        if !record.value.value.isNull { awaited[origin.partition]?.mayHaveLostRows = true }
        return true
    }

    /// Throws if a partition has lost rows, because it has passed the place of its copy without finding that.
    func requireCopies(at positions: [EventPartition: Int64]) throws(ConnectError) {
        for partition in awaited.keys {
            try requireCopy(in: partition, from: positions[partition] ?? -1)
        }
    }

    private func requireCopy(in partition: EventPartition, from offset: Int64) throws(ConnectError)
    {
        guard let copy = awaited[partition], copy.mayHaveLostRows, offset >= copy.end else {
            return
        }
        throw ConnectError(
            .failure,
            "\(partition) lacks a truncation that another partition has, as when retention has removed it, so the table "
                + "lacks its rows; move the connector's offset of that partition back to its first record"
        )
    }

    /// Returns the statements that go with the first copy's TRUNCATE.
    ///
    /// - Parameter ends: of all partitions of its topic.
    mutating func begin(
        _ record: ConnectRecord, ends: [Int64], _ offsets: SinkOffsets,
        on connection: PostgresConnection
    ) async throws -> [Statement] {
        guard let first = record.origin?.partition, let position = Self.position(of: record) else {
            return []
        }
        try await SinkOwnTable.truncations(table).create(on: connection)
        var statements: [Statement] = []
        for (number, end) in ends.enumerated() where number != first.partition {
            let other = EventPartition(
                topic: first.topic, partition: number, topicID: first.topicID)
            if owned.contains(other) {
                awaited[other] = Awaited(
                    position: position, end: end, mayHaveLostRows: offsets[other] != nil)
            } else {
                statements.append(offsets.fence(other))
            }
            statements.append(
                (
                    "INSERT INTO \(table.quoted) VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (connector, topic, partition) "
                        + "DO UPDATE SET topic_id = $4, position = $5, end_offset = $6",
                    [connector, first.topic, "\(number)", first.topicID, position, "\(end)"]
                ))
        }
        return statements
    }

    private func release(_ partition: EventPartition) -> Statement {
        (
            "DELETE FROM \(table.quoted) WHERE connector = $1 AND topic = $2 AND partition = $3",
            [connector, partition.topic, "\(partition.partition)"]
        )
    }

    private static func position(of record: ConnectRecord) -> String? {
        record.value["source"]?["lsn"]?.value.integer.map { String($0) }
    }
}
