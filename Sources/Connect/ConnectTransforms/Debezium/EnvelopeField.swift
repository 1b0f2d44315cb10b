internal import ApusConnectData
internal import ApusPrimitives

extension ConnectSchema {
    /// Whether it describes one of Debezium's change events.
    var isEnvelope: Bool { name?.utf8.reversed().starts(with: ".Envelope".utf8.reversed()) == true }
}

/// An element of `add.fields` or `add.headers`, such as `op`, `table` or `source.ts_ms:time`.
struct EnvelopeField {
    /// Where the field lies in the envelopes of one schema.
    struct Place {
        let path: [Int]
        /// Its new name, and its schema made optional.
        let field: ConnectSchema.Field

        func value(in envelope: ConnectValue) -> ConnectValue {
            path.reduce(envelope) { outer, index in
                if case .structure(let values) = outer, index < values.count {
                    values[index]
                } else {
                    .null
                }
            }
        }
    }

    /// The struct that has the field. It is nil for the envelope itself.
    private let parent: String?
    let name: String
    let newName: String

    init(_ entry: String, prefix: String) throws {
        let sides = entry.pieces(between: ":")
        let path = sides[0].pieces(between: ".")
        guard sides.count <= 2, path.count <= 2, !(sides + path).contains("") else {
            throw ConnectError(
                .settings, "each element must be FIELD or STRUCT.FIELD, and may end with :NAME")
        }
        name = path[path.count - 1]
        newName = prefix + (sides.count == 2 ? sides[1] : path.joined(separator: "_"))
        parent =
            switch name {
            case _ where path.count == 2: path[0]
            case "op", "ts_ms", "ts_us", "ts_ns": nil
            case "id", "total_order", "data_collection_order": "transaction"
            default: "source"
            }
    }

    /// Reads a list, and the setting with its prefix.
    static func list(_ name: String, _ settings: SettingsReader) -> [EnvelopeField] {
        let prefix = settings.text(
            name + ".prefix", default: "__", "What the names of \(name) begin with.")
        return settings.list(
            name, "Fields of the envelope, such as op, table or source.ts_ms:time."
        )
        .compactMap { entry in settings.checking(name) { try EnvelopeField(entry, prefix: prefix) }
        }
    }

    /// A field that its struct lacks may have been added to the envelope by another transform.
    func place(in envelope: ConnectSchema) -> Place? {
        let outer = parent.flatMap(envelope.index)
        let nested = outer.flatMap { outer in
            envelope.fields[outer].schema.index(of: name).map { [outer, $0] }
        }
        guard let path = nested ?? envelope.index(of: name).map({ [$0] }) else { return nil }
        let schema = path.reduce(envelope) { $0.fields[$1].schema }.with {
            $0.isOptional = true
            $0.defaultValue = nil
        }
        return Place(path: path, field: .init(newName, schema))
    }
}
