package import ApusPrimitives
internal import ApusTime

/// Turns the records of a stream or a table into rows, and rows into records. Immutable.
///
/// A row has the source's `rowFields`. A windowed key has Kafka Streams' layout: the key, a session's end, and the start.
package final class SourceCoder: Sendable {
    /// For formats that have a schema.
    package struct Encoders: Sendable {
        package var key: SQLSchemaEncoder?
        package var value: SQLSchemaEncoder?

        package init() {}
    }

    private static let startOfYear10000: Int64 = 253_402_300_800_000

    package let source: DeclaredSource
    package let width: Int
    let keyCount: Int
    private let valueCount: Int
    private let key: ColumnCoder
    private let value: ColumnCoder
    private let headers: [(index: Int, name: String?)]
    private let timeIndex: Int?
    private let timePattern: TimePattern?

    /// - Parameter rules: those of the query that reads it, if one does.
    init(_ source: DeclaredSource, at place: TextPlace, rules: Rules? = nil) throws(SQLError) {
        let isStrict = rules?.isStrict ?? false
        let keys = source.columns.filter { $0.role == .key }.map(\.field)
        let values = source.columns.filter { $0.role == .value }.map(\.field)
        (self.source, width, keyCount, valueCount) = (
            source, source.rowFields.count, keys.count, values.count
        )
        headers = source.columns.enumerated().compactMap {
            if case .header(let name) = $1.role { ($0, name) } else { nil }
        }
        timeIndex = source.columns.firstIndex { $0.name.exact == source.timeColumn?.exact }
        do throws(Failure) {
            key = try ColumnCoder(
                source.keyFormat.reading(strictly: isStrict), fields: keys, isKey: true,
                hints: source.keyHints)
            value = try ColumnCoder(
                source.valueFormat.reading(strictly: isStrict), fields: values, isKey: false,
                hints: source.valueHints)
            timePattern = try source.timePattern.map { text throws(Failure) in
                try TimePattern(written: text)
            }
        } catch {
            throw SQLError("\(source.title): \(error.reason)", at: place)
        }
    }

    /// nil if that part needs no encoder.
    package func schemaType(isKey: Bool) -> SQLType? {
        if isKey { return keyCount > 0 && source.keyFormat.kind.usesRegistry ? key.wireType : nil }
        return source.valueFormat.kind.usesRegistry ? value.wireType : nil
    }

    // MARK: Reading

    /// Appends the record's row.
    ///
    /// - Throws: `SQLSchemaNeeded`, `SQLSchemaMismatch`, or why the record can never be read.
    package func read(_ record: SQLRecord, _ schemas: (any SQLSchemas)?, into row: inout [SQLValue])
        throws
        -> (hasKey: Bool, hasValue: Bool)
    {
        let first = row.count
        row.reserveCapacity(first + width)
        let (keyBytes, bounds) = try splitWindow(from: record.key)
        var (hasKey, hasValue) = (false, false)
        if keyCount > 0, let keyBytes {
            hasKey = try key.read(
                keyBytes, header: record.schemaHeader(isKey: true), schemas: schemas, into: &row)
        }
        if !hasKey { row += repeatElement(.null, count: keyCount) }
        if let bytes = record.value {
            hasValue = try value.read(
                bytes, header: record.schemaHeader(isKey: false), schemas: schemas, into: &row)
        }
        if !hasValue { row += repeatElement(.null, count: valueCount) }
        for (index, name) in headers {
            row.insert(Self.header(name, of: record), at: first + index)
        }
        if !bounds.isEmpty { row += bounds }
        row.append(
            .integer(try (hasValue ? plausibleTime(in: row[first...]) : nil) ?? record.timestamp))
        row.append(.integer(Int64(record.partition)))
        row.append(.integer(record.offset))
        return (hasKey, hasValue)
    }

    /// What tells one row of a table from the others.
    func identity(of row: [SQLValue]) -> Bytes {
        let bounds = row[source.columns.count..<width].dropLast(DeclaredSource.placeFields.count)
        return PackedValues.pack(row[..<keyCount] + bounds, asKey: true)
    }

    /// nil if no column has the time.
    package func time(in row: ArraySlice<SQLValue>) throws -> Int64? {
        guard let timeIndex else { return nil }
        let value = row[row.startIndex + timeIndex]
        let time =
            if let timePattern, let text = value.string {
                timePattern.parse(text, in: .utc)
            } else {
                try? value.instant()
            }
        guard let time, time >= 0 else {
            throw Failure(
                "the column \(source.columns[timeIndex].name) must have a time since 1970, and is \(value.sample)"
            )
        }
        return time
    }

    /// Microseconds and nanoseconds would pass for times that are thousands of years ahead.
    private func plausibleTime(in row: ArraySlice<SQLValue>) throws -> Int64? {
        guard let timeIndex else { return nil }
        if case .integer(let number) = row[row.startIndex + timeIndex],
            number >= Self.startOfYear10000
        {
            let advice =
                source.valueFormat.kind == .avro
                ? "; if its schema has a finer unit, declare it as TIMESTAMP" : ""
            throw Failure(
                "the column \(source.columns[timeIndex].name) must have milliseconds, and \(number) is after the year 9999\(advice)"
            )
        }
        return try time(in: row)
    }

    private func splitWindow(from key: Bytes?) throws(Failure) -> (Bytes?, bounds: [SQLValue]) {
        guard let window = source.window else { return (key, []) }
        guard let key, case let length = key.count - (window.kind == .session ? 16 : 8), length >= 0
        else {
            throw Failure("the key has no window")
        }
        let start = key.load(at: key.count - 8, as: Int64.self)
        let end =
            window.kind == .session ? key.load(at: length, as: Int64.self) : start &+ window.size
        return (key.slice(0..<length), [.integer(start), .integer(end)])
    }

    private static func header(_ name: String?, of record: SQLRecord) -> SQLValue {
        func content(_ bytes: Bytes?) -> SQLValue { bytes.map { .bytes($0.array) } ?? .null }
        if let name { return content(record.header(name)) }
        return .array(
            record.headers.map {
                .object([SQLMember("KEY", .string($0.name)), SQLMember("VALUE", content($0.value))])
            })
    }

    // MARK: Writing

    /// - Parameter columns: the keys, and then the values.
    package func key(of columns: [SQLValue], _ encoders: Encoders) throws -> Bytes? {
        keyCount == 0 ? nil : try key.write(columns[..<keyCount], encoder: encoders.key)
    }

    package func value(of columns: [SQLValue], _ encoders: Encoders) throws -> Bytes? {
        try value.write(columns[keyCount...], encoder: encoders.value)
    }

    package func key(_ key: Bytes, in window: ClosedRange<Int64>) -> Bytes {
        var writer = ByteWriter(capacity: key.count + 16)
        writer.write(raw: key)
        if source.window?.kind == .session { writer.write(window.upperBound) }
        writer.write(window.lowerBound)
        return writer.finish()
    }

    func requireWritable(at place: TextPlace) throws(SQLError) {
        for (format, property) in [(source.valueFormat, "VALUE")]
            + (keyCount > 0 ? [(source.keyFormat, "KEY")] : [])
        where !format.kind.isWritable {
            throw .unsupported(
                "writing \(format.kind.rawValue)", at: place,
                "give \(source.name) \(property)_FORMAT = 'AVRO' or 'JSON'")
        }
    }
}
