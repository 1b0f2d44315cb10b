internal import ApusConnectData
internal import ApusPrimitives

/// A message of the stream: a keep-alive, or one of `pgoutput` in its protocol 1.
enum ReplicationMessage {
    /// Every transaction that commits before the position has been sent.
    case keepAlive(lsn: Int64, wantsReply: Bool)
    case begin(lsn: Int64, commit: Int64, micros: Int64, transaction: UInt32)
    case origin(name: String, lsn: Int64)
    case commit(end: Int64)
    /// It comes before a table's first change, and again whenever the table may have been altered.
    case relation(CapturedRelation)
    case type(UInt32, name: String)
    /// Its rows are in the `Rows` that it was read with.
    case change(CaptureSettings.Operation, table: UInt32, lsn: Int64)
    case truncate(tables: [UInt32], lsn: Int64)

    /// The rows of a change, whose memory serves all messages.
    struct Rows {
        var old: [CapturedCell] = []
        var new: [CapturedCell] = []
        var hasOld = false
    }

    /// PostgreSQL counts time from the year 2000.
    private static let epochMicros: Int64 = 946_684_800_000_000

    /// Tells the server that it may forget what commits before the position. Zero says nothing but that we are there.
    /// It asks for a reply, by which a quiet server differs from a lost one.
    static func status(confirming lsn: Int64, wallMilliseconds: Int64) -> Bytes {
        var writer = ByteWriter()
        writer.write(UInt8(ascii: "r"))
        for _ in 0..<3 { writer.write(lsn) }
        writer.write(wallMilliseconds &* 1000 &- epochMicros)
        writer.write(true)
        return writer.finish()
    }

    init(_ bytes: Bytes, rows: inout Rows) throws {
        var reader = ByteReader(bytes)
        do { self = try Self.read(&reader, &rows) } catch {
            throw ConnectError(
                .failure,
                "the server has sent a message of replication that cannot be read: \(error)")
        }
    }

    private static func read(_ reader: inout ByteReader, _ rows: inout Rows) throws -> Self {
        let envelope = try letter(&reader)
        let lsn = try reader.readInt64()
        if envelope == "k" {
            try reader.skip(8)
            return .keepAlive(lsn: lsn, wantsReply: try reader.readBool())
        }
        guard envelope == "w" else { throw unexpected(envelope) }
        try reader.skip(16)
        switch try letter(&reader) {
        case "B":
            return .begin(
                lsn: lsn, commit: try reader.readInt64(),
                micros: try reader.readInt64() &+ epochMicros,
                transaction: try reader.readUInt32())
        case "O":
            let lsn = try reader.readInt64()
            return .origin(name: try name(&reader), lsn: lsn)
        case "C":
            try reader.skip(9)
            return .commit(end: try reader.readInt64())
        case "R": return .relation(try relation(&reader))
        case "Y":
            let id = try reader.readUInt32()
            _ = try name(&reader)
            return .type(id, name: try name(&reader))
        case "I": return .change(.create, table: try change(&reader, &rows, hasNew: true), lsn: lsn)
        case "U": return .change(.update, table: try change(&reader, &rows, hasNew: true), lsn: lsn)
        case "D":
            return .change(.delete, table: try change(&reader, &rows, hasNew: false), lsn: lsn)
        case "T":
            let count = try reader.readUInt32()
            try reader.skip(1)
            try reader.require(Int(count) * 4)
            return .truncate(tables: try (0..<count).map { _ in try reader.readUInt32() }, lsn: lsn)
        case let other: throw unexpected(other)
        }
    }

    private static func relation(_ reader: inout ByteReader) throws -> CapturedRelation {
        var relation = CapturedRelation(
            id: try reader.readUInt32(),
            name: CapturedName(schema: try name(&reader), table: try name(&reader)))
        let isFull = try letter(&reader) == "f"
        for _ in 0..<(try reader.readUInt16()) {
            let isIdentity = try reader.readInt8() & 1 == 1
            relation.columns.append(
                .init(
                    name: try name(&reader), type: try reader.readUInt32(),
                    modifier: try reader.readInt32(),
                    isIdentity: isIdentity))
        }
        relation.isIdentifiedByIndex = !isFull && relation.columns.contains(where: \.isIdentity)
        return relation
    }

    /// Returns the table.
    private static func change(_ reader: inout ByteReader, _ rows: inout Rows, hasNew: Bool) throws
        -> UInt32
    {
        let table = try reader.readUInt32()
        rows.old.removeAll(keepingCapacity: true)
        rows.new.removeAll(keepingCapacity: true)
        var kind = try letter(&reader)
        rows.hasOld = kind == "K" || kind == "O"
        if rows.hasOld {
            try cells(&reader, into: &rows.old)
            if !hasNew { return table }
            kind = try letter(&reader)
        }
        guard kind == "N", hasNew else { throw unexpected(kind) }
        try cells(&reader, into: &rows.new)
        return table
    }

    private static func cells(_ reader: inout ByteReader, into cells: inout [CapturedCell]) throws {
        for _ in 0..<(try reader.readUInt16()) {
            switch try letter(&reader) {
            case "n": cells.append(.null)
            case "u": cells.append(.unchanged)
            case "t":
                let count = Int(try reader.readUInt32())
                cells.append(.text(try reader.readBytes(count: count)))
            case let other: throw unexpected(other)
            }
        }
    }

    private static func letter(_ reader: inout ByteReader) throws -> Unicode.Scalar {
        Unicode.Scalar(UInt8(bitPattern: try reader.readInt8()))
    }

    private static func name(_ reader: inout ByteReader) throws -> String {
        var bytes: [UInt8] = []
        while case let byte = UInt8(bitPattern: try reader.readInt8()), byte != 0 {
            bytes.append(byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private static func unexpected(_ letter: Unicode.Scalar) -> ConnectError {
        ConnectError(.failure, "the byte \(letter.value) is not expected")
    }
}
