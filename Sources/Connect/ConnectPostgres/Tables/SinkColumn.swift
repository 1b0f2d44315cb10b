/// A column of a sink's table, as far as it matters for the spelling of values.
struct SinkColumn {
    enum Kind {
        case integer, number, bytes, json, hstore, bits, point, geometry, other
        /// A timestamp without a zone.
        case localTimestamp
        /// Any other date, time or interval.
        case time
    }

    /// Returns a row for each column of the table `$1`, which is a quoted name. It looks through domains and arrays.
    static let query = """
        WITH RECURSIVE step AS (
            SELECT attnum, attname, attgenerated, attidentity, atttypid AS declared, atttypid AS type,
                atttypmod AS modifier, false AS is_array
            FROM pg_catalog.pg_attribute
            WHERE attrelid = pg_catalog.to_regclass($1) AND attnum > 0 AND NOT attisdropped
          UNION ALL
            SELECT attnum, attname, attgenerated, attidentity, declared,
                CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END,
                greatest(modifier, typtypmod), is_array OR typtype <> 'd'
            FROM step JOIN pg_catalog.pg_type ON oid = type WHERE typtype = 'd' OR typcategory = 'A')
        SELECT attname, typname, is_array, modifier, attgenerated <> '', attidentity = 'a', declared
        FROM step JOIN pg_catalog.pg_type ON oid = type
        WHERE typtype <> 'd' AND typcategory <> 'A' ORDER BY attnum
        """

    var name = ""
    /// Of the column, or of its elements.
    var typeName: String
    var kind: Kind
    var isArray = false
    /// nil unless it has a fixed number of bits.
    var bitCount: Int?
    /// nil unless it is a `numeric` with a fixed scale.
    var scale: Int?
    var isGenerated = false
    /// An update cannot set it.
    var isAlwaysIdentity = false

    init(type: String) {
        typeName = type
        kind =
            switch type {
            case "int2", "int4", "int8", "oid": .integer
            case "numeric", "float4", "float8", "money": .number
            case "bytea": .bytes
            case "json", "jsonb": .json
            case "hstore": .hstore
            case "bit", "varbit": .bits
            case "point": .point
            case "geometry", "geography": .geometry
            case "timestamp": .localTimestamp
            case "date", "time", "timetz", "timestamptz", "interval": .time
            default: .other
            }
    }

    /// Takes a row of `query`.
    init?(_ row: [String?]) {
        guard row.count == 7, let name = row[0], let type = row[1] else { return nil }
        self.init(type: type)
        self.name = name
        isArray = row[2] == "t"
        bitCount = type == "bit" ? row[3].flatMap { Int($0) } : nil
        if type == "numeric", let modifier = row[3].flatMap({ Int($0) }), modifier >= 4 {
            // The lowest 11 bits are the scale, with a sign.
            scale = ((modifier - 4) & 0x7ff ^ 0x400) - 0x400
        }
        isGenerated = row[4] == "t"
        isAlwaysIdentity = row[5] == "t"
    }

    /// The column that is about to be created with a type of `SinkType.column`.
    init(declared: String) {
        self.init(type: String(declared.prefix { $0 != "(" && $0 != "[" }))
        isArray = declared.hasSuffix("[]")
        bitCount = typeName == "bit" ? Int(declared.filter(\.isNumber)) : nil
    }
}
