/// A column of a sink's table, as far as it matters for the spelling of values.
struct SinkColumn {
    enum Kind {
        case integer, number, boolean, uuid, lexemes, bytes, json, hstore, bits, point, geometry,
            other
        /// A timestamp without a zone.
        case localTimestamp
        /// Any other date, time or interval.
        case time
    }

    /// Returns a row for each column of the table `$1`, which is a quoted name. It looks through domains and arrays.
    static let query = """
        WITH RECURSIVE step AS (
            SELECT attnum AS number, atttypid AS type, atttypmod AS modifier, false AS is_array, false AS is_domain
            FROM pg_catalog.pg_attribute
            WHERE attrelid = pg_catalog.to_regclass($1) AND attnum > 0 AND NOT attisdropped
          UNION ALL
            SELECT number, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END,
                greatest(modifier, typtypmod), is_array OR typtype <> 'd', is_domain OR typtype = 'd'
            FROM step JOIN pg_catalog.pg_type ON oid = type WHERE typtype = 'd' OR typcategory = 'A')
        SELECT attname, typname, is_array,
            CASE typname WHEN 'money' THEN pg_catalog.scale(0::money::numeric) ELSE modifier END,
            attgenerated <> '', attidentity = 'a', pg_catalog.format_type(atttypid, atttypmod), is_domain,
            attnotnull, atthasdef OR attidentity <> '', atttypid
        FROM step JOIN pg_catalog.pg_type ON oid = type
            JOIN pg_catalog.pg_attribute ON attrelid = pg_catalog.to_regclass($1) AND attnum = number
        WHERE typtype <> 'd' AND typcategory <> 'A' ORDER BY attnum
        """

    var name = ""
    /// Of the column, or of its elements.
    var typeName: String
    var kind: Kind
    var isArray = false
    /// The length, precision or scale as PostgreSQL packs it, or money's decimal places; -1 if there is none.
    var modifier = -1
    /// Its whole type, as the server spells it in SQL.
    var declaration = ""
    var isDomain = false
    var isRequired = false
    var hasDefault = false
    var isGenerated = false
    /// An update cannot set it.
    var isAlwaysIdentity = false

    init(type: String) {
        typeName = type
        kind =
            switch type {
            case "int2", "int4", "int8", "oid": .integer
            case "numeric", "float4", "float8", "money": .number
            case "bool": .boolean
            case "uuid": .uuid
            case "tsvector": .lexemes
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
        guard row.count == 11, let name = row[0], let type = row[1] else { return nil }
        self.init(type: type)
        self.name = name
        isArray = row[2] == "t"
        modifier = row[3].flatMap { Int($0) } ?? -1
        isGenerated = row[4] == "t"
        isAlwaysIdentity = row[5] == "t"
        declaration = row[6] ?? type
        isDomain = row[7] == "t"
        isRequired = row[8] == "t"
        hasDefault = row[9] == "t"
    }

    /// The column that is about to be created with a type of `SinkType.column`.
    init(declared: String) {
        self.init(type: String(declared.prefix { $0 != "(" && $0 != "[" }))
        isArray = declared.hasSuffix("[]")
        if typeName == "bit" { modifier = Int(declared.filter(\.isNumber)) ?? -1 }
    }

    /// nil unless it is a number with a fixed scale.
    var scale: Int? {
        if typeName == "money" { return modifier }
        // The lowest 11 bits are the scale, with a sign.
        return typeName == "numeric" && modifier >= 4
            ? ((modifier - 4) & 0x7ff ^ 0x400) - 0x400 : nil
    }

    /// How many digits of a second's fraction a time or an interval keeps.
    var secondDigits: Int { min(modifier & 0xffff, 6) }
}
