package import ApusPrimitives

/// The messages, enums and extensions of a file and of all that it imports, by their full names.
///
/// Types refer to one another by name, so recursive types make no cycle of objects.
package struct ProtobufTypes: Sendable {
    var messages: [String: MessageLayout] = [:]
    package var enums: [String: EnumLayout] = [:]
    var extensions: [String: FieldLayout] = [:]
    /// By the extended message, then by number.
    var extensionsByNumber: [String: [Int32: FieldLayout]] = [:]

    var count: Int { messages.count + enums.count + extensions.count }

    /// Adds the names that are new. Two imports may depend on different versions of one file.
    mutating func add(_ other: ProtobufTypes) {
        messages.merge(other.messages) { known, _ in known }
        enums.merge(other.enums) { known, _ in known }
        extensions.merge(other.extensions) { known, _ in known }
        extensionsByNumber.merge(other.extensionsByNumber) { $0.merging($1) { known, _ in known } }
    }

    func field(numbered number: Int32, of message: MessageLayout) -> FieldLayout? {
        message.fieldsByNumber[number] ?? extensionsByNumber[message.name]?[number]
    }

    /// nil if the message lacks the value's number, or declares it with another encoding.
    func field(of value: WireField, in message: MessageLayout) -> FieldLayout? {
        guard let field = field(numbered: value.number, of: message),
            value.kind == field.wireKind || value.kind == .delimited && field.canBePacked
        else { return nil }
        return field
    }

    /// The type of a field that is a message or a group.
    package func message(of field: FieldLayout) throws(SchemaError) -> MessageLayout {
        guard let message = messages[field.typeName] else {
            throw SchemaError(.invalidSchema, "\(field.typeName.abridged) is not a message")
        }
        return message
    }

    /// Sorts the values of one message by field, with Protobuf's rules for what comes twice.
    ///
    /// - Parameters:
    ///   - pieces: several if the message itself came more than once.
    ///   - wanted: for an outermost message, the fields to keep. The others are only checked.
    package func contents(
        of pieces: [Bytes], as message: MessageLayout, keeping wanted: [FieldLayout]? = nil,
        _ budget: inout SchemaBudget
    )
        throws(SchemaError) -> MessageContents
    {
        var values: [Int32: [WireField]] = [:]
        var chosen: [Int: Int32] = [:]
        var contents = MessageContents()
        for piece in pieces {
            for value in try WireField.all(in: piece, &budget) {
                guard let field = field(of: value, in: message) else {
                    if wanted == nil { contents.unknown.append(wire: value) }
                    continue
                }
                if let oneof = field.oneof,
                    let other = chosen.updateValue(field.number, forKey: oneof),
                    other != field.number
                {
                    values[other] = nil
                }
                if wanted?.contains(where: { $0 === field }) == false {
                    try check(value, of: field, depth: 0, &budget)
                } else if value.kind != field.wireKind {
                    var reader = ByteReader(value.bytes)
                    var element = WireField(number: field.number, kind: field.wireKind)
                    while reader.remaining > 0 {
                        try budget.spend(WireField.steps)
                        try element.readValue(from: &reader)
                        values[field.number, default: []].append(element)
                    }
                } else if field.isRepeated || field.isMessage {
                    values[field.number, default: []].append(value)
                } else {
                    values[field.number] = [value]
                }
            }
        }
        contents.fields = values.keys.sorted().compactMap { number in
            field(numbered: number, of: message).map { ($0, values[number] ?? []) }
        }
        return contents
    }
}

/// One level of a message's data.
package struct MessageContents {
    /// Ascending by number. Each has a value, and only repeated fields and messages have more.
    package var fields: [(field: FieldLayout, values: [WireField])] = []
    /// What the schema does not declare, as it was on the wire.
    var unknown: [UInt8] = []

    /// The values of a field; none if it is absent.
    package subscript(number: Int32) -> [WireField] {
        fields.first { $0.field.number == number }?.values ?? []
    }
}

/// What reading and writing a message's data needs to know.
package final class MessageLayout: Sendable {
    package let name: String
    /// The name without the package.
    let localName: String
    /// Ascending by number.
    package let fields: [FieldLayout]
    /// In the order of the text.
    package let declaredFields: [FieldLayout]
    let fieldsByNumber: [Int32: FieldLayout]
    /// By declared name and by JSON name.
    let fieldsByName: [ExactString: FieldLayout]
    let required: [FieldLayout]
    package let oneofs: [String]
    /// If so, `fields` are the key and the value.
    package let isMapEntry: Bool
    let wellKnown: WellKnownType?

    init(_ message: ProtoMessage, named name: String, in file: ProtoFile) {
        self.name = name
        localName = String(name.dropFirst(file.package.isEmpty ? 0 : file.package.utf8.count + 1))
        let entries = Set(message.messages.filter(\.isMapEntry).map { name.qualifying($0.name) })
        declaredFields = message.fields.map { field in
            let isOfMap = message.isMapEntry || entries.contains(field.type.full)
            return FieldLayout(field.resolved(in: file, isOfMap: isOfMap), in: name)
        }
        let fields = declaredFields.sorted { $0.number < $1.number }
        self.fields = fields
        fieldsByNumber = Dictionary(fields.map { ($0.number, $0) }) { first, _ in first }
        let names = fields.map { ($0.jsonName.exact, $0) } + fields.map { ($0.name.exact, $0) }
        fieldsByName = Dictionary(names) { first, _ in first }
        required = fields.filter { $0.label == .required }
        oneofs = message.oneofs.map(\.name)
        isMapEntry = message.keyAndValue != nil
        wellKnown = WellKnownType(name, fields)
    }

    /// What JSON calls a field. Of two with one JSON name, the second goes by its declared name.
    func memberName(of field: FieldLayout) -> String {
        field.extendee != nil || fieldsByName[field.jsonName] === field
            ? field.jsonName : field.name
    }
}

package final class FieldLayout: Sendable {
    /// That of an extension is its full name.
    package let name: String
    let jsonName: String
    package let number: Int32
    let label: ProtoField.Label?
    let kind: ProtoField.Kind
    /// A full name, or that of a scalar.
    package let typeName: String
    package let oneof: Int?
    let extendee: String?
    let wireKind: WireField.Kind
    /// Whether it is delimited and named after a message beside it, as a group of proto2 is.
    let isLikeGroup: Bool
    private let prefersPacking: Bool
    private let options: [ProtoOption]

    /// - Parameter field: resolved in its file.
    init(_ field: ProtoField, in scope: String) {
        extendee = field.extendee?.full
        name = field.extendee == nil ? field.name : scope.qualifying(field.name)
        jsonName = field.extendee == nil ? field.jsonName ?? field.camelCaseName : "[\(name)]"
        (number, label, kind, oneof) = (field.number, field.label, field.kind, field.oneof)
        options = field.options.written
        prefersPacking = field.isPacked == true
        let short = field.kind == .group ? String(field.type.full.suffix(field.name.count)) : ""
        isLikeGroup = short.lowercased() == field.name && field.type.full == scope.qualifying(short)
        switch field.kind {
        case .scalar(let scalar): (typeName, wireKind) = (scalar.rawValue, scalar.wireKind)
        case .message: (typeName, wireKind) = (field.type.full, .delimited)
        case .enumeration: (typeName, wireKind) = (field.type.full, .varint)
        case .group: (typeName, wireKind) = (field.type.full, .group)
        }
    }

    /// An entry of `params` in Confluent's option `field_meta`, such as the scale of a decimal.
    package func parameter(_ key: String) -> String? {
        func members(_ value: ProtoValue, _ name: String) -> [ProtoValue] {
            switch value {
            case .message(let options): options.filter { $0.path == [name] }.map(\.value)
            case .list, .word, .text: []
            }
        }
        func text(_ entry: ProtoValue, _ name: String) -> String? {
            guard case .text(let bytes)? = members(entry, name).last else { return nil }
            return String(decoding: bytes, as: UTF8.self)
        }
        let entries = options.filter { $0.path.first?.hasSuffix("confluent.field_meta)") == true }
            .flatMap { $0.path.last == "params" ? [$0.value] : members($0.value, "params") }
            .flatMap { value -> [ProtoValue] in
                if case .list(let all) = value { all } else { [value] }
            }
        return entries.last { text($0, "key") == key }.flatMap { text($0, "value") }
    }

    package var scalar: ProtobufScalar? {
        if case .scalar(let scalar) = kind { scalar } else { nil }
    }
    package var isRepeated: Bool { label == .repeated }
    package var isMessage: Bool { kind == .message || kind == .group }
    var isNumeric: Bool { wireKind != .delimited && wireKind != .group }
    var canBePacked: Bool { isRepeated && isNumeric }
    var isPacked: Bool { canBePacked && prefersPacking }
    /// Whether zero, or the empty string, is the same as no value.
    package var omitsZero: Bool { label == nil && oneof == nil && extendee == nil && !isMessage }
}

package final class EnumLayout: Sendable {
    /// The first name of each number.
    package let names: [Int32: String]
    let numbers: [ExactString: Int32]
    /// The first value, which is the default.
    package let first: Int32

    init(_ enumeration: ProtoEnum) {
        let values = enumeration.values
        names = Dictionary(values.map { ($0.number, $0.name) }) { first, _ in first }
        numbers = Dictionary(values.map { ($0.name.exact, $0.number) }) { first, _ in first }
        first = values.first?.number ?? 0
    }
}
