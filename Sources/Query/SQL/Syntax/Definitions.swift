internal import ApusPrimitives

struct PlacedName {
    let name: Name
    let place: TextPlace
}

/// `CREATE STREAM` or `CREATE TABLE`, with columns or with a query.
struct Create {
    let name: PlacedName
    let isTable: Bool
    let isReadOnly: Bool
    let mayReplace: Bool
    let mayExist: Bool
    var columns: [SQLColumn] = []
    var properties = Properties()
    var query: Select?
}

struct Drop {
    let name: PlacedName
    let isTable: Bool
    let mayBeMissing: Bool
    let deletesTopic: Bool
}

/// What `WITH (…)` says.
struct Properties {
    enum Key: String, CaseIterable {
        case topic = "KAFKA_TOPIC"
        case partitions = "PARTITIONS"
        case replicas = "REPLICAS"
        case retention = "RETENTION_MS"
        case format = "FORMAT"
        case keyFormat = "KEY_FORMAT"
        case valueFormat = "VALUE_FORMAT"
        case keyDelimiter = "KEY_DELIMITER"
        case valueDelimiter = "VALUE_DELIMITER"
        case keySchemaName = "KEY_SCHEMA_FULL_NAME"
        case valueSchemaName = "VALUE_SCHEMA_FULL_NAME"
        case avroSchemaName = "VALUE_AVRO_SCHEMA_FULL_NAME"
        case timestamp = "TIMESTAMP"
        case timestampPattern = "TIMESTAMP_FORMAT"
        case wrapsSingleValue = "WRAP_SINGLE_VALUE"
        case skipsSchemaErrors = "SKIP_SCHEMA_ERRORS"
        case queryID = "QUERY_ID"
    }

    private var values: [Key: (text: String, place: TextPlace)] = [:]

    subscript(key: Key) -> (text: String, place: TextPlace)? {
        get { values[key] }
        set { values[key] = newValue }
    }

    func number(_ key: Key, in range: ClosedRange<Int>) throws(SQLError) -> Int? {
        guard let (text, place) = self[key] else { return nil }
        guard let number = Int(text), range.contains(number) else {
            throw SQLError(
                "\(key.rawValue) is a whole number from \(range.lowerBound) to \(range.upperBound)",
                at: place)
        }
        return number
    }

    func flag(_ key: Key) throws(SQLError) -> Bool {
        guard let (text, place) = self[key] else { return false }
        guard let flag = Bool(text.lowercased()) else {
            throw SQLError("\(key.rawValue) is TRUE or FALSE", at: place)
        }
        return flag
    }

    /// - Parameter inherited: what holds where the properties say nothing.
    func format(isKey: Bool, inherited: SQLFormat?) throws(SQLError) -> SQLFormat? {
        let own = self[isKey ? .keyFormat : .valueFormat]
        if let own, self[.format] != nil {
            throw SQLError("FORMAT sets both formats; leave it out, or this one", at: own.place)
        }
        var format = inherited
        if let (text, place) = own ?? self[.format] {
            guard let kind = SQLFormat.Kind(rawValue: text.uppercased()) else {
                let names = SQLFormat.Kind.allCases.map(\.rawValue).joined(separator: ", ")
                throw .unsupported(
                    "the format \(SQLValue.string(text).shortened)", at: place, "there are \(names)"
                )
            }
            if kind != format?.kind { format = SQLFormat(kind) }
        }
        if let (text, place) = self[isKey ? .keyDelimiter : .valueDelimiter] {
            let bytes = Array((["SPACE": " ", "TAB": "\t"][text] ?? text).utf8)
            guard format?.kind == .delimited, bytes.count == 1, !"\"\r\n".utf8.contains(bytes[0])
            else {
                throw SQLError(
                    "a delimiter goes with the format DELIMITED, and is one ASCII character, 'SPACE' or 'TAB'",
                    at: place)
            }
            format?.delimiter = bytes[0]
        }
        let name = isKey ? self[.keySchemaName] : self[.valueSchemaName] ?? self[.avroSchemaName]
        if let name, format?.kind.usesRegistry != true {
            throw SQLError("this format has no schema to name", at: name.place)
        }
        format?.schemaName = name?.text
        return format
    }
}
