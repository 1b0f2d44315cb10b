internal import ApusJSONText
package import ApusPrimitives

/// Writes values as Kafka's `JsonConverter` writes a payload.
///
/// It runs for every field of every record. So it writes bytes itself, with the names that a schema has prepared, and
/// leaves only text with escapes to `JSONWriter`.
package struct JSONEncoding: Sendable {
    /// Whether a decimal is a number. Otherwise it is Base64 of its unscaled integer.
    package var writesDecimalsAsNumbers = false
    package var replacesNullWithDefault = false

    package init() {}

    package func bytes(of datum: ConnectDatum) throws(ConnectError) -> Bytes {
        var writer = ByteWriter()
        try write(datum.value, as: datum.schema, into: &writer)
        return writer.finish()
    }

    /// After an error the writer is of no use.
    func write(_ value: ConnectValue, as schema: ConnectSchema?, into writer: inout ByteWriter)
        throws(ConnectError)
    {
        switch value {
        case .null:
            if replacesNullWithDefault, let preset = schema?.parts.defaultValue, !preset.isNull {
                return try write(preset, as: schema, into: &writer)
            }
            guard schema?.isOptional != false else {
                throw ConnectError(.record, "the value is null, but its schema is not optional")
            }
            writer.put("null")
        case .boolean(let flag): writer.put(flag ? "true" : "false")
        case .integer(let number): writer.put(digitsOf: number)
        case .float(let number): write(Double("\(number)") ?? Double(number), into: &writer)
        case .double(let number): write(number, into: &writer)
        case .number(let text): writer.write(raw: Bytes(text))
        case .string(let text): writer.put(quoted: text)
        case .bytes(let bytes):
            guard writesDecimalsAsNumbers, schema?.logical == .decimal else {
                writer.put("\"")
                writer.write(raw: Base64.encode(bytes: bytes))
                return writer.put("\"")
            }
            guard let number = ConnectDatum(schema, value).decimal else {
                throw ConnectError(.record, "a decimal is empty or too long, or has no valid scale")
            }
            writer.write(raw: Bytes(number.description))
        case .array(let elements):
            writer.put("[")
            for index in elements.indices {
                if index > 0 { writer.put(",") }
                try write(elements[index], as: schema?.element, into: &writer)
            }
            writer.put("]")
        case .map(let entries): try write(entries, as: schema, into: &writer)
        case .structure(let values):
            guard let schema, schema.fields.count == values.count else {
                throw ConnectError(.record, "a struct does not fit its schema")
            }
            try write(values, as: schema, into: &writer)
        }
    }

    private func write(
        _ values: [ConnectValue], as schema: ConnectSchema, into writer: inout ByteWriter
    ) throws(ConnectError) {
        let names = schema.memberNames
        writer.put("{")
        // The ranges lie within the names, which live as long as the schema.
        try unsafe names.text.withUnsafeBytes { text throws(ConnectError) in
            var start = 0
            for index in values.indices {
                unsafe writer.write(
                    raw: UnsafeRawBufferPointer(rebasing: text[start..<names.ends[index]]))
                start = names.ends[index]
                switch values[index] {
                case .integer(let number): writer.put(digitsOf: number)
                case .string(let text): writer.put(quoted: text)
                default:
                    do throws(ConnectError) {
                        try write(values[index], as: schema.fields[index].schema, into: &writer)
                    } catch {
                        throw error.within(field: schema.fields[index].name)
                    }
                }
            }
        }
        writer.put("}")
    }

    private func write(_ number: Double, into writer: inout ByteWriter) {
        let text = ConnectDatum.javaText(of: number)
        if number.isFinite { writer.write(raw: Bytes(text)) } else { writer.put(quoted: text) }
    }

    /// A map with other keys than strings is an array of pairs.
    private func write(
        _ entries: [ConnectEntry], as schema: ConnectSchema?, into writer: inout ByteWriter
    ) throws(ConnectError) {
        let key = schema?.parts.key
        let isObject = key.map { $0.kind == .string } ?? entries.allSatisfy { $0.key.text != nil }
        writer.put(isObject ? "{" : "[")
        for (index, entry) in entries.enumerated() {
            if index > 0 { writer.put(",") }
            if isObject {
                guard let name = entry.key.text else {
                    throw ConnectError(.record, "a key of a map is \(entry.key.kind), not a string")
                }
                writer.put(quoted: name)
            } else {
                writer.put("[")
                try write(entry.key, as: key, into: &writer)
            }
            writer.put(isObject ? ":" : ",")
            try write(entry.value, as: schema?.element, into: &writer)
            if !isObject { writer.put("]") }
        }
        writer.put(isObject ? "}" : "]")
    }
}

/// It is safe: each method writes only within the room that it has asked for, and reads text only while that is lent.
extension ByteWriter {
    @inline(__always) mutating func put(_ text: StaticString) {
        unsafe write(
            raw: UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    fileprivate mutating func put(digitsOf number: Int64) {
        unsafe write(atMost: 20) { room in
            var rest = number.magnitude
            var first = 20
            repeat {
                first -= 1
                unsafe room[first] = 0x30 &+ UInt8(truncatingIfNeeded: rest % 10)
                rest /= 10
            } while rest > 0
            if number < 0 {
                first -= 1
                unsafe room[first] = UInt8(ascii: "-")
            }
            unsafe room.copyMemory(from: UnsafeRawBufferPointer(rebasing: room[first..<20]))
            return 20 - first
        }
    }

    fileprivate mutating func put(quoted given: String) {
        var text = given
        let isWritten = text.withUTF8 { source in
            var isPlain = true
            // Short text may have escapes of two bytes. Longer text is not given twice its room.
            let escapes = source.count <= 4096
            unsafe write(atMost: (escapes ? 2 : 1) * source.count + 2) { room in
                var count = 1
                unsafe room[0] = UInt8(ascii: "\"")
                for index in 0..<source.count {
                    let byte = unsafe source[index]
                    if byte < 0x20 || byte == 0x22 || byte == 0x5c {
                        isPlain = escapes && byte >= 0x20
                        guard isPlain else { return 0 }
                        unsafe room[count] = 0x5c
                        count &+= 1
                    }
                    unsafe room[count] = byte
                    count &+= 1
                }
                unsafe room[count] = UInt8(ascii: "\"")
                return count + 1
            }
            return isPlain
        }
        if !isWritten { write(raw: JSONValue.string(given).bytes()) }
    }
}

extension ConnectError {
    /// The same error, with the field in which it has occurred.
    package func within(field: String) -> ConnectError {
        ConnectError(kind, "\(field.prefix(100)): \(description)")
    }
}
