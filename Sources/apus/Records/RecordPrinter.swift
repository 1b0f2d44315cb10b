internal import ApusArguments
internal import ApusPrimitives
internal import ApusRecordFormat

/// Prints records as `apus consume` was told to.
struct RecordPrinter {
    /// By kcat's letters; `%d` is not kcat's.
    private enum Field: Character {
        case topic = "t"
        case partition = "p"
        case offset = "o"
        case key = "k"
        case keySize = "K"
        case value = "s"
        case valueSize = "S"
        case timestamp = "T"
        case date = "d"
        case headers = "h"
    }

    private enum Part {
        case text(Bytes)
        case field(Field)
        case json
        case details
    }

    private let parts: [Part]
    /// What stands for a key or value that is null.
    private let null: Bytes
    /// For `--decode`.
    var decoder: RecordDecoder?

    init(_ options: Options) throws(UsageError) {
        try options.refuse("--format", with: "--json", "--details", "--key-separator")
        null = Bytes(options.text("--null") ?? "NULL")
        if options.has("--json") {
            parts = [.json]
        } else if options.has("--details") {
            parts = [.details]
        } else if let separator = try options.unescaped("--key-separator") {
            parts = [.field(.key), .text(separator), .field(.value), .text(Bytes("\n"))]
        } else {
            parts = try Self.parse(options.text("--format") ?? "%s\n")
        }
    }

    private static func parse(_ format: String) throws(UsageError) -> [Part] {
        let wrong = UsageError(
            reason: "--format \(format): text with %t %p %o %k %K %s %S %T %d or %h expected")
        guard format.contains(where: { $0 == "%" }) else { throw wrong }
        var parts: [Part] = []
        var rest = format[...]
        while let first = rest.first {
            var piece = rest.prefix(2)
            if piece == "%%" {
                parts.append(.text(Bytes("%")))
            } else if first == "%" {
                guard let field = piece.last.flatMap(Field.init) else { throw wrong }
                parts.append(.field(field))
            } else {
                piece = rest.prefix { $0 != "%" }
                parts.append(.text(try Escapes.bytes(piece, of: "--format")))
            }
            rest = rest[piece.endIndex...]
        }
        return parts
    }

    /// - Parameter decoded: with `--decode`; its record is shown, with the sizes of `stored`.
    func write(
        _ stored: Record, decoded: DecodedRecord?, of partition: TopicPartition, _ output: Output
    ) {
        let record = decoded?.record ?? stored
        for part in parts {
            switch part {
            case .text(let text): output.write(text)
            case .field(.topic): output.write(partition.topic)
            case .field(.partition): output.write(Int64(partition.partition.rawValue))
            case .field(.offset): output.write(record.offset.rawValue)
            case .field(.key): output.write(content: record.key ?? null)
            case .field(.keySize): output.write(Int64(stored.key?.count ?? -1))
            case .field(.value): output.write(content: record.value ?? null)
            case .field(.valueSize): output.write(Int64(stored.value?.count ?? -1))
            case .field(.timestamp): output.write(record.timestamp.rawValue)
            case .field(.date): output.write(UTCTime.text(record.timestamp))
            case .field(.headers):
                for (number, header) in record.headers.enumerated() {
                    if number > 0 { output.write(UInt8(ascii: ",")) }
                    output.write(content: header.key)
                    output.write(UInt8(ascii: "="))
                    output.write(content: header.value ?? null)
                }
            case .json:
                if let decoded {
                    output.writeJSON(decoded, of: partition)
                } else {
                    output.writeJSON(record, of: partition)
                }
            case .details:
                output.write("\(partition) ")
                if let decoded { output.writePlain(decoded) } else { output.writePlain(record) }
            }
        }
    }
}
