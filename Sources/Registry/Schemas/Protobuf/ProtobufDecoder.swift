internal import ApusJSONText
internal import ApusPrimitives

/// Turns a message's bytes into JSON, by Protobuf's own mapping.
///
/// Where that mapping would fail or lose data, this one goes on, and `ProtobufEncoder` reads it back:
/// - Fields that the schema does not declare are the member `@unknown`, in base64.
/// - A well-known type that has no JSON form, such as a time out of range, is written as its fields.
/// - An `Any` of an unknown type has its bytes in the member `value`.
struct ProtobufDecoder: ~Copyable {
    static let unknownMember = "@unknown"

    private let types: ProtobufTypes
    /// See `DataOptions`.
    private let isForQueries: Bool
    private var budget: SchemaBudget
    private var output: JSONWriter

    static func json(
        _ data: Bytes, as type: MessageLayout, _ types: ProtobufTypes, isForQueries: Bool = false,
        _ budget: inout SchemaBudget
    ) throws(SchemaError) -> [UInt8] {
        var decoder = ProtobufDecoder(
            types: types, isForQueries: isForQueries, budget: budget,
            output: JSONWriter(limit: budget.limits.outputBytes))
        do {
            defer { budget = decoder.budget }
            try decoder.message([data], as: type, depth: 0)
            try decoder.checkSize()
        }
        return decoder.finish().array
    }

    /// Some fields of a message, for a query.
    static func json(
        of fields: [FieldLayout], in data: Bytes, as type: MessageLayout, _ types: ProtobufTypes,
        _ budget: inout SchemaBudget
    ) throws(SchemaError) -> Bytes {
        let contents = try types.contents(of: [data], as: type, keeping: fields, &budget)
        var decoder = ProtobufDecoder(
            types: types, isForQueries: true, budget: budget,
            output: JSONWriter(limit: budget.limits.outputBytes))
        decoder.output.beginObject()
        try decoder.write(fields, of: contents, depth: 0)
        decoder.output.endObject()
        try decoder.checkSize()
        return decoder.finish()
    }

    private consuming func finish() -> Bytes { output.finish() }

    private func checkSize() throws(SchemaError) {
        if output.isOverfull { try budget.check(outputBytes: .max) }
    }

    private mutating func message(_ pieces: [Bytes], as type: MessageLayout, depth: Int)
        throws(SchemaError)
    {
        try budget.check(depth: depth)
        let contents = try types.contents(of: pieces, as: type, &budget)
        if let known = type.wellKnown, try write(contents, as: known, type, depth: depth) { return }
        output.beginObject()
        try members(contents, of: type, depth: depth)
        output.endObject()
    }

    private mutating func members(_ contents: MessageContents, of type: MessageLayout, depth: Int)
        throws(SchemaError)
    {
        if isForQueries { return try declaredMembers(contents, of: type, depth: depth) }
        for (field, values) in contents.fields {
            if field.omitsZero, values[0].bits == 0, values[0].bytes.isEmpty { continue }
            output.name(type.memberName(of: field))
            do { try write(values, of: field, depth: depth) } catch {
                throw error.within(field.name)
            }
        }
        if contents.unknown.isEmpty { return }
        output.name(Self.unknownMember)
        output.write(base64: Bytes(contents.unknown))
    }

    /// Each field that the message declares, and the extensions that it has. One that can be absent is null if it is.
    private mutating func declaredMembers(
        _ contents: MessageContents, of type: MessageLayout, depth: Int
    )
        throws(SchemaError)
    {
        let extensions = contents.fields.map(\.0).filter { type.fieldsByNumber[$0.number] == nil }
        try write(type.fields + extensions, of: contents, depth: depth)
    }

    private mutating func write(_ fields: [FieldLayout], of contents: MessageContents, depth: Int)
        throws(SchemaError)
    {
        let present = Dictionary(contents.fields.map { ($0.0.number, $0.1) }) { first, _ in first }
        for field in fields {
            try checkSize()
            output.name(field.name)
            guard
                let values = present[field.number]
                    ?? (field.omitsZero || field.isRepeated ? [] : nil)
            else {
                output.writeNull()
                continue
            }
            do { try write(values, of: field, depth: depth) } catch {
                throw error.within(field.name)
            }
        }
    }

    /// A whole field. Without values that is its default.
    private mutating func write(_ values: [WireField], of field: FieldLayout, depth: Int)
        throws(SchemaError)
    {
        try checkSize()
        let type = field.isMessage ? try types.message(of: field) : nil
        guard field.isRepeated else {
            guard let type else { return try scalar(values.last, of: field) }
            return try message(values.map(\.bytes), as: type, depth: depth + 1)
        }
        if let type, type.isMapEntry { return try map(values, of: type, depth: depth + 1) }
        try array(values, of: field, type, depth: depth)
    }

    private mutating func array(
        _ values: [WireField], of field: FieldLayout, _ type: MessageLayout?, depth: Int
    ) throws(SchemaError) {
        output.beginArray()
        for index in values.indices {
            try checkSize()
            do {
                if let type {
                    try message([values[index].bytes], as: type, depth: depth + 1)
                } else {
                    try scalar(values[index], of: field)
                }
            } catch {
                throw error.within(index)
            }
        }
        output.endArray()
    }

    private mutating func map(_ entries: [WireField], of type: MessageLayout, depth: Int)
        throws(SchemaError)
    {
        output.beginObject()
        for (key, values) in try latest(of: entries, type) {
            output.name(key)
            do { try write(values, of: type.fields[1], depth: depth) } catch {
                throw error.within(key)
            }
        }
        output.endObject()
    }

    /// The last value of each key, in the order in which the keys first came.
    private mutating func latest(of entries: [WireField], _ type: MessageLayout) throws(SchemaError)
        -> [(String, [WireField])]
    {
        var found: [(String, [WireField])] = []
        var places: [ExactString: Int] = [:]
        for entry in entries {
            let contents = try types.contents(of: [entry.bytes], as: type, &budget)
            let wire = contents[1].last
            var text = (wire?.bytes ?? .empty).text
            if case .scalar(let scalar) = type.fields[0].kind, scalar != .string {
                text = scalar.word(for: wire?.bits ?? 0)
            }
            guard let key = text else { throw Self.notText }
            if let place = places[key] {
                found[place].1 = contents[2]
            } else {
                places[key] = found.count
                found.append((key, contents[2]))
            }
        }
        return found
    }

    private static let notText = SchemaError(.invalidData, "a string is not UTF-8")

    private mutating func scalar(_ wire: WireField?, of field: FieldLayout) throws(SchemaError) {
        guard case .scalar(let scalar) = field.kind else {
            let type = types.enums[field.typeName]
            let number = wire.map { Int32(truncatingIfNeeded: $0.bits) } ?? type?.first ?? 0
            if field.typeName == WellKnownType.nullValue, number == 0, !field.isRepeated {
                return output.writeNull()
            }
            guard let name = type?.names[number] else { return output.write(number) }
            return output.write(name)
        }
        switch scalar {
        case .string: guard output.write(utf8: wire?.bytes ?? .empty) else { throw Self.notText }
        case .bytes: output.write(base64: wire?.bytes ?? .empty)
        case .bool: output.write((wire?.bits ?? 0) != 0)
        case _ where isForQueries:
            let word = scalar.word(for: wire?.bits ?? 0)
            let isInexact = scalar == .float || scalar == .double
            output.write(
                number: isInexact && !word.contains { $0 == "." || $0.isLetter }
                    ? word + ".0" : word)
        // JavaScript would round these if they were numbers.
        case .int64, .uint64, .sint64, .fixed64, .sfixed64:
            output.write(scalar.word(for: wire?.bits ?? 0))
        default:
            switch scalar.word(for: wire?.bits ?? 0) {
            case "nan": output.write("NaN" as String)
            case "inf": output.write("Infinity" as String)
            case "-inf": output.write("-Infinity" as String)
            case "-0": output.write(number: "-0.0")
            case let word: output.write(number: word)
            }
        }
    }

    // MARK: Well-known types

    /// Returns false, and writes nothing, if the contents have no such form.
    private mutating func write(
        _ contents: MessageContents, as known: WellKnownType, _ type: MessageLayout, depth: Int
    ) throws(SchemaError) -> Bool {
        switch known {
        case .transparent: try write(contents[1], of: type.fields[0], depth: depth)
        case .value:
            guard let (field, values) = contents.fields.first else {
                output.writeNull()
                return true
            }
            try write(values, of: field, depth: depth)
        case .any: try any(contents, depth: depth)
        case .timestamp, .duration, .fieldMask:
            guard let text = Self.text(of: contents, as: known) else { return false }
            // Only a timestamp within its range has a text.
            guard isForQueries, known == .timestamp else {
                output.write(text)
                break
            }
            let seconds = Int64(bitPattern: contents[1].last?.bits ?? 0)
            let nanoseconds = Int64(Int32(truncatingIfNeeded: contents[2].last?.bits ?? 0))
            output.write(
                .instant(
                    milliseconds: seconds &* 1000 &+ nanoseconds / 1_000_000,
                    nanoseconds: nanoseconds % 1_000_000))
        }
        return true
    }

    private static func text(of contents: MessageContents, as known: WellKnownType) -> String? {
        guard contents.unknown.isEmpty else { return nil }
        if known == .fieldMask {
            let paths = contents[1].compactMap(\.bytes.text)
            return paths.count == contents[1].count ? WellKnownType.text(ofMask: paths) : nil
        }
        return known.text(
            seconds: Int64(bitPattern: contents[1].last?.bits ?? 0),
            nanos: Int32(truncatingIfNeeded: contents[2].last?.bits ?? 0))
    }

    private mutating func any(_ contents: MessageContents, depth: Int) throws(SchemaError) {
        guard let address = (contents[1].last?.bytes ?? .empty).text else { throw Self.notText }
        let data = contents[2].last?.bytes ?? .empty
        output.beginObject()
        defer { output.endObject() }
        if address.isEmpty, data.isEmpty { return }
        output.name("@type")
        output.write(address)
        guard let type = types.message(at: address) else {
            output.name("value")
            return output.write(base64: data)
        }
        if type.wellKnown == nil {
            try budget.check(depth: depth + 1)
            return try members(
                try types.contents(of: [data], as: type, &budget), of: type, depth: depth + 1)
        }
        output.name("value")
        try message([data], as: type, depth: depth + 1)
    }
}

extension ProtobufTypes {
    /// The type that the URL of an `Any` names. Nothing is fetched.
    func message(at address: String) -> MessageLayout? {
        address.utf8.split(separator: UInt8(ascii: "/")).last.flatMap { name in
            name.allSatisfy { $0 < 0x80 } ? messages[String(decoding: name, as: UTF8.self)] : nil
        }
    }
}
