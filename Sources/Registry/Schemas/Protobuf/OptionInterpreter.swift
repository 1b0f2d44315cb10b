internal import ApusPrimitives

/// Gives each option of a linked file its bytes and its normal form, and each default one spelling.
///
/// The normal form is what the bytes read back as. So it is the same for `(a).b = 0x10`, for
/// `(a) = { b: 16 }` and for a descriptor. An option that nothing declares stays as it was written.
struct OptionInterpreter {
    private(set) var budget: SchemaBudget
    /// The file's own, with those of `descriptor.proto`.
    private let types: ProtobufTypes
    private let visible: ProtobufSymbols
    /// Where names are looked for.
    private var scope = ""
    /// In proto2 and proto3, `features` counts as an option that nothing declares.
    private var hasFeatures = false

    init(_ types: ProtobufTypes, visible: ProtobufSymbols, budget: SchemaBudget) {
        (self.types, self.visible, self.budget) = (types, visible, budget)
    }

    mutating func interpret(_ file: inout ProtoFile) throws(SchemaError) {
        let package = file.package
        hasFeatures = file.edition.hasFeatures
        try interpret(&file.options, of: "File", in: package)
        for index in file.messages.indices { try interpret(&file.messages[index], in: package) }
        for index in file.enums.indices { try interpret(&file.enums[index], in: package) }
        for index in file.extensions.indices { try interpret(&file.extensions[index], in: package) }
        for service in file.services.indices {
            try interpret(&file.services[service].options, of: "Service", in: package)
            for method in file.services[service].methods.indices {
                try interpret(
                    &file.services[service].methods[method].options, of: "Method", in: package)
            }
        }
    }

    private mutating func interpret(_ message: inout ProtoMessage, in outer: String)
        throws(SchemaError)
    {
        let scope = outer.qualifying(message.name)
        try interpret(&message.options, of: "Message", in: outer)
        for index in message.fields.indices { try interpret(&message.fields[index], in: scope) }
        for index in message.extensions.indices {
            try interpret(&message.extensions[index], in: scope)
        }
        for index in message.enums.indices { try interpret(&message.enums[index], in: scope) }
        for index in message.oneofs.indices {
            try interpret(&message.oneofs[index].options, of: "Oneof", in: scope)
        }
        for index in message.extensionRanges.indices {
            try interpret(&message.extensionRanges[index].options, of: "ExtensionRange", in: outer)
        }
        for index in message.messages.indices { try interpret(&message.messages[index], in: scope) }
    }

    private mutating func interpret(_ enumeration: inout ProtoEnum, in scope: String)
        throws(SchemaError)
    {
        try interpret(&enumeration.options, of: "Enum", in: scope)
        for index in enumeration.values.indices {
            try interpret(&enumeration.values[index].options, of: "EnumValue", in: scope)
        }
    }

    private mutating func interpret(_ field: inout ProtoField, in scope: String) throws(SchemaError)
    {
        try interpret(&field.options, of: "Field", in: scope)
        guard let given = field.defaultValue else { return }
        let layout = FieldLayout(field, in: scope)
        guard !layout.isRepeated, let wire = wire(given, for: layout) else {
            let name = scope.qualifying(field.name).abridged
            throw SchemaError(.invalidSchema, "\(name): the default does not fit the field")
        }
        // An alias of an enum's value keeps its own name.
        if field.kind != .enumeration { field.defaultValue = scalar(wire, of: layout) }
    }

    private mutating func interpret(
        _ options: inout ProtoOptions, of kind: String, in scope: String
    )
        throws(SchemaError)
    {
        guard !options.written.isEmpty || !options.encoded.isEmpty,
            let message = types.messages["google.protobuf.\(kind)Options"]
        else { return }
        self.scope = scope
        var undeclared: [ProtoOption] = []
        for option in options.written {
            var value = option.value
            for name in option.path.dropFirst().reversed() {
                value = .message([ProtoOption(path: [name], value: value)])
            }
            let member = ProtoOption(path: [option.path[0]], value: value)
            if let bytes = try encode([member], as: message) {
                options.encoded += bytes
            } else if hasFeatures, option.isFeatures,
                option.path.dropFirst().first?.hasPrefix("(") != true
            {
                // A feature that is left out of the descriptor could change what data means.
                let text = ProtoPrinter.text(of: value).abridged
                throw SchemaError(.invalidSchema, "there is an unknown feature in \(text)")
            } else {
                undeclared.append(option)
            }
        }
        var normal: [ProtoOption] = []
        for (field, values) in try decode([Bytes(options.encoded)], as: message, depth: 1) {
            let name = field.extendee == nil ? field.name : "(\(try reference(to: field)))"
            normal += values.map { ProtoOption(path: [name], value: $0) }
        }
        options.normal = (normal + undeclared).sorted { $0.path.lexicographicallyPrecedes($1.path) }
    }

    /// An extension's full name, with a dot in front if it would mean something else without one.
    private mutating func reference(to field: FieldLayout) throws(SchemaError) -> String {
        let found = try visible.resolve(field.name, in: scope, to: [.extensionField], &budget)
        return found == field.name ? field.name : ".\(field.name)"
    }

    // MARK: Values to bytes

    /// nil if a name is not declared.
    private mutating func encode(_ members: [ProtoOption], as message: MessageLayout)
        throws(SchemaError) -> [UInt8]?
    {
        var data: [UInt8] = []
        for member in members {
            guard let field = try field(named: member.path[0], of: message) else { return nil }
            var values = [member.value]
            if case .list(let elements) = member.value, field.isRepeated { values = elements }
            for value in values {
                try budget.spend()
                if field.isMessage, case .message(let inner) = value {
                    guard let content = try encode(inner, as: try types.message(of: field)) else {
                        return nil
                    }
                    data.append(field: field.number, content, isGroup: field.kind == .group)
                } else if let wire = wire(value, for: field) {
                    data.append(wire: wire)
                } else {
                    throw mismatch(value, field)
                }
            }
        }
        return data
    }

    private func mismatch(_ value: ProtoValue, _ field: FieldLayout) -> SchemaError {
        let given = ProtoPrinter.text(of: value).abridged
        return SchemaError(
            .invalidSchema,
            "the option \(field.name) has the type \(field.typeName), and cannot be \(given)")
    }

    private mutating func field(named name: String, of message: MessageLayout) throws(SchemaError)
        -> FieldLayout?
    {
        guard name.hasPrefix("(") || name.hasPrefix("[") else {
            if let field = message.fieldsByName[name], field.name == name { return field }
            return message.fieldsByName[name.lowercased()].flatMap { $0.isLikeGroup ? $0 : nil }
        }
        let inner = String(name.dropFirst().dropLast())
        let full = try visible.resolve(inner, in: scope, to: [.extensionField], &budget)
        return full.flatMap { types.extensions[$0] }.flatMap {
            $0.extendee == message.name ? $0 : nil
        }
    }

    /// nil unless the field is a scalar or an enum that has this value.
    private func wire(_ value: ProtoValue, for field: FieldLayout) -> WireField? {
        var bits: UInt64?
        switch (field.kind, value) {
        case (.scalar(let scalar), .text(let bytes)) where scalar.family == .bytes:
            return WireField(number: field.number, kind: .delimited, bytes: Bytes(bytes))
        case (.scalar(let scalar), .word(let word)): bits = scalar.bits(ofWord: word)
        case (.enumeration, .word(let word)):
            let number = types.enums[field.typeName]?.numbers[word]
            bits =
                number.map { UInt64(truncatingIfNeeded: $0) }
                ?? ProtobufScalar.int32.bits(ofWord: word)
        default: break
        }
        return bits.map { WireField(number: field.number, kind: field.wireKind, bits: $0) }
    }

    // MARK: Bytes to values

    /// What the schema does not declare has no name, and is left out.
    private mutating func decode(_ pieces: [Bytes], as message: MessageLayout, depth: Int)
        throws(SchemaError) -> [(FieldLayout, [ProtoValue])]
    {
        var found: [(FieldLayout, [ProtoValue])] = []
        for (field, wires) in try types.contents(of: pieces, as: message, &budget).fields {
            guard depth <= ProtoFile.depthLimit else {
                throw SchemaError(
                    .invalidSchema,
                    "an option is nested more than \(ProtoFile.depthLimit) levels deep")
            }
            if field.extendee != nil, visible[field.name] == nil { continue }
            try budget.spend(wires.count * (1 + field.name.utf8.count / 8))
            if field.isMessage {
                found.append((field, try messages(wires, of: field, depth: depth + 1)))
            } else if !field.omitsZero
                || wires.contains(where: { $0.bits != 0 || !$0.bytes.isEmpty })
            {
                let values = wires.map { scalar($0, of: field) }
                try budget.spend(values.reduce(0) { $0 + ($1.word?.utf8.count ?? 0) / 8 })
                found.append((field, values))
            }
        }
        return found
    }

    private mutating func messages(_ wires: [WireField], of field: FieldLayout, depth: Int)
        throws(SchemaError) -> [ProtoValue]
    {
        let type = try types.message(of: field)
        var found: [ProtoValue] = []
        for pieces in field.isRepeated ? wires.map({ [$0.bytes] }) : [wires.map(\.bytes)] {
            var members: [ProtoOption] = []
            for (member, values) in try decode(pieces, as: type, depth: depth) {
                let value = member.isRepeated ? ProtoValue.list(values) : values[0]
                members.append(ProtoOption(path: [try memberName(member)], value: value))
            }
            found.append(.message(members))
        }
        guard type.isMapEntry else { return found }
        return found.map { (ProtoPrinter.text(of: $0).exact, $0) }.sorted { $0.0 < $1.0 }.map(\.1)
    }

    private mutating func memberName(_ field: FieldLayout) throws(SchemaError) -> String {
        if field.extendee != nil { return "[\(try reference(to: field))]" }
        guard field.isLikeGroup else { return field.name }
        return String(field.typeName.suffix(field.name.utf8.count))
    }

    private func scalar(_ wire: WireField, of field: FieldLayout) -> ProtoValue {
        if wire.kind == .delimited { return .text(wire.bytes.array) }
        if case .scalar(let scalar) = field.kind { return .word(scalar.word(for: wire.bits)) }
        let number = Int32(truncatingIfNeeded: wire.bits)
        return .word(types.enums[field.typeName]?.names[number] ?? String(number))
    }
}
