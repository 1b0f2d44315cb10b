internal import ApusJSONText
internal import ApusPrimitives

/// Turns JSON into a message's bytes. It reads Protobuf's own mapping, and what `ProtobufDecoder` adds.
struct ProtobufEncoder {
    let types: ProtobufTypes
    var budget: SchemaBudget

    mutating func message(_ value: JSONValue, as type: MessageLayout, depth: Int)
        throws(SchemaError) -> [UInt8]
    {
        try budget.check(depth: depth)
        if let known = type.wellKnown, let data = try encode(value, as: known, type, depth: depth) {
            return data
        }
        guard let members = value.members else {
            throw Self.mismatch(value, "an object for \(type.name)")
        }
        var data: [UInt8] = []
        for (field, value) in try fields(in: members, of: type) {
            do { try append(value, as: field, to: &data, depth: depth) } catch {
                throw error.within(field.name)
            }
        }
        return try data + unknownFields(in: members)
    }

    private static func mismatch(_ value: JSONValue, _ wanted: String) -> SchemaError {
        let isShown = value.text != nil || value.numberText != nil
        let found = isShown ? value.compact.abridged : value.kind
        return SchemaError(.invalidData, "expected \(wanted), found \(found)")
    }

    /// The members that give a field a value, ascending by number.
    private mutating func fields(in members: JSONMembers, of type: MessageLayout)
        throws(SchemaError)
        -> [(FieldLayout, JSONValue)]
    {
        try budget.spend(1 + members.count + type.required.count)
        var found: [Int32: (FieldLayout, JSONValue)] = [:]
        var chosen: [Int: String] = [:]
        for member in members where member.name.exact != ProtobufDecoder.unknownMember.exact {
            guard
                let field = type.fieldsByName[member.name] ?? extensionField(member.name, of: type)
            else {
                throw SchemaError(
                    .invalidData, "\(type.name) has no field '\(member.name.abridged)'")
            }
            if member.value.isNull, field.isRepeated || !takesNull(field) { continue }
            guard found.updateValue((field, member.value), forKey: field.number) == nil else {
                throw SchemaError(
                    .invalidData, "the field \(field.name) is given under both of its names")
            }
            if let oneof = field.oneof, let other = chosen.updateValue(field.name, forKey: oneof) {
                throw SchemaError(
                    .invalidData,
                    "\(other) and \(field.name) are in one oneof, so only one may be given")
            }
        }
        if let missing = type.required.first(where: { found[$0.number] == nil }) {
            throw SchemaError(.invalidData, "the required field \(missing.name) is missing")
        }
        return found.values.sorted { $0.0.number < $1.0.number }
    }

    private func extensionField(_ name: String, of type: MessageLayout) -> FieldLayout? {
        guard name.utf8.allSatisfy({ $0 < 0x80 }), name.hasPrefix("["), name.hasSuffix("]") else {
            return nil
        }
        return types.extensions[String(name.dropFirst().dropLast())].flatMap {
            $0.extendee == type.name ? $0 : nil
        }
    }

    private func takesNull(_ field: FieldLayout) -> Bool {
        field.typeName == WellKnownType.nullValue
            || types.messages[field.typeName]?.wellKnown == .value
    }

    private mutating func unknownFields(in members: JSONMembers) throws(SchemaError) -> [UInt8] {
        guard let value = members[ProtobufDecoder.unknownMember] else { return [] }
        do {
            let data = try Self.bytes(value)
            _ = try WireField.all(in: Bytes(data), &budget)
            return data
        } catch {
            throw error.within(ProtobufDecoder.unknownMember)
        }
    }

    /// A whole field.
    private mutating func append(
        _ value: JSONValue, as field: FieldLayout, to data: inout [UInt8], depth: Int
    )
        throws(SchemaError)
    {
        guard field.isRepeated else {
            return try append(
                one: value, as: field, to: &data, omitsZero: field.omitsZero, depth: depth)
        }
        if field.isMessage, let entry = types.messages[field.typeName], entry.isMapEntry {
            return try append(map: value, as: field, entry, to: &data, depth: depth + 1)
        }
        try append(array: value, as: field, to: &data, depth: depth)
    }

    private mutating func append(
        array value: JSONValue, as field: FieldLayout, to data: inout [UInt8], depth: Int
    ) throws(SchemaError) {
        guard let elements = value.elements else { throw Self.mismatch(value, "an array") }
        var packed: [UInt8] = []
        for index in elements.indices {
            do {
                if field.isPacked {
                    packed.append(bits: try bits(elements[index], of: field), as: field.wireKind)
                } else {
                    try append(
                        one: elements[index], as: field, to: &data, omitsZero: false, depth: depth)
                }
            } catch {
                throw error.within(index)
            }
        }
        if !packed.isEmpty { data.append(field: field.number, packed) }
    }

    private mutating func append(
        map value: JSONValue, as field: FieldLayout, _ type: MessageLayout, to data: inout [UInt8],
        depth: Int
    ) throws(SchemaError) {
        guard let members = value.members else { throw Self.mismatch(value, "an object") }
        for member in members {
            var key = JSONValue.string(member.name)
            if type.fields[0].kind == .scalar(.bool),
                ["true", "false"].contains(exactly: member.name)
            {
                key = .bool(member.name == "true")
            }
            var entry: [UInt8] = []
            do {
                try append(one: key, as: type.fields[0], to: &entry, omitsZero: false, depth: depth)
                try append(
                    one: member.value, as: type.fields[1], to: &entry, omitsZero: false,
                    depth: depth)
            } catch {
                throw error.within(member.name)
            }
            data.append(field: field.number, entry, isGroup: field.kind == .group)
        }
    }

    private mutating func append(
        one value: JSONValue, as field: FieldLayout, to data: inout [UInt8], omitsZero: Bool,
        depth: Int
    ) throws(SchemaError) {
        try budget.check(outputBytes: data.count)
        if field.isMessage {
            let content = try message(value, as: try types.message(of: field), depth: depth + 1)
            try budget.spend(content.count / 1024)
            data.append(field: field.number, content, isGroup: field.kind == .group)
        } else if field.isNumeric {
            let bits = try bits(value, of: field)
            if omitsZero, bits == 0 { return }
            data.append(tag: field.number, field.wireKind)
            data.append(bits: bits, as: field.wireKind)
        } else {
            try budget.spend()
            let content =
                field.kind == .scalar(.bytes) ? try Self.bytes(value) : try Self.utf8(value)
            if !omitsZero || !content.isEmpty { data.append(field: field.number, content) }
        }
    }

    // MARK: Scalars

    private static func utf8(_ value: JSONValue) throws(SchemaError) -> [UInt8] {
        guard let text = value.text else { throw mismatch(value, "a string") }
        return Array(text.utf8)
    }

    /// Either alphabet of base64, with or without padding.
    private static func bytes(_ value: JSONValue) throws(SchemaError) -> [UInt8] {
        let digits = value.text?.utf8.map { (byte: UInt8) -> UInt8 in
            byte == UInt8(ascii: "+")
                ? UInt8(ascii: "-") : byte == UInt8(ascii: "/") ? UInt8(ascii: "_") : byte
        }
        guard let digits, let bytes = Base64.decodeURL(digits) else {
            throw mismatch(value, "base64")
        }
        return bytes
    }

    private mutating func bits(_ value: JSONValue, of field: FieldLayout) throws(SchemaError)
        -> UInt64
    {
        try budget.spend()
        guard case .scalar(let scalar) = field.kind else {
            if value.isNull, field.typeName == WellKnownType.nullValue { return 0 }
            if let name = value.text, let number = types.enums[field.typeName]?.numbers[name] {
                return UInt64(truncatingIfNeeded: number)
            }
            guard let bits = Self.bits(value, as: .int32) else {
                throw Self.mismatch(value, "a value of \(field.typeName)")
            }
            return bits
        }
        guard let bits = Self.bits(value, as: scalar) else {
            throw Self.mismatch(value, "a value of the type \(scalar.rawValue)")
        }
        return bits
    }

    /// A number may be in quotes.
    private static func bits(_ value: JSONValue, as scalar: ProtobufScalar) -> UInt64? {
        if scalar == .bool { return value.flag.map { $0 ? 1 : 0 } }
        guard let text = value.numberText ?? value.text else { return nil }
        if scalar.range != nil {
            return BigDecimal(json: text)?.integer.flatMap(scalar.bits(ofInteger:))
        }
        guard
            BigDecimal(json: text) != nil
                || ["NaN", "Infinity", "-Infinity"].contains(exactly: text)
        else {
            return nil
        }
        return scalar.bits(ofReal: text)
    }

    // MARK: Well-known types

    /// nil if the value is an object of the type's fields.
    private mutating func encode(
        _ value: JSONValue, as known: WellKnownType, _ type: MessageLayout, depth: Int
    )
        throws(SchemaError) -> [UInt8]?
    {
        var data: [UInt8] = []
        switch known {
        case .transparent: try append(value, as: type.fields[0], to: &data, depth: depth)
        case .value:
            let index =
                switch value {
                case .null: 0
                case .number: 1
                case .string: 2
                case .bool: 3
                case .object: 4
                case .array: 5
                }
            try append(value, as: type.fields[index], to: &data, depth: depth)
        case .any: return try any(value, depth: depth)
        case .timestamp, .duration, .fieldMask:
            return value.members == nil ? try Self.encode(text: value, as: known) : nil
        }
        return data
    }

    private static func encode(text value: JSONValue, as known: WellKnownType) throws(SchemaError)
        -> [UInt8]
    {
        var data: [UInt8] = []
        if known == .fieldMask {
            guard let text = value.text else {
                throw mismatch(value, "paths with commas between them")
            }
            for path in WellKnownType.paths(ofMask: text) { data.append(field: 1, text: path) }
            return data
        }
        guard let (seconds, nanos) = value.text.flatMap(known.time(in:)) else {
            let wanted =
                known == .timestamp
                ? "a time such as \"2024-05-01T10:30:00Z\"" : "a duration such as \"1.5s\""
            throw mismatch(value, wanted)
        }
        if seconds != 0 { data.append(field: 1, integer: seconds) }
        if nanos != 0 { data.append(field: 2, integer: nanos) }
        return data
    }

    private mutating func any(_ value: JSONValue, depth: Int) throws(SchemaError) -> [UInt8] {
        if value.members?.isEmpty == true { return [] }
        guard var members = value.members, let address = members["@type"]?.text else {
            throw Self.mismatch(value, "an object with the member @type")
        }
        members["@type"] = nil
        let type = types.message(at: address)
        var inner = JSONValue.object(members)
        if type == nil || type?.wellKnown != nil {
            guard members.count == 1, let given = members["value"] else {
                let reason =
                    type == nil
                    ? "is not a type of the schema or its imports" : "has a form of its own"
                throw SchemaError(
                    .invalidData, "'\(address.abridged)' \(reason), so give just the member value")
            }
            inner = given
        }
        let content =
            if let type { try message(inner, as: type, depth: depth + 1) } else {
                try Self.bytes(inner)
            }
        var data: [UInt8] = []
        data.append(field: 1, text: address)
        if !content.isEmpty { data.append(field: 2, content) }
        return data
    }
}
