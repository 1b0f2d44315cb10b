internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// Prints records in the columns of `kafka-console-consumer.sh`.
struct ScriptFormatter {
    /// In the order in which they are printed.
    private enum Column: String, CaseIterable {
        case timestamp, partition, offset, headers, key, value
    }

    private let columns: [Column]
    private let betweenColumns: Bytes
    private let betweenHeaders: Bytes
    private let lineEnd: Bytes
    private let null: Bytes
    /// The sizes in bytes of the columns that are printed as integers.
    private var widths: [Column: Int] = [:]

    init(_ options: Options, _ properties: inout ScriptProperties) throws(UsageError) {
        if let name = options.text("--formatter"), !name.hasSuffix(".DefaultMessageFormatter") {
            throw UsageError(reason: "--formatter \(name): only the default one is supported")
        }
        columns = Column.allCases.filter {
            properties.isOn("print.\($0.rawValue)", byDefault: $0 == .value)
        }
        for name in ["print.epoch", "print.delivery"] where properties.isOn(name) {
            throw UsageError(reason: "the property \(name) is not supported")
        }
        betweenColumns = Bytes(properties.text("key.separator") ?? "\t")
        betweenHeaders = Bytes(properties.text("headers.separator") ?? ",")
        lineEnd = Bytes(properties.text("line.separator") ?? "\n")
        null = Bytes(properties.text("null.literal") ?? "null")
        let prefix = "org.apache.kafka.common.serialization."
        for column in [Column.headers, .key, .value] {
            switch properties.text("\(column.rawValue).deserializer") ?? options.text(
                "--\(column.rawValue)-deserializer") ?? ""
            {
            case "", prefix + "StringDeserializer": break
            case prefix + "IntegerDeserializer": widths[column] = 4
            case prefix + "LongDeserializer": widths[column] = 8
            case let name:
                throw UsageError(
                    reason: "\(name) is not supported; apus consume --decode reads schemas")
            }
        }
    }

    /// Writes nothing if it throws.
    func write(_ consumed: ConsumerRecord<KafkaBytes?, KafkaBytes?>, _ output: Output) throws {
        let record = consumed.stored.record
        let headers = try record.headers.map { (key: $0.key, text: try text($0.value, .headers)) }
        let (key, value) = try (text(record.key, .key), text(record.value, .value))
        for column in columns {
            switch column {
            case .timestamp:
                let kind = consumed.isLogAppendTime ? "LogAppendTime" : "CreateTime"
                output.write("\(kind):\(record.timestamp.rawValue)")
            case .partition: output.write("Partition:\(consumed.partition)")
            case .offset: output.write("Offset:\(record.offset.rawValue)")
            case .headers:
                if headers.isEmpty { output.write("NO_HEADERS") }
                for (number, header) in headers.enumerated() {
                    if number > 0 { output.write(betweenHeaders) }
                    output.write(content: header.key)
                    output.write(UInt8(ascii: ":"))
                    output.write(content: header.text)
                }
            case .key: output.write(content: key)
            case .value: output.write(content: value)
            }
            output.write(column == columns.last ? lineEnd : betweenColumns)
        }
    }

    private func text(_ bytes: Bytes?, _ column: Column) throws -> Bytes {
        guard let bytes, let width = widths[column], columns.contains(column) else {
            return bytes ?? null
        }
        guard bytes.count == width else {
            throw ClientError.invalid(
                "\(column.rawValue).deserializer needs \(width) bytes, and got \(bytes.count)")
        }
        let sign: Int64 = bytes[0] < 0x80 ? 0 : -1
        let number = bytes.array.reduce(sign) { $0 << 8 | Int64($1) }
        return Bytes(String(number))
    }
}
