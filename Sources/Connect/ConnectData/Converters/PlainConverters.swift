internal import ApusPrimitives
internal import LogCore

extension ConnectPlugin<any RecordConverter> {
    /// Debezium's converter for outboxes, which passes what is not bytes to one of the others.
    package static func binaryData(delegates: [Self]) -> Self {
        let debezium = "io.debezium.converters."
        return Self(debezium + "BinaryDataConverter", debezium + "ByteBufferConverter") {
            BinaryDataConverter($0, delegates: delegates)
        }
    }

    /// Kafka's own converters. The first is the default.
    package static var plainConverters: [Self] {
        let converters = "org.apache.kafka.connect.converters."
        let numbers: [(String, ConnectSchema.Kind)] = [
            ("Short", .int16), ("Integer", .int32), ("Long", .int64), ("Float", .float),
            ("Double", .double),
        ]
        return [
            Self("org.apache.kafka.connect.json.JsonConverter") { JSONConverter($0) },
            Self("org.apache.kafka.connect.storage.StringConverter") { StringConverter($0) },
            Self(converters + "ByteArrayConverter") { _ in BytesConverter() },
        ]
            + numbers.map { name, kind in
                Self(converters + name + "Converter") { _ in NumberConverter(kind) }
            }
    }

    /// Kafka's default for headers.
    package static var headerConverter: Self {
        Self("org.apache.kafka.connect.storage.SimpleHeaderConverter") { _ in HeaderConverter() }
    }
}

private final class StringConverter: RecordConverter {
    init(_ settings: SettingsReader) { settings.allowOnly("converter.encoding", "UTF-8", "UTF8") }

    func encode(_ datum: ConnectDatum, topic _: String) -> Bytes? {
        datum.value.isNull ? nil : Bytes(datum.javaText)
    }

    func decode(_ bytes: Bytes?, of _: LogRecord, topic _: String) throws -> ConnectDatum {
        guard let bytes else { return ConnectDatum(.optionalString, .null) }
        guard let text = bytes.text else {
            throw ConnectError(.record, "it is not UTF-8; ByteArrayConverter takes any bytes")
        }
        return ConnectDatum(.optionalString, .string(text))
    }
}

private final class BytesConverter: RecordConverter {
    private let schema = ConnectSchema(.bytes, isOptional: true)

    func encode(_ datum: ConnectDatum, topic _: String) throws -> Bytes? {
        if datum.value.isNull { return nil }
        guard case .bytes(let bytes) = datum.value else {
            throw ConnectError(
                .record, "ByteArrayConverter takes only bytes, not \(datum.value.kind)")
        }
        if datum.schema?.logical == .decimal {
            throw ConnectError(.record, "ByteArrayConverter would drop the scale of a decimal")
        }
        return bytes
    }

    func decode(_ bytes: Bytes?, of _: LogRecord, topic _: String) -> ConnectDatum {
        ConnectDatum(schema, bytes.map(ConnectValue.bytes) ?? .null)
    }
}

/// Debezium's converter for an outbox's payloads. Bytes pass as they are, and a delegate writes the rest, such as heartbeats.
private final class BinaryDataConverter: RecordConverter {
    private static let setting = "delegate.converter.type"

    private let plain = BytesConverter()
    private let delegate: (any RecordConverter)?

    init(_ settings: SettingsReader, delegates: [ConnectPlugin<any RecordConverter>]) {
        let name = settings.optionalText(Self.setting, "The converter for all that is not bytes.")
        let plugin = name.flatMap { name in delegates.first { $0.isNamed(name) } }
        let own = settings.scoped(Self.setting + ".")
        delegate = plugin?.make(own)
        if name != nil, plugin == nil {
            settings.refuse(
                Self.setting, "it must be another of Apus's converters, such as JsonConverter")
            _ = own.all(beginningWith: "")
        }
        own.ignore("schemas.enable")
    }

    func encode(_ datum: ConnectDatum, topic: String) throws -> Bytes? {
        if case .bytes(let bytes) = datum.value, datum.schema?.logical == nil { return bytes }
        if datum.value.isNull, delegate == nil || datum.schema?.kind ?? .bytes == .bytes {
            return nil
        }
        guard let delegate else {
            throw ConnectError(
                .record,
                "BinaryDataConverter takes only plain bytes; for \(datum.value.kind) of this type, set its \(Self.setting)"
            )
        }
        return try delegate.encode(datum, topic: topic)
    }

    func decode(_ bytes: Bytes?, of record: LogRecord, topic: String) -> ConnectDatum {
        plain.decode(bytes, of: record, topic: topic)
    }
}

/// One number, in big-endian order.
private final class NumberConverter: RecordConverter {
    private let schema: ConnectSchema
    private let width: Int

    init(_ kind: ConnectSchema.Kind) {
        schema = ConnectSchema(kind, isOptional: true)
        width = kind == .int16 ? 2 : kind == .int32 || kind == .float ? 4 : 8
    }

    func encode(_ datum: ConnectDatum, topic _: String) throws -> Bytes? {
        let bits: UInt64
        switch (datum.value, schema.kind) {
        case (.null, _): return nil
        case (.float(let number), .float): bits = UInt64(number.bitPattern)
        case (.double(let number), .double): bits = number.bitPattern
        case (.integer(let number), let kind) where kind.range?.contains(number) == true:
            bits = UInt64(bitPattern: number)
        default:
            throw ConnectError(
                .record, "\(datum.value.kind) does not fit the type \(schema.kind.rawValue)")
        }
        return Bytes((0..<width).reversed().map { UInt8(truncatingIfNeeded: bits >> (8 * $0)) })
    }

    func decode(_ bytes: Bytes?, of _: LogRecord, topic _: String) throws -> ConnectDatum {
        guard let bytes else { return ConnectDatum(schema, .null) }
        guard bytes.count == width else {
            throw ConnectError(
                .record,
                "it has \(bytes.count.counted("byte")), and the type \(schema.kind.rawValue) has \(width)"
            )
        }
        let value: ConnectValue =
            switch schema.kind {
            case .int16: .integer(Int64(bytes.load(at: 0, as: Int16.self)))
            case .int32: .integer(Int64(bytes.load(at: 0, as: Int32.self)))
            case .float: .float(Float(bitPattern: bytes.load(at: 0, as: UInt32.self)))
            case .double: .double(Double(bitPattern: bytes.load(at: 0, as: UInt64.self)))
            default: .integer(bytes.load(at: 0, as: Int64.self))
            }
        return ConnectDatum(schema, value)
    }
}

/// Writes scalars as their text, and the rest as JSON. It reads text, and bytes that are not UTF-8. Kafka's also guesses
/// a type from the text.
private final class HeaderConverter: RecordConverter {
    private let binary = ConnectSchema(.bytes)

    func encode(_ datum: ConnectDatum, topic _: String) throws -> Bytes? {
        switch datum.value {
        case .null: nil
        case .array, .map, .structure: try JSONEncoding().bytes(of: datum)
        default: Bytes(datum.javaText)
        }
    }

    func decode(_ bytes: Bytes?, of _: LogRecord, topic _: String) -> ConnectDatum {
        guard let bytes else { return .null }
        return bytes.text.map { ConnectDatum(.string, .string($0)) }
            ?? ConnectDatum(binary, .bytes(bytes))
    }
}
